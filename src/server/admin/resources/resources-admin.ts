// SPDX-License-Identifier: Apache-2.0
// Admin routes that export all stored resources, and apply such a file (D-4601).
import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import type { Compatibility } from '#base/compatibility/compatibility'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { MASK } from '#base/secret/mask'
import { isJsonObject } from '#base/text/json'
import { stringifyValue } from '#base/value/json'
import type { AuditRecorder } from '#contract/client/audit'
import { readJson } from '#contract/http/json-body'
import { type ApiRoute, type Caller, type Condition, FLAG_PARAM, invalidField, route } from '#contract/http/route'
import { digestOf, withoutSecrets } from '#contract/resource/item'
import type { Fields, Resource } from '#contract/resource/resource'
import {
  APPLIED,
  type Applied,
  type AppliedChange,
  EXPORTED,
  type FILE_ENTRY,
  RESOURCE_FILE_BYTES_MAX,
  RESOURCE_FILE_ITEMS_MAX,
} from '#contract/resource/resource-file'
import { tenantOfRequest } from '../tenant-selector.ts'
import { exportItems } from './export.ts'
import { type Change, diffFile, type Group } from './file-diff.ts'
import { describeChange, reviewSteps, type Step, stepsOf } from './file-plan.ts'
import { actionOf, writeSteps } from './file-writer.ts'
import { type Ownership, ownershipKey } from './ownership.ts'
import { ResourceScope, type ScopeDeps } from './resource-scope.ts'

export interface ResourceFileDeps extends ScopeDeps {
  readonly clock: Clock
  readonly audit: AuditRecorder
  readonly ownership: Ownership
  readonly compatibility: Compatibility
}

const SCOPE = {
  tenant: z.string().max(63).optional().describe("Only this tenant's items. By default the caller's tenant, or the whole cluster."),
}
const QUERY = z.object({
  ...SCOPE,
  dryRun: FLAG_PARAM.optional().describe('Validate and report without changing anything.'),
  prune: FLAG_PARAM.optional().describe('Delete the items that an earlier file had and this one lacks. A deletion needs If-Match.'),
})
const BODY = z.unknown().meta({
  type: 'object',
  description: 'Its member `items` lists entries as GET /resources returns them.',
  examples: [{ items: [{ resource: 'bans', item: { kind: 'client-id', value: 'meter-7' } } satisfies z.input<typeof FILE_ENTRY>] }],
})

export function resourceFileRoutes(deps: ResourceFileDeps): readonly ApiRoute[] {
  const common = { path: '/resources', tag: 'Resources', role: 'admin', tenancy: 'aware' } as const
  const share = new LoopShare(deps.clock)
  const scopeOf = async (caller: Caller, selected: string | undefined): Promise<ResourceScope> => {
    await deps.tenants.upToDate()
    const scope = new ResourceScope(deps, caller, (caller.tenant ?? selected) === undefined ? undefined : tenantOfRequest(caller, selected))
    if (scope.stateOf(scope.home) !== 'active') await deps.openTenant(scope.home)
    return scope
  }
  return [
    route(
      {
        ...common,
        method: 'get',
        summary: 'Export all stored resources, with password hashes',
        audit: 'event',
        query: z.object(SCOPE),
        reply: EXPORTED,
      },
      async ({ query, caller }) => await exportItems(await scopeOf(caller, query.tenant), share),
    ),
    route(
      {
        ...common,
        method: 'post',
        summary: 'Apply a resource file: validate all of it, then create and change its items',
        query: QUERY,
        body: BODY,
        hasRawBody: true,
        bodyBytesMax: RESOURCE_FILE_BYTES_MAX,
        reply: APPLIED,
        failures: [ERROR_CODES.conflict, ERROR_CODES.preconditionFailed],
        risk: 'both',
        preview: 'handler',
      },
      async ({ query, body, caller, condition }) => {
        const scope = await scopeOf(caller, query.tenant)
        return await applyFile({ ...deps, share }, scope, await entriesIn(body as Buffer, share), { ...query, ...condition })
      },
    ),
  ]
}

async function entriesIn(body: Buffer, share: LoopShare): Promise<readonly unknown[]> {
  const file = await readJson(body, share, undefined, { bytesMax: RESOURCE_FILE_BYTES_MAX, valuesMax: 30 * RESOURCE_FILE_ITEMS_MAX })
  const { items, ...others } = isJsonObject(file) ? file : { items: undefined }
  if (!Array.isArray(items) || Object.keys(others).length > 0) throw invalidField('body', 'expected an object with only the list `items`')
  if (items.length > RESOURCE_FILE_ITEMS_MAX)
    throw new PlatformError(ERROR_CODES.tooLarge, `a file is limited to ${RESOURCE_FILE_ITEMS_MAX} items`)
  return items
}

