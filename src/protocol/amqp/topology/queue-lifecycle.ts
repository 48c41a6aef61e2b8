// SPDX-License-Identifier: Apache-2.0
// A queue exists in two Raft groups: as a row of the metadata, and with its messages in a log. This file keeps the two in step (D-1146).
//
// The row is written last and removed first, so a crash normally leaves an orphan in the log, which nothing routes to. Only the log can
// decide a conditional deletion, so that one starts in the log, after the row says that this may happen. Any other row whose queue is
// missing comes from a restore, and the queue is created again.
//
// A memory queue whose log is lost is deleted if it is temporary. Otherwise the first node that notices becomes its new home.
import { must } from '#base/assert'
import { backoffMs } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import type { Compatibility } from '#base/compatibility/compatibility'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { DeleteConditions, QueueClient, QueueId, QueueStats } from '#contract/client/queue-client'
import type { AmqpContext } from '../context.ts'
import { effectiveArguments, queueSettingsOf, queueTypeOf } from './arguments.ts'
import type { ExclusiveOwner, Queue, QueueDeclaration } from './model.ts'
import { policyArguments } from './policy-keys.ts'
import { isTemporary, storageForNew } from './queue-storage.ts'
import { declaredRowOf, keyOf, type QueueRow, vhostKeyOf } from './rows.ts'
import type { SettingsSync } from './settings-sync.ts'
import type { TopologyStore } from './store.ts'

const DEAD_LETTER_WAIT_MS_MAX = 5_000
const DEAD_LETTER_POLLING = { initialMs: 5, maxMs: 250 }

export type QueueCounts = Pick<QueueStats, 'ready' | 'consumers'>

/** Stores the messages of queues of the type 'stream'. */
export interface StreamStorage {
  create(uid: number, declaration: QueueDeclaration): Promise<QueueId>
  delete(queue: Pick<Queue, 'id' | 'uid'>): Promise<void>
  stats(queue: Queue): Promise<QueueCounts>
}

type DeleteOutcome = number | 'inUse' | 'notEmpty'

export class QueueLifecycle {
  streams: StreamStorage | undefined
  readonly #store: TopologyStore
  readonly #sync: SettingsSync
  readonly #queues: QueueClient
  readonly #compatibility: Compatibility
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #repairs = new Map<QueueId, Promise<boolean>>()
  readonly #inDoubt = new Set<Queue>()

  constructor({ engine, meta, ports }: AmqpContext, store: TopologyStore, sync: SettingsSync) {
    this.#store = store
    this.#sync = sync
    this.#queues = engine.queues
    this.#compatibility = meta.compatibility
    this.#clock = ports.clock
    this.#logger = ports.logger
  }

