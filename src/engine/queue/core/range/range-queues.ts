// SPDX-License-Identifier: Apache-2.0
// The range queues of one log, as a part of its dispatcher: executes their operations and ends their leases.
import { RANGE_QUEUES_MAX } from '#contract/client/range-queue-client'
import type { Result } from '../../../log/state/queue-changes.ts'
import type { QueueTable, StoredRangeQueue } from '../../../log/state/queue-table.ts'
import type { Operation, OperationOf } from '../../protocol.ts'
import type { LogState } from '../queue.ts'
import type { Attachment, Session } from '../session.ts'
import type { Lease } from './grant.ts'
import { RangeDispatcher, type RangeOutput } from './range-dispatcher.ts'
import { RangeQueue } from './range-queue.ts'
import type { RecordSource } from './record-source.ts'

type RangeOperation = OperationOf<`range${string}` & Operation['kind']>

export class RangeQueues {
  readonly #log: LogState
  readonly #source: RecordSource
  readonly #byName = new Map<string, RangeDispatcher>()
  #lastUid = 0

  constructor(table: QueueTable, log: LogState, source: RecordSource) {
    this.#log = log
    this.#source = source
    for (const stored of table.rangeQueues.values()) this.#add(stored)
  }

  execute(session: Session, attachment: Attachment, operation: RangeOperation): Result {
    if (operation.kind === 'rangeCreate') return this.#create(operation)
    const target = this.#byName.get(operation.name)
    if (target === undefined) {
      if ('query' in operation) attachment.emit({ kind: 'deleted', query: operation.query })
      return 'deleted'
    }
    switch (operation.kind) {
      case 'rangeDelete':
        this.#delete(target)
        return 0
      case 'rangeAcquire':
      case 'rangeAcquireExcept':
      case 'rangeWatch': {
        const pull = 'pull' in operation ? operation.pull : undefined
        const except = 'except' in operation ? new Set(operation.except) : undefined
        target.add({ query: operation.query, session, attachment, pull, except }, operation.policy)
        return 0
      }
      case 'rangeSettle':
        return target.queue.settle(operation.owner, operation.settlements, Math.ceil(this.#log.nowMs + operation.leaseMs)) ? 0 : 'notLeased'
      case 'rangeAccept':
        return target.queue.accept(operation.receipt) ? 0 : 'notLeased'
      case 'rangeDefer':
      case 'rangeSuspend': {
        const untilMs = Math.ceil(this.#log.nowMs + operation.leaseMs)
        return target.queue.defer(operation.receipt, untilMs, operation.kind === 'rangeSuspend') ? 0 : 'notLeased'
      }
      case 'rangeRevoke':
        for (const receipt of operation.receipts) target.queue.revoke(receipt)
        return 0
      case 'rangeRelease':
        target.queue.endLeases('release', (lease) => lease.owner === operation.owner && lease.session === session.id)
        return 0
    }
  }

  endLeases(action: 'release' | 'revoke', matches: (lease: Lease) => boolean): void {
    for (const { queue } of this.#byName.values()) queue.endLeases(action, matches)
  }

  tick(): void {
    const { entry, nowMs } = this.#log
    this.endLeases('release', ({ untilMs }) => untilMs <= nowMs)
    for (const { queue } of this.#byName.values()) if (queue.next !== queue.row.next) entry.markDirty(queue)
  }

  advance(output: RangeOutput): void {
    for (const target of this.#byName.values()) target.advance(output)
  }

  #create({ name, filter, start, replaces }: OperationOf<'rangeCreate'>): Result {
    const existing = this.#byName.get(name)
    if (existing !== undefined && !replaces) return 0
    if (existing !== undefined) this.#delete(existing)
    if (this.#byName.size >= RANGE_QUEUES_MAX) return 'full'
    const row = { kind: 'rangeQueue', uid: this.#lastUid + 1, name, filter, start, next: start } as const
    this.#log.entry.add(row)
    this.#add({ row, ranges: new Map(), parkings: new Map() })
    return 0
  }

  #add(stored: StoredRangeQueue): void {
    const queue = new RangeQueue(stored, this.#source.endOf(false), this.#log.entry)
    this.#lastUid = Math.max(this.#lastUid, stored.row.uid)
    this.#byName.set(stored.row.name, new RangeDispatcher(queue, this.#log, this.#source))
  }

  #delete(target: RangeDispatcher): void {
    const { name, uid } = target.queue.row
    target.answerAll((query) => ({ kind: 'deleted', query }))
    this.#byName.delete(name)
    this.#log.entry.remove(target.queue, { kind: 'rangeQueueDeleted', uid })
  }
}
