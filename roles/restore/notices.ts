// SPDX-License-Identifier: Apache-2.0
// Tells the operator what a restored cluster refrains from, and which secrets it lacks.
import { formatDuration } from '#base/config/text/duration'
import { storedTenantNames, TENANTS_TABLE } from '#broker'
import { KEY_FILE } from '#contract/client/cluster/stored-secrets'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { idOfKey, keyIdOf, readerOf, readKeyFile, storedEntries } from '#meta'
import { GROUP } from '../wiring/group-ids.ts'
import { SECRET_FORMS } from '../wiring/secret-forms.ts'
import type { RestoreFacts, RestorePorts, RestoreTarget } from './input.ts'
import { outwardConnectors } from './repair/connectors.ts'

const TRIAL = 'this is a trial copy: it runs no connector or link, changes no archive and holds expiry, until robustmq ctl trial promote'
const ARCHIVES = 'archiving and backups are paused, and external topics refuse messages, until robustmq ctl archive resume'
const ADVICE = 'resume each with robustmq ctl connectors resume NAME, or restore with --take-over if the original is gone'

/** Undefined for a deleted tenant. */
type InTenant = (tenant: TenantId, text: string) => string | undefined

export async function noticesOf(ports: RestorePorts, target: RestoreTarget, facts: RestoreFacts): Promise<readonly string[]> {
  const { purpose, config, kv } = target
  const tenants = storedTenantNames((await storedEntries(kv, GROUP.metadata, TENANTS_TABLE)).map(({ entry }) => entry))
  const inTenant: InTenant = (tenant, text) =>
    tenant === DEFAULT_TENANT ? text : tenants.has(tenant) ? `${text} of tenant ${tenants.get(tenant)}` : undefined
  const secrets = await secretNotices(ports, target, inTenant)
  if (purpose === 'trial') return [TRIAL, ...secrets]
  const { clockJumpHold } = config.meta
  const expiry = `whatever has become too old since the point expires ${formatDuration(clockJumpHold)} after the start (meta.clock_jump_hold)`
  return [
    ...(purpose === 'plain' ? await connectorNotices(target, inTenant) : []),
    ...(purpose === 'plain' && facts.history?.ids.archiveOwner !== undefined ? [ARCHIVES] : []),
    ...(facts.isPointInTime ? [expiry] : []),
    ...secrets,
  ]
}

async function connectorNotices(target: RestoreTarget, inTenant: InTenant): Promise<readonly string[]> {
  const notices = (await outwardConnectors(target)).flatMap(({ tenant, name, notice }) => {
    const title = inTenant(tenant, `the connector '${name}'`)
    return title === undefined ? [] : `${title} is paused: it ${notice}`
  })
  return notices.length === 0 ? [] : [...notices, ADVICE]
}

async function secretNotices(ports: RestorePorts, { kv }: RestoreTarget, inTenant: InTenant): Promise<readonly string[]> {
  const { hashing, keyDisk } = ports
  const ids = new Set((await readKeyFile(keyDisk)).map((key) => idOfKey(hashing, key)))
  const lost = new Set<string>()
  for (const form of SECRET_FORMS)
    for (const { tenant, name, entry: stored } of await storedEntries(kv, GROUP.metadata, form.table)) {
      const entry = readerOf(form)(stored)
      const secret = entry?.encrypted === undefined || ids.has(keyIdOf(entry.encrypted)) ? undefined : form.describe(name, entry)
      const text = secret && inTenant(tenant, secret)
      if (text !== undefined) lost.add(`enter again: ${text}`)
    }
  const advice = `the stored secrets are encrypted: copy the original's ${KEY_FILE} to ${keyDisk.fullPath(KEY_FILE)}, or enter those below again`
  return lost.size === 0 ? [] : [advice, ...lost]
}
