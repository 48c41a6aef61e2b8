// SPDX-License-Identifier: Apache-2.0
// The transaction coordinator: runs transitions, stores them, and only then writes to partitions and groups. Once a second it also
// takes over the slots of failed nodes, repeats missing markers and aborts transactions that have timed out.

import { waitAtMost } from '#base/async/deadline'
import { PeriodicTask } from '#base/async/periodic-task'
import { sleep } from '#base/async/sleep'
import { inTurns } from '#base/async/turns'
import { ageCutoff } from '#base/clock-correction'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import { expiryTime } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { CoordinatorContext } from '../group/coordinator.ts'
import type { TransactionRef } from '../group/core/staged-offsets.ts'
import type { ProducerIds } from '../produce/producer-ids.ts'
import type { ParticipantWriter } from './participant-writer.ts'
import { type Slot, slotOfId, slotOfProducer } from './slot.ts'
import type { Slots } from './slots.ts'
import {
  accepted,
  complete,
  createState,
  EPOCH_MAX,
  end,
  endWithBump,
  enlist,
  forceAbort,
  initialize,
  isCommitted,
  isOpen,
  isPrepared,
  type Participants,
  type ProducerEpoch,
  type StepInput,
  type TransactionState,
  type Transition,
  verify,
} from './transaction-state.ts'

/** The stored state after a request, or the reason for its refusal. */
export type Outcome = TransactionState | KafkaError

export const errorOf = (outcome: Outcome): KafkaError => (typeof outcome === 'number' ? outcome : KAFKA_ERROR.none)

type Step = (state: TransactionState, input: StepInput) => Transition
type Create = (input: StepInput) => TransactionState

const TICK_MS = 1_000
const EXPIRY_PAUSE_MS = 60_000
/** How long a request waits for the logs. */
const WAIT_MS = 4_000
const RETRY_MS = 100

export class TransactionCoordinator implements Component {
  readonly name = 'kafka transactions'
  readonly slots: Slots
  readonly #context: CoordinatorContext
  readonly #producerIds: ProducerIds
  readonly #writer: Pick<ParticipantWriter, 'begin' | 'end'>
  readonly #tasks: readonly PeriodicTask[]
  /** In-flight attempts to write the markers of prepared states. */
  readonly #completions = new Map<TransactionState, Promise<void>>()
  readonly #counters: Readonly<Record<'committed' | 'aborted' | 'timedOut', Counter>>

  constructor(context: CoordinatorContext, slots: Slots, producerIds: ProducerIds, writer: Pick<ParticipantWriter, 'begin' | 'end'>) {
    const { clock, metrics } = context.ports
    this.slots = slots
    this.#context = context
    this.#producerIds = producerIds
    this.#writer = writer
    const hasWork = (): boolean => slots.mayExist
    this.#tasks = [
      new PeriodicTask(clock, TICK_MS, () => this.#tick(), hasWork),
      new PeriodicTask(clock, EXPIRY_PAUSE_MS, () => this.#expire(), hasWork),
    ]
    this.#counters = {
      committed: metrics.counter('robustmq_kafka_transactions_committed_total', 'Transactions that this node has committed.'),
      aborted: metrics.counter('robustmq_kafka_transactions_aborted_total', 'Transactions that this node has aborted, for any reason.'),
      timedOut: metrics.counter('robustmq_kafka_transactions_timed_out_total', 'Transactions aborted after transaction.timeout.ms.'),
    }
    metrics.gauge('robustmq_kafka_transactional_ids', 'Transactional ids that this node coordinates.', () => slots.count('states'))
    metrics.gauge('robustmq_kafka_transactions_open', 'Open transactions that this node coordinates.', () => slots.count('open'))
  }

