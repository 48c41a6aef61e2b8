// SPDX-License-Identifier: Apache-2.0
// What a change of policies does to existing queues. Only one policy applies to a queue, so adding or deleting one can also change keys
// that it does not name. Each queue's arguments are therefore resolved before and after.
import type { Effect } from '#contract/change/effect'
import { retentionOf } from '../stream/stream-arguments.ts'
import { deadLetterSettingsOf, effectiveArguments, queueSettingsOf } from '../topology/arguments.ts'
import type { Declaration, Queue } from '../topology/model.ts'
import { PolicySet, StoredPolicy } from '../topology/policy-index.ts'
import { policyArguments } from '../topology/policy-keys.ts'
import type { Policy } from '../topology/policy-model.ts'
import { type PolicyRow, policyKeyOf } from '../topology/rows.ts'
import type { AdminDeps } from './common-admin.ts'
import { describeQueues } from './deletion-effects.ts'

type Resolved = Declaration & Pick<Queue, 'type' | 'applied'>

export interface PolicyChange {
  /** Each replaces the policy of its name and kind. */
  readonly added?: readonly PolicyRow[]
  readonly deleted?: readonly Policy[]
}

export async function policyEffects(
  { topology: { catalog }, share }: AdminDeps,
  vhost: string,
  { added = [], deleted = [] }: PolicyChange,
): Promise<readonly Effect[]> {
  const gone = new Set([...added, ...deleted].map(policyKeyOf))
  const planned = new PolicySet()
  for (const policies of Object.values(catalog.policiesOf(vhost)?.byName ?? {}))
    for (const policy of policies.values()) if (!gone.has(policyKeyOf(policy))) planned.add(policy)
  for (const row of added) planned.add(new StoredPolicy(row))
  const queuesByLoss = new Map<string, Queue[]>()
  await share.each(catalog.queues(vhost).values(), (queue) => {
    const { name, type, isDurable, isAutoDelete, arguments: own } = queue
    const applied = planned.select(type, name)
    if (applied?.policy === queue.applied?.policy && applied?.operatorPolicy === queue.applied?.operatorPolicy) return
    const policy = policyArguments(type, own, applied, queue.fixedPolicy)
    for (const loss of lossesOf(queue, { vhost, name, type, isDurable, isAutoDelete, arguments: own, applied, policy })) {
      const queues = queuesByLoss.get(loss) ?? []
      queues.push(queue)
      queuesByLoss.set(loss, queues)
    }
  })
  return Array.from(queuesByLoss, ([loss, queues]) => ({ kind: 'data-loss', message: `in ${describeQueues(queues)}, ${loss}` }))
}

function* lossesOf(before: Resolved, after: Resolved): Iterable<string> {
  const [lettersBefore, lettersAfter] = [before, after].map((queue) => deadLetterSettingsOf(queue, false))
  const limitsBefore = limitsOf(before)
  for (const [key, limit] of Object.entries(limitsOf(after))) {
    if (limit === undefined || limit >= (limitsBefore[key] ?? Number.POSITIVE_INFINITY)) continue
    if (key === 'expires') yield `a period of ${limit} ms without use deletes the queue and its messages`
    else
      yield `messages beyond a ${key} of ${limit}${key === 'message-ttl' || key === 'max-age' ? ' ms' : ''} are ${lettersAfter ? 'dead-lettered' : 'discarded'}`
  }
  if (lettersBefore && !lettersAfter) yield 'rejected and expired messages are discarded instead of dead-lettered'
  else if (lettersBefore?.isAtLeastOnce && !lettersAfter?.isAtLeastOnce) yield 'dead letters that cannot be routed are discarded'
}

/** The limits that remove messages, by policy key. A length limit that rejects publishers removes none. */
function limitsOf(queue: Resolved): Readonly<Record<string, number | undefined>> {
  if (queue.type === 'stream') {
    const { maxAgeMs, maxBytes } = retentionOf(effectiveArguments(queue))
    return { 'max-age': maxAgeMs || undefined, 'max-length-bytes': maxBytes || undefined }
  }
  const { messageTtlMs, lengthMax, bytesMax, overflow, failuresMax, idleMsMax } = queueSettingsOf(queue)
  return {
    'message-ttl': messageTtlMs,
    'delivery-limit': failuresMax,
    expires: idleMsMax,
    ...(overflow === 'dropHead' && { 'max-length': lengthMax, 'max-length-bytes': bytesMax }),
  }
}
