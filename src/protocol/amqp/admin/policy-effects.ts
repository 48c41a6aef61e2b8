// SPDX-License-Identifier: Apache-2.0
// What a change of policies does to existing queues and exchanges. Only one policy applies to each, so adding or deleting one can also
// change keys that it does not name. Their arguments are therefore resolved before and after.

import type { Effect } from '#contract/change/effect'
import { stringOf } from '../codec/field-table.ts'
import { retentionOf } from '../stream/stream-arguments.ts'
import { deadLetterSettingsOf, effectiveArguments, queueSettingsOf } from '../topology/arguments.ts'
import type { Declaration, Exchange, Queue } from '../topology/model.ts'
import { PolicySet, StoredPolicy } from '../topology/policy-index.ts'
import { ARCHIVE_KEY, type PolicyTarget, policyArguments } from '../topology/policy-keys.ts'
import type { Policy } from '../topology/policy-model.ts'
import { archiveOf } from '../topology/queue-archive.ts'
import { requestedStorageOf, STORAGE_KEY, storageOf } from '../topology/queue-storage.ts'
import { loadTable, type PolicyRow, policyKeyOf } from '../topology/rows.ts'
import type { AdminDeps } from './common-admin.ts'
import { alternateEffects, describeObjects } from './deletion-effects.ts'
import { RoutePreview } from './route-preview.ts'

type Resolved = Declaration & Pick<Queue, 'type' | 'applied'>

export interface PolicyChange {
  /** Each replaces the policy of its name and kind. */
  readonly added?: readonly PolicyRow[]
  readonly deleted?: readonly Policy[]
  /** The exchanges that get bindings along with the policies. */
  readonly declared?: ReadonlySet<string>
}

export async function policyEffects(deps: AdminDeps, vhost: string, change: PolicyChange): Promise<readonly Effect[]> {
  const { topology, share } = deps
  const planned = plannedPolicies(topology.catalog.policiesOf(vhost), change)
  const alternates = new Map<Exchange, string | undefined>()
  await share.each(topology.catalog.exchanges(vhost).values(), (exchange) => {
    const after = resolve(planned, 'exchange', exchange)
    if (after !== undefined) alternates.set(exchange, stringOf(effectiveArguments(after).get('alternate-exchange')))
  })
  const routes = new RoutePreview(deps, vhost, { alternates, declared: change.declared })
  const byOutcome = new Map<string, { readonly kind: Effect['kind']; readonly queues: Queue[] }>()
  await share.each(topology.catalog.queues(vhost).values(), (queue) => {
    const after = resolve(planned, queue.type, queue)
    if (after === undefined && alternates.size === 0) return
    const add = (kind: Effect['kind'], outcome: string): void => {
      const group = byOutcome.get(outcome) ?? { kind, queues: [] }
      group.queues.push(queue)
      byOutcome.set(outcome, group)
    }
    for (const loss of lossesOf(routes, queue, { ...(after ?? declarationOf(queue)), type: queue.type })) add('data-loss', loss)
    if (after !== undefined) for (const reason of unusedKeysOf(queue, after)) add('no-effect', reason)
    const [archiveBefore, archive] = [archiveOf(deps, queue), archiveOf(deps, { id: queue.id, applied: (after ?? queue).applied })]
    if (archive === archiveBefore) return
    if (archive === undefined) add('notice', `a growing backlog stays on disk instead of moving to the archive '${archiveBefore}'`)
    else add('notice', `a large backlog moves to the archive '${archive}', and a backup file then only refers to it`)
  })
  return [
    ...Array.from(byOutcome, ([outcome, { kind, queues }]): Effect => ({ kind, message: `in ${describeObjects(queues)}, ${outcome}` })),
    ...(alternates.size === 0 ? [] : await alternateEffects(deps, vhost, routes)),
    ...volatilityEffects(topology.catalog.policiesOf(vhost), change),
  ]
}

function* unusedKeysOf(queue: Queue, after: Omit<Resolved, 'type'>): Iterable<string> {
  const storage = storageOf(queue)
  if ((requestedStorageOf(after) ?? storage) !== storage) yield `the storage stays '${storage}': '${STORAGE_KEY}' acts only on new queues`
  if (storage === 'memory' && after.applied?.policy?.table.has(ARCHIVE_KEY) === true)
    yield `'${ARCHIVE_KEY}' has no effect: the backlog of a memory queue spills to the local disk`
}

function* volatilityEffects(current: PolicySet | undefined, { added = [] }: PolicyChange): Iterable<Effect> {
  for (const { kind, name, pattern, definition } of added) {
    const before = current?.byName[kind].get(name)
    const isKnown = before?.pattern === pattern && stringOf(before.table.get(STORAGE_KEY)) === 'memory'
    if (!isKnown && stringOf(loadTable(definition).get(STORAGE_KEY)) === 'memory')
      yield {
        kind: 'fewer-copies',
        message: `new queues under the policy '${name}' lose their messages when their node stops, even if durable`,
      }
  }
}

function plannedPolicies(current: PolicySet | undefined, { added = [], deleted = [] }: PolicyChange): PolicySet {
  const gone = new Set([...added, ...deleted].map(policyKeyOf))
  const planned = new PolicySet()
  for (const policies of Object.values(current?.byName ?? {}))
    for (const policy of policies.values()) if (!gone.has(policyKeyOf(policy))) planned.add(policy)
  for (const row of added) planned.add(new StoredPolicy(row))
  return planned
}

function declarationOf({ vhost, name, isDurable, isAutoDelete, arguments: own, applied, policy }: Queue | Exchange) {
  return { vhost, name, isDurable, isAutoDelete, arguments: own, applied, policy }
}

/** The object under the planned policies. Undefined if the same ones apply. */
function resolve(planned: PolicySet, target: PolicyTarget, object: Queue | Exchange): Omit<Resolved, 'type'> | undefined {
  const applied = planned.select(target, object.name)
  if (applied?.policy === object.applied?.policy && applied?.operatorPolicy === object.applied?.operatorPolicy) return undefined
  return { ...declarationOf(object), applied, policy: policyArguments(target, object.arguments, applied, object.fixedPolicy) }
}

function* lossesOf(routes: RoutePreview, before: Queue, after: Resolved): Iterable<string> {
  const letters = deadLetterSettingsOf(after, false)
  const fate = (): string => {
    const obstacle = letters?.isAtLeastOnce === false ? routes.deadLetterObstacle(before, letters) : undefined
    return obstacle === undefined ? (letters ? 'dead-lettered' : 'discarded') : `discarded, because ${obstacle}`
  }
  const limitsBefore = limitsOf(before)
  for (const [key, limit] of Object.entries(limitsOf(after))) {
    if (limit === undefined || limit >= (limitsBefore[key] ?? Number.POSITIVE_INFINITY)) continue
    if (key === 'expires') yield `a period of ${limit} ms without use deletes the queue and its messages`
    else yield `messages beyond a ${key} of ${limit}${key === 'message-ttl' || key === 'max-age' ? ' ms' : ''} are ${fate()}`
  }
  if (before.deadLetter === undefined || letters?.isAtLeastOnce) return
  if (letters === undefined) yield 'rejected and expired messages are discarded instead of dead-lettered'
  else if (routes.losesDeadLetters(before, letters)) yield `rejected and expired messages are ${fate()}`
  else if (before.deadLetter.isAtLeastOnce) yield 'dead letters that cannot be routed are discarded'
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
