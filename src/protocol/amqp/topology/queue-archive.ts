// SPDX-License-Identifier: Apache-2.0
// The policy key 'archive', which lets the backlog of a classic or quorum queue outgrow the disk.
import { isGranted } from '#broker'
import { AmqpError } from '../codec/amqp-error.ts'
import { stringOf } from '../codec/field-table.ts'
import type { AmqpContext } from '../context.ts'
import type { Queue } from './model.ts'
import { StoredPolicy } from './policy-index.ts'
import { ARCHIVE_KEY } from './policy-keys.ts'
import type { PolicyRow } from './rows.ts'

type ArchiveDeps = Pick<AmqpContext, 'meta' | 'shared' | 'tenancy'>

/**
 * Undefined also for a memory queue, if the tenant's grant was revoked, or if an earlier release has imported the key and the upgrade is
 * not finalized.
 */
export function archiveOf({ meta, tenancy }: ArchiveDeps, queue: Pick<Queue, 'id' | 'applied'> | undefined): string | undefined {
  const name = stringOf(queue?.applied?.policy?.table.get(ARCHIVE_KEY))
  if (name === undefined || queue?.id.home !== undefined || !meta.compatibility.allows('queueArchives')) return undefined
  return tenancy.kind === 'default' || isGranted(tenancy.tenant().settings, name) ? name : undefined
}

export const archivesNamedBy = (policies: Iterable<StoredPolicy>): readonly string[] =>
  [...policies].flatMap(({ table }) => stringOf(table.get(ARCHIVE_KEY)) ?? [])

/** Throws PRECONDITION_FAILED if the policy names an archive that no queue could use. */
export function checkArchive({ meta, shared, tenancy }: ArchiveDeps, row: PolicyRow): void {
  const { table, targets } = new StoredPolicy(row)
  const name = stringOf(table.get(ARCHIVE_KEY))
  if (name === undefined) return
  const refuse = (text: string): AmqpError => new AmqpError('PRECONDITION_FAILED', text)
  const refusal = meta.compatibility.refusalOf('queueArchives', `the policy key '${ARCHIVE_KEY}'`)
  if (refusal !== undefined) throw refuse(refusal)
  if (!targets.includes('classic') && !targets.includes('quorum'))
    throw refuse(`'${ARCHIVE_KEY}' is for classic and quorum queues, and this policy applies to neither`)
  const { archives } = shared.messaging.router.topics.policy.inputs
  const known = tenancy.kind === 'default' ? archives.map((archive) => archive.name) : (tenancy.tenant().settings.archives ?? [])
  if (!known.includes(name))
    throw refuse(`there is no archive '${name}': ${known.length === 0 ? 'none is available' : `use one of ${known.join(', ')}`}`)
}