  get #streams(): StreamStorage {
    return must(this.streams, 'stream storage is set before clients connect')
  }

  /** Resolves with undefined if another declaration took the name first. */
  async create(declaration: QueueDeclaration, owner: ExclusiveOwner | undefined): Promise<Queue | undefined> {
    const uid = this.#store.newUid()
    const { vhost } = declaration
    const isStream = queueTypeOf(declaration.arguments) === 'stream'
    const id = await (isStream ? this.#streams.create(uid, this.#withPolicy(declaration)) : this.#place(uid, declaration))
    const version = this.#policyVersion(vhost)
    if (!isStream) await this.#queues.create(id, queueSettingsOf(this.#withPolicy(declaration)))
    const isDurable = declaration.isDurable && owner === undefined
    const isDeadLetterKeyDenied = declaration.isDeadLetterKeyDenied || undefined
    const { log, home } = id
    const row: QueueRow = { kind: 'queue', ...declaredRowOf(declaration, uid), isDurable, log, home, owner, isDeadLetterKeyDenied }
    const key = keyOf(row)
    const isCreated = await this.#store.update(() => {
      this.#store.checkVhost(vhost)
      return this.#store.row(key) === undefined ? { reads: [key, vhostKeyOf(vhost)], writes: [[key, row]] } : undefined
    })
    if (!isCreated) await this.#deleteMessages({ id, uid }, isStream).catch(ignoreFailure)
    else if (version !== this.#policyVersion(vhost)) await this.#sync.everywhere()
    return this.#store.catalog.queueById(uid)
  }

  async #place(uid: number, declaration: QueueDeclaration): Promise<QueueId> {
    const storage = storageForNew(this.#withPolicy(declaration), this.#compatibility)
    return storage === 'memory' ? this.#queues.placeInMemory(uid) : await this.#queues.place(uid)
  }

  #withPolicy(declaration: QueueDeclaration): QueueDeclaration {
    const { vhost, name, arguments: table } = declaration
    const type = queueTypeOf(table)
    const applied = this.#store.catalog.policiesOf(vhost)?.select(type, name)
    return applied === undefined ? declaration : { ...declaration, policy: policyArguments(type, table, applied) }
  }

  #policyVersion(vhost: string): number {
    return this.#store.catalog.policiesOf(vhost)?.version ?? 0
  }

  async #deleteMessages(queue: Pick<Queue, 'id' | 'uid'>, isStream: boolean): Promise<void> {
    await (isStream ? this.#streams.delete(queue) : this.#queues.delete(queue.id, {}))
  }

  /** Deletes a queue without waiting for its dead letters. If its log does not respond, the messages are left to the sweeps. */
  async discard(queue: Queue): Promise<void> {
    await this.#store.remove(queue)
    await this.#deleteMessages(queue, queue.type === 'stream').catch(ignoreFailure)
  }

  /** Also restarts the x-expires period. */
  touch(queue: Queue): Promise<QueueCounts | 'deleted'> {
    return queue.type === 'stream' ? this.#streams.stats(queue) : this.call(queue, (id) => this.#queues.touch(id))
  }

  /** For a passive declaration, which must not keep an auto-delete queue for a lost consumer: monitors repeat it for ever. */
  inspect(queue: Queue): Promise<QueueCounts | 'deleted'> {
    const isUse = !queue.isAutoDelete || effectiveArguments(queue).has('x-expires')
    return isUse ? this.touch(queue) : this.call(queue, (id) => this.#queues.stats(id))
  }

  /** Runs a request on the queue's log, repairing the queue if the log lacks it. */
  async call<Result>(queue: Queue, request: (id: QueueId) => Promise<Result | 'deleted'>): Promise<Result | 'deleted'> {
    const { id } = queue
    const result = await request(id)
    if (result !== 'deleted' || !(await this.repair(queue, id))) return result
    // The new home of a memory queue may be lost too.
    return await (queue.id === id ? request(id) : this.call(queue, request))
  }

  /** Call when the log of `id` has answered 'deleted'. Resolves with true if the queue still exists, and with false if its row is gone too. */
  repair(queue: Queue, id = queue.id): Promise<boolean> {
    let repair = this.#repairs.get(id)
    if (repair === undefined) {
      repair = this.#repair(queue, id).finally(() => this.#repairs.delete(id))
      this.#repairs.set(id, repair)
    }
    return repair
  }

  async #repair(queue: Queue, id: QueueId): Promise<boolean> {
    const isLost = id.home !== undefined && this.#rowOf(queue) !== undefined && (await this.#queues.isLost(id))
    if (this.#rowOf(queue) !== undefined) await this.#store.upToDate()
    const row = this.#rowOf(queue)
    if (row === undefined) return false
    if (queue.type === 'stream' || row.log !== id.log) return true
    if ((row.deletions ?? 0) > 0 || (isLost ? isTemporary(queue) : deletesItself(queue))) {
      await this.#store.remove(queue)
      return false
    }
    const version = this.#policyVersion(queue.vhost)
    const newId = isLost ? this.#queues.placeInMemory(queue.uid) : id
    await this.#queues.create(newId, queueSettingsOf(queue))
    if (isLost && !(await this.#moveRow(queue, id, newId))) {
      await this.#queues.delete(newId, {}).catch(ignoreFailure)
      return this.#store.catalog.has(queue)
    }
    if (version !== this.#policyVersion(queue.vhost)) await this.#sync.everywhere(queue)
    const text = isLost ? 'recreated a memory queue whose home has ended' : 'recreated a queue that was missing from its log'
    this.#logger.log('warn', `${text}; it is empty`, { vhost: queue.vhost, queue: queue.name })
    return true
  }

  /** Resolves with false if the queue was deleted, or another node has become its home first. */
  #moveRow(queue: Queue, lost: QueueId, { log, home }: QueueId): Promise<boolean> {
    const key = keyOf(queue)
    return this.#store.update(() => {
      const row = this.#rowOf(queue)
      return row?.log === lost.log ? { reads: [key], writes: [[key, { ...row, log, home }]] } : undefined
    })
  }

  /** Resolves with the number of ready messages removed. */
  async delete(queue: Queue, conditions: DeleteConditions): Promise<DeleteOutcome> {
    if (queue.type === 'stream') return await this.#deleteStream(queue, conditions)
    if (queue.deadLetter !== undefined) await this.#awaitDeadLetters(queue, conditions)
    if (conditions.ifEmpty === true || conditions.ifUnused === true) return await this.#deleteIf(queue, conditions)
    await this.#store.remove(queue)
    return countOf(await this.#queues.delete(queue.id, {}))
  }

  /** Removes the rows of queues whose conditional deletion took effect in the log and then failed. */
  async finishDeletions(): Promise<void> {
    for (const queue of this.#inDoubt) {
      await this.call(queue, (id) => this.#queues.stats(id))
      this.#inDoubt.delete(queue)
    }
  }

  /** A client that rejects a message and then disconnects from its temporary queue expects the dead letter to arrive. */
  async #awaitDeadLetters({ id }: Queue, { ifUnused }: DeleteConditions): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + DEAD_LETTER_WAIT_MS_MAX
    for (let retry = 0; this.#clock.monotonic() < deadlineMs; retry++) {
      const stats = await this.#queues.stats(id)
      if (stats === 'deleted' || stats.deadLetters === 0 || (ifUnused === true && stats.consumers > 0)) return
      await sleep(this.#clock, backoffMs(DEAD_LETTER_POLLING, retry))
    }
  }

  async #deleteIf(queue: Queue, conditions: DeleteConditions): Promise<DeleteOutcome> {
    await this.#countDeletion(queue, 1)
    try {
      const outcome = countOf(await this.#queues.delete(queue.id, conditions))
      if (typeof outcome === 'number') await this.#store.remove(queue)
      else await this.#countDeletion(queue, -1)
      return outcome
    } catch (error) {
      this.#inDoubt.add(queue)
      throw error
    }
  }

  async #countDeletion(queue: Queue, change: 1 | -1): Promise<void> {
    if (deletesItself(queue)) return
    const key = keyOf(queue)
    await this.#store.update(() => {
      const row = this.#rowOf(queue)
      return row && { reads: [key], writes: [[key, { ...row, deletions: (row.deletions ?? 0) + change }]] }
    })
  }

  async #deleteStream(queue: Queue, { ifEmpty, ifUnused }: DeleteConditions): Promise<DeleteOutcome> {
    const { ready, consumers } = await this.#streams.stats(queue)
    if (ifUnused === true && consumers > 0) return 'inUse'
    if (ifEmpty === true && ready > 0) return 'notEmpty'
    await this.#store.remove(queue)
    await this.#streams.delete(queue)
    return ready
  }

  #rowOf(queue: Queue): QueueRow | undefined {
    const row = this.#store.row(keyOf(queue))
    return row?.kind === 'queue' && row.uid === queue.uid ? row : undefined
  }
}

export const deletesItself = (queue: Queue): boolean => queue.isAutoDelete || effectiveArguments(queue).has('x-expires')

const countOf = (outcome: DeleteOutcome | 'deleted'): DeleteOutcome => (outcome === 'deleted' ? 0 : outcome)
