// SPDX-License-Identifier: Apache-2.0
// Transactional messages. There is no coordinator: any broker decides a transaction with one compare-and-set, and then publishes or
// discards its half message. Every broker sweeps the stored transactions, to ask its own producers about the undecided ones and to finish
// those of failed brokers (D-1503).
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import { TelemetryCommand } from '#contract/proto/generated/rocketmq'
import type { Telemetry } from '../connection/telemetry.ts'
import type { RocketmqContext } from '../context.ts'
import { toMessage } from '../message.ts'
import type { Caller } from '../method.ts'
import { CODE, StatusError, statusOf } from '../status.ts'
import type { Topic } from '../topic.ts'
import type { TopicWriter } from '../topic-writer.ts'
import { MESSAGE_TYPE } from '../wire.ts'
import { Checkers } from './checkers.ts'
import { expiryOf, type HalfMessage, HalfStore, type StoredTransaction, transactionIdOf } from './half-store.ts'

type Decision = 'committed' | 'aborted'

const SWEEP_INTERVAL_MS = 1_000
/** A tenant without producers or known transactions on this broker looks for those of other brokers at this interval. */
const IDLE_SWEEP_MS = 9_500
const IDLE_PRUNE_MS = 600_000
const SWEEP_CONCURRENCY = 8
/** How long the deciding broker has to finish a transaction before another one does. */
const FINISH_TIMEOUT_MS = 15_000
const OPEN_BYTES_MAX = 1024 ** 3
const NONCE_BYTES = 16
const TRANSACTION_ID = /^[\da-f]{44}$/

export class Transactions implements Component {
  readonly name = 'rocketmq transactions'
  readonly #context: RocketmqContext
  readonly #writer: TopicWriter
  readonly #telemetry: Telemetry
  readonly #store: HalfStore
  readonly #sweeps: PeriodicTask
  /** The cluster's open transactions at the last sweep, adjusted by this broker's changes since. */
  #open = { count: 0, bytes: 0 }
  /** Sizes of the half messages that are being written, by id. A sweep may not list them yet. */
  readonly #creating = new Map<string, number>()
  #prunedMs = Number.NEGATIVE_INFINITY
  /** When a sweep is due even if the tenant is idle, on the monotonic clock. */
  #idleSweepAtMs = 0