  async start(): Promise<void> {
    for (const task of this.#tasks) task.start()
  }

  async stop(): Promise<void> {
    for (const task of this.#tasks) task.stop()
    await this.slots.close()
  }

  initialize(id: string, sender: ProducerEpoch | undefined, timeoutMs: number): Promise<Outcome> {
    return this.#run(
      id,
      (state, input) => initialize(state, sender, timeoutMs, input),
      (input) => createState(timeoutMs, input),
    )
  }

  /** Adds participants, and opens the transaction in the logs of the partitions. */
  async enlist(id: string, sender: ProducerEpoch, added: Participants): Promise<Outcome> {
    const { clock } = this.#context.ports
    const state = await this.#run(id, (before, input) => enlist(before, sender, added, input))
    if (typeof state === 'number') return state
    const deadlineMs = clock.monotonic() + WAIT_MS
    let outcomes = await this.#writer.begin(state, added.partitions)
    // A new log is still electing its leader. A client would back off for seconds.
    while (outcomes.has(undefined) && this.slots.isAvailable && clock.monotonic() < deadlineMs) {
      await sleep(clock, RETRY_MS)
      outcomes = await this.#writer.begin(state, added.partitions)
    }
    if (outcomes.has('producer-epoch') || outcomes.has('coordinator-epoch')) return await this.#onLogAhead(id, state)
    if (outcomes.has('limit')) return KAFKA_ERROR.policyViolation
    return outcomes.has(undefined) ? KAFKA_ERROR.concurrentTransactions : state
  }

  verify(id: string, sender: ProducerEpoch, participants: Participants): Promise<Outcome> {
    return this.#run(id, (state) => verify(state, sender, participants))
  }

  /** Succeeds once every partition and group has stored the decision (D-1217). */
  end(id: string, sender: ProducerEpoch, { isCommit, bumpsEpoch }: Readonly<Record<'isCommit' | 'bumpsEpoch', boolean>>): Promise<Outcome> {
    return this.#run(id, (state, input) => (bumpsEpoch ? endWithBump : end)(state, sender, isCommit, input))
  }

  /** Aborts the ongoing transaction and fences its producer. With `token`, aborts only that transaction. */
  async abort(id: string, token?: number): Promise<KafkaError> {
    const outcome = await this.#run(id, (state, input) => {
      const isAbortable = isOpen(state) && !isCommitted(state) && state.token === (token ?? state.token)
      if (!isAbortable) return { state, error: KAFKA_ERROR.invalidTxnState }
      return accepted(isPrepared(state) ? state : forceAbort(state, input))
    })
    // The decision is stored, and the markers will follow.
    return outcome === KAFKA_ERROR.concurrentTransactions ? KAFKA_ERROR.none : errorOf(outcome)
  }

  async describe(id: string): Promise<Outcome> {
    const slot = await this.slots.get(slotOfId(id))
    const outcome = slot?.states.get(id) ?? KAFKA_ERROR.transactionalIdNotFound
    return (await slot?.confirmed()) === true ? outcome : KAFKA_ERROR.notCoordinator
  }

  /** The transactional id of an open transaction. With transactionalIdNotFound, the transaction gets no further marker. */
  async idOf({ producer, token }: TransactionRef): Promise<string | KafkaError> {
    const slot = await this.slots.get(slotOfProducer(producer))
    const [id] = [...(slot?.open ?? [])].find(([, state]) => state.inLogs.producer === producer && state.token === token) ?? []
    return (await slot?.confirmed()) === true ? (id ?? KAFKA_ERROR.transactionalIdNotFound) : KAFKA_ERROR.notCoordinator
  }

  /** Runs a step and waits for the markers of a prepared transaction, which spares clients the backoff after CONCURRENT_TRANSACTIONS. */
  async #run(id: string, step: Step, create?: Create): Promise<Outcome> {
    const { clock } = this.#context.ports
    let deadlineMs: number | undefined
    for (;;) {
      const slot = await this.slots.get(slotOfId(id))
      if (slot === undefined) return KAFKA_ERROR.notCoordinator
      const transition = await this.#apply(slot, id, step, create)
      if (typeof transition === 'number') return transition
      const { state, error } = transition
      if (error !== KAFKA_ERROR.none && error !== KAFKA_ERROR.concurrentTransactions) return error
      // The wait for the logs starts here, however long the state took to store.
      deadlineMs ??= clock.monotonic() + WAIT_MS
      const isPending = (): boolean => isPrepared(state) && slot.states.get(id) === state
      while (isPending()) {
        const leftMs = Math.ceil(deadlineMs - clock.monotonic())
        if (leftMs <= 0 || !this.slots.isAvailable) return KAFKA_ERROR.concurrentTransactions
        await waitAtMost(clock, leftMs, this.#complete(slot, id, state))
        if (isPending()) await sleep(clock, RETRY_MS)
      }
      if (error === KAFKA_ERROR.none) return state
    }
  }

  /** A failed write yields notCoordinator, which clients retry: the step may still have been stored. */
  async #apply(slot: Slot, id: string, step: Step, create: Create | undefined): Promise<Transition | KafkaError> {
    let spareProducer: number | undefined
    const epoch = slot.states.get(id)?.current.epoch
    if (epoch === EPOCH_MAX || (epoch === undefined && create !== undefined)) {
      spareProducer = await this.#producerIds.take((producer) => slotOfProducer(producer) === slotOfId(id)).catch(ignoreFailure)
      if (spareProducer === undefined) return KAFKA_ERROR.coordinatorLoadInProgress
    }
    const input = { nowMs: this.#nowMs(), spareProducer }
    const before = slot.states.get(id)
    const transition = before === undefined ? create && accepted(create(input)) : step(before, input)
    if (transition === undefined || transition.state === before)
      return (await slot.confirmed()) ? (transition ?? KAFKA_ERROR.invalidProducerIdMapping) : KAFKA_ERROR.notCoordinator
    if (this.#exceedsLimit(before, transition.state)) return KAFKA_ERROR.policyViolation
    slot.set(id, transition.state)
    if (!(await slot.saved())) return KAFKA_ERROR.notCoordinator
    if (before?.status === 'Ongoing' && isPrepared(transition.state))
      this.#counters[isCommitted(transition.state) ? 'committed' : 'aborted'].add(1)
    return transition
  }

  #exceedsLimit(before: TransactionState | undefined, after: TransactionState): boolean {
    const { transactionalIdsMax, openTransactionsMax } = this.#context.config().kafka
    if (before === undefined) return this.slots.count('states') >= transactionalIdsMax
    return !isOpen(before) && after.status === 'Ongoing' && this.slots.count('open') >= openTransactionsMax
  }

  /** Tries once to write the markers of a stored decision. Completion is stored with the slot's next write, since markers can be repeated. */
  async #complete(slot: Slot, id: string, state: TransactionState): Promise<void> {
    if (slot.states.get(id) !== state) return
    const attempt =
      this.#completions.get(state) ??
      this.#writer.end(state).then((isDone) => {
        this.#completions.delete(state)
        if (isDone) slot.set(id, complete(state, this.#nowMs()))
      }, this.#context.ports.crash)
    this.#completions.set(state, attempt)
    await attempt
  }

  /**
   * A log refused to begin a transaction. Usually the transaction has ended meanwhile, and a retry finds out how. If it has not, the log
   * was restored from a later moment than the state, and the producer needs a new id.
   */
  async #onLogAhead(id: string, state: TransactionState): Promise<KafkaError> {
    const slot = await this.slots.get(slotOfId(id))
    if (slot?.states.get(id) !== state) return KAFKA_ERROR.concurrentTransactions
    slot.delete(id)
    return (await slot.saved()) ? KAFKA_ERROR.invalidProducerIdMapping : KAFKA_ERROR.notCoordinator
  }

  async #tick(): Promise<void> {
    await this.slots.loadAll('stale')
    await Promise.all(this.slots.loaded.map((slot) => this.#advance(slot)))
  }

  async #advance(slot: Slot): Promise<void> {
    const open = [...slot.open]
    if (!(await slot.saved())) return
    for (const [id, state] of open) {
      if (isPrepared(state)) void this.#complete(slot, id, state)
      else if (this.#nowMs() >= state.startedAtMs + state.timeoutMs) void this.#timeOut(id, state)
    }
  }

  async #timeOut(transactionalId: string, { token, timeoutMs }: TransactionState): Promise<void> {
    if ((await this.abort(transactionalId, token)) !== KAFKA_ERROR.none) return
    this.#counters.timedOut.add(1)
    this.#context.ports.logger.log('info', 'a transaction timed out and was aborted', { transactionalId, timeoutMs })
  }

  async #expire(): Promise<void> {
    const { clock } = this.#context.ports
    const beforeMs = ageCutoff(clock, expiryTime(clock), this.#context.config().kafka.transactionalIdExpiry)
    for (const slot of this.slots.loaded) {
      await inTurns(this.#context.ports.clock, slot.states, ([id, state]) => {
        if (!isOpen(state) && state.updatedAtMs < beforeMs) slot.delete(id)
      })
    }
    this.slots.releaseIdle()
  }

  #nowMs(): number {
    return Math.floor(this.#context.ports.clock.realtime())
  }
}