async function applyFile(
  { clock, share, audit, ownership, compatibility }: ResourceFileDeps & { readonly share: LoopShare },
  scope: ResourceScope,
  entries: readonly unknown[],
  { dryRun = false, prune = false, ifMatch, ifNoneMatch }: z.output<typeof QUERY> & Condition,
): Promise<Applied> {
  if (ifNoneMatch !== undefined) throw new PlatformError(ERROR_CODES.invalid, 'a resource file takes no If-None-Match')
  if (!dryRun) compatibility.require('resourceFiles', 'applying a resource file')
  const owner = scope.tenant === undefined ? 'cluster' : 'tenant'
  const owners = await ownership.read()
  const { groups, warnings } = await diffFile(scope, entries, { share, prune: prune ? { owners, owner } : undefined })
  const steps = stepsOf(groups)
  const etag = await etagOf(steps, entries, share)
  if (ifMatch !== undefined && ifMatch !== etag)
    throw new PlatformError(ERROR_CODES.preconditionFailed, 'nothing was changed: the cluster or the file has changed since the preview')
  if (!dryRun && ifMatch === undefined && steps.some(({ changes }) => changes.some(({ after }) => after === undefined)))
    throw new PlatformError(ERROR_CODES.preconditionFailed, "nothing was changed: to prune, send the dry run's `etag` as If-Match")
  const review = await reviewSteps(steps, { caller: scope.caller, clock, share, wantsEffects: dryRun })
  if (!dryRun) {
    const keysOf = ({ resource, tenant }: Group, identities: Iterable<string>): readonly string[] => {
      const id = scope.idOf(tenant)
      return id === undefined ? [] : Array.from(identities, (identity) => ownershipKey(id, resource, identity))
    }
    const adopt = (group: Group): Promise<void> => ownership.record(keysOf(group, group.items.keys()), owner)
    await writeSteps(scope, steps, { audit, share, adopt })
    for (const group of groups) if (group.changes.size === 0) await adopt(group)
    if (prune) {
      const kept = new Set(groups.flatMap((group) => keysOf(group, group.items.keys())))
      const compared = new Set(groups.map(({ tenant }) => String(scope.idOf(tenant))))
      const gone = [...owners].filter(([key, one]) => one === owner && !kept.has(key) && compared.has(key.slice(0, key.indexOf('/'))))
      await ownership.record(
        gone.map(([key]) => key),
        undefined,
      )
    }
  }
  const data: AppliedChange[] = []
  for (const { group, changes } of steps)
    await share.each(changes, (change) => {
      data.push({
        action: actionOf(change),
        resource: group.resource.name,
        ...(group.tenant !== scope.home && { tenant: group.tenant }),
        description: describeChange(group, change),
        fields: differencesOf(group.resource, change),
        effects: review.effects.get(change) ?? [],
      })
    })
  const unchanged = groups.reduce((sum, { items }) => sum + items.size, 0) - data.filter(({ action }) => action !== 'delete').length
  return { data, unchanged, etag, warnings: [...warnings, ...review.warnings], effects: data.flatMap(({ effects }) => effects) }
}

/** Takes the entries as they were given, because a relative time or a fresh salt changes a checked item between two requests. */
async function etagOf(steps: readonly Step[], entries: readonly unknown[], share: LoopShare): Promise<string> {
  let digest = ''
  for (const { group, changes } of steps)
    await share.each(changes, (change) => {
      const before = change.before && withoutSecrets(group.resource, change.before.item)
      digest = digestOf(stringifyValue([digest, group.resource.name, group.tenant, before ?? null, entries[change.index ?? -1] ?? null]))
    })
  return `"${digest}"`
}

/** A setting that is a table is compared key by key. */
function differencesOf({ settings, secrets = [] }: Resource, { before, after }: Change): AppliedChange['fields'] {
  const compare = (name: string, old: unknown, next: unknown): AppliedChange['fields'] => {
    if (old === next || (old !== undefined && next !== undefined && stringifyValue(old) === stringifyValue(next))) return []
    if (secrets.includes(name)) return [{ name, before: old && MASK, after: next && MASK }]
    const [from = {}, to = {}] = [old, next]
    if (!isJsonObject(from) || !isJsonObject(to)) return [{ name, before: old, after: next }]
    const inner = Object.keys({ ...from, ...to }).flatMap((key) => compare(`${name}.${key}`, from[key], to[key]))
    // Tables that differ only in their order are shown whole.
    return inner.length > 0 || old === undefined || next === undefined ? inner : [{ name, before: old, after: next }]
  }
  const [old, next]: readonly (Fields | undefined)[] = [before?.item, after]
  return after === undefined ? [] : Object.keys(settings).flatMap((name) => compare(name, old?.[name], next?.[name]))
}