  constructor(context: RocketmqContext, writer: TopicWriter, telemetry: Telemetry) {
    const { ports, meta } = context
    this.#context = context
    this.#writer = writer
    this.#telemetry = telemetry
    this.#store = new HalfStore(meta.kvShards.of('rocketmq/txn'))
    const isDue = (): boolean => !this.#isIdle || ports.clock.monotonic() >= this.#idleSweepAtMs
    this.#sweeps = new PeriodicTask(ports.clock, SWEEP_INTERVAL_MS, () => this.#sweep().catch(ignoreFailure), isDue)
    context.shared.quota?.storage.countMetadata(() => this.#open.bytes)
    ports.metrics.gauge('robustmq_rocketmq_transactions_open', 'Open RocketMQ transactions in the cluster.', () => this.#open.count)
  }

  async start(): Promise<void> {
    this.#sweeps.start()
  }

  async stop(): Promise<void> {
    this.#sweeps.stop()
  }

  /** Resolves with the transaction id once the half message is durable. */
  async begin(topic: Topic, half: HalfMessage, firstCheckMs: number | undefined, { access }: Caller): Promise<string> {
    const { config, ports } = this.#context
    const { transactionsMax, transactionTimeout, transactionCheckInterval } = config().rocketmq
    const bytes = half.headers.length + half.payload.length
    if (this.#open.count >= transactionsMax) throw new StatusError('TOO_MANY_REQUESTS', 'rocketmq.transactions_max is reached')
    if (this.#open.bytes + bytes > OPEN_BYTES_MAX) throw new StatusError('TOO_MANY_REQUESTS', 'open transactions already hold 1 GiB')
    this.#count(1, bytes)
    const expiresMs = this.#nowMs + this.#context.meta.duties.clock.acrossHold(Math.ceil(transactionTimeout))
    const id = transactionIdOf(expiresMs, ports.random.bytes(NONCE_BYTES).toString('hex'))
    const dueMs = this.#nowMs + (firstCheckMs || transactionCheckInterval)
    const transaction = {
      id,
      dueMs,
      topicName: topic.name,
      storedTopic: topic.filter,
      author: access.principal,
      headerBytes: half.headers.length,
      bytes,
    }
    this.#creating.set(id, bytes)
    if (await this.#store.create({ ...transaction, state: 'open' }, half).finally(() => this.#creating.delete(id))) return id
    throw new StatusError('HA_NOT_AVAILABLE', 'the transaction expired before its message was stored')
  }

  /** Idempotent. Fails if the transaction already has the opposite outcome. */
  async end(topic: Topic, id: string, decision: Decision): Promise<void> {
    if (!TRANSACTION_ID.test(id)) throw new StatusError('INVALID_TRANSACTION_ID', 'the transaction id is malformed')
    let transaction = await this.#store.get(id)
    if (transaction !== undefined && transaction.topicName !== topic.name)
      throw new StatusError('INVALID_TRANSACTION_ID', 'the transaction belongs to another topic')
    for (; transaction?.state === 'open'; transaction = await this.#store.get(id)) if (await this.#decide(transaction, decision)) return
    // Only aborts leave a marker, so an unexpired transaction that has left no trace was committed.
    const outcome = transaction?.state ?? ((await this.#store.wasAborted(id)) ? 'aborted' : 'committed')
    if (transaction === undefined && expiryOf(id) <= this.#nowMs)
      throw new StatusError('INVALID_TRANSACTION_ID', 'the transaction is older than rocketmq.transaction_timeout')
    if (outcome !== decision) throw new StatusError('INVALID_TRANSACTION_ID', `the transaction is already ${outcome}`)
  }

  get #nowMs(): number {
    return this.#context.meta.duties.clock.now()
  }

  #count(count: number, bytes: number): void {
    this.#open = { count: Math.max(0, this.#open.count + count), bytes: Math.max(0, this.#open.bytes + bytes) }
  }

  /** Returns false if the transaction has changed meanwhile. A stored decision stands even if finishing fails, since a sweep retries. */
  async #decide(transaction: StoredTransaction, decision: Decision): Promise<boolean> {
    if (!(await this.#store.update(transaction, decision, this.#nowMs + FINISH_TIMEOUT_MS))) return false
    await this.#finish(transaction, decision).catch(ignoreFailure)
    return true
  }

  async #finish(transaction: StoredTransaction, decision: Decision): Promise<void> {
    const { storedTopic: topic, author, bytes } = transaction
    // A committed message lacks chunks only after it has been published.
    const half = decision === 'committed' ? await this.#store.read(transaction) : undefined
    try {
      if (half !== undefined) await this.#writer.append({ topic, author, ...half })
    } catch (error) {
      const { code, message } = statusOf(error)
      if (code === CODE.HA_NOT_AVAILABLE || code === CODE.MASTER_PERSISTENCE_TIMEOUT) return
      this.#context.ports.logger.log('error', 'dropped a committed message that its topic no longer accepts', { topic, error: message })
    }
    await this.#store.remove(transaction)
    this.#count(-1, -bytes)
  }

  get #isIdle(): boolean {
    return this.#context.shared.quota !== undefined && this.#open.count === 0 && this.#telemetry.producers.length === 0
  }

  async #sweep(): Promise<void> {
    const { cluster, ports } = this.#context
    const isIdle = this.#isIdle
    const all = await this.#store.list()
    const canMissNothing = cluster === undefined && isIdle && this.#isIdle
    this.#idleSweepAtMs = ports.clock.monotonic() + (canMissNothing ? IDLE_PRUNE_MS : IDLE_SWEEP_MS)
    const sizes = new Map(this.#creating)
    for (const { id, bytes } of all) sizes.set(id, bytes)
    this.#open = { count: sizes.size, bytes: [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0) }
    const checkers = new Checkers(all.length === 0 ? [] : this.#telemetry.producers, ports.random)
    const pending = all.values()
    const work = async (): Promise<void> => {
      for (const transaction of pending) if (this.#sweeps.isRunning) await this.#advance(transaction, checkers)
    }
    await Promise.all(Array.from({ length: SWEEP_CONCURRENCY }, work))
    if (isIdle && this.#nowMs < this.#prunedMs + IDLE_PRUNE_MS) return
    this.#prunedMs = this.#nowMs
    // The margin covers brokers whose clocks are behind.
    await this.#store.prune(this.#nowMs - FINISH_TIMEOUT_MS)
  }

  async #advance(transaction: StoredTransaction, checkers: Checkers): Promise<void> {
    const { id, state, dueMs, topicName: topic } = transaction
    if (state === 'open' && expiryOf(id) <= this.#nowMs) {
      if (await this.#decide(transaction, 'aborted'))
        this.#context.ports.logger.log('warn', 'rolled back a transaction after rocketmq.transaction_timeout', { topic, transaction: id })
    } else if (dueMs <= this.#nowMs) await (state === 'open' ? this.#checkBack(transaction, checkers) : this.#decide(transaction, state))
  }

  async #checkBack(transaction: StoredTransaction, checkers: Checkers): Promise<void> {
    const { ports, config } = this.#context
    const overdueMs = this.#nowMs - transaction.dueMs
    const producer = checkers.choose(transaction, overdueMs)
    if (producer === undefined) return
    const half = await this.#store.read(transaction)
    if (half === undefined) {
      // Its broker failed between two chunks, so the send was never acknowledged.
      if (overdueMs > FINISH_TIMEOUT_MS) await this.#decide(transaction, 'aborted')
      return
    }
    // Without jitter, the broker that asked last would always be the first to find the next check due.
    const dueMs = this.#nowMs + config().rocketmq.transactionCheckInterval + ports.random.range(0, SWEEP_INTERVAL_MS)
    if (!(await this.#store.update(transaction, 'open', dueMs))) return
    const record = { ...half, topic: transaction.storedTopic, log: 0, position: 0, storedMs: ports.clock.realtime() }
    const message = toMessage(ports.hashing, transaction.topicName, record, { messageType: MESSAGE_TYPE.transaction })
    producer.call.write(TelemetryCommand.encode({ recoverOrphanedTransactionCommand: { message, transactionId: transaction.id } }))
  }
}
