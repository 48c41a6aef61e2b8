// SPDX-License-Identifier: Apache-2.0
// The state of one transactional id, and its transitions as pure functions.
//
//   Empty -> Ongoing -> PrepareCommit -> CompleteCommit -> Ongoing ...
//                    -> PrepareAbort  -> CompleteAbort
//
// A prepared transaction is decided, but some of its markers may be missing.
import { must } from '#base/assert'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import { NO_PARTITIONS, type PartitionSet } from '../group/core/partition-set.ts'

/** The index is the stored code. */
export const STATUSES = ['Empty', 'Ongoing', 'PrepareCommit', 'PrepareAbort', 'CompleteCommit', 'CompleteAbort'] as const
export type Status = (typeof STATUSES)[number]

/** What bumped an epoch: InitProducerId, EndTxn, or an abort by the coordinator. The index is the stored code. */
export const BUMP_CAUSES = ['init', 'end', 'abort'] as const

/** The highest epoch that a producer gets. The next one is reserved for the markers that fence it. */
export const EPOCH_MAX = 0x7ffe
export const TRANSACTIONAL_ID_BYTES_MAX = 1024
/** These two keep a state within the store's limit on a value. */
export const PARTITIONS_MAX = 8000
export const GROUPS_MAX = 16

export interface ProducerEpoch {
  readonly producer: number
  readonly epoch: number
}

export interface Participants {
  readonly partitions: PartitionSet
  readonly groups: readonly string[]
}

export interface TransactionState extends Participants {
  readonly status: Status
  readonly current: ProducerEpoch
  /** What `current` replaced, as long as its holder may retry its request or recover. Null if another instance has fenced it. */
  readonly previous: (ProducerEpoch & { readonly cause: (typeof BUMP_CAUSES)[number] }) | null
  /** Written to the logs of the latest transaction. Differs from `current` once the producer id was replaced. */
  readonly inLogs: ProducerEpoch
  /** The fencing token with which the latest transaction began in its logs. Its markers carry `token + 1` (D-1216). */
  readonly token: number
  readonly timeoutMs: number
  /** Wall-clock times. `startedAtMs` is -1 before the first transaction since InitProducerId. */
  readonly startedAtMs: number
  readonly updatedAtMs: number
}

export interface StepInput {
  /** Wall-clock time. */
  readonly nowMs: number
  /** An unused producer id. Required for a new transactional id, and at EPOCH_MAX. */
  readonly spareProducer: number | undefined
}

/** With concurrentTransactions, the step is to be repeated once the prepared transaction is complete. */
export interface Transition {
  readonly state: TransactionState
  readonly error: KafkaError
}

const NO_PARTICIPANTS: Participants = { partitions: NO_PARTITIONS, groups: [] }

export const isPrepared = ({ status }: TransactionState): boolean => status === 'PrepareCommit' || status === 'PrepareAbort'
export const isOpen = (state: TransactionState): boolean => state.status === 'Ongoing' || isPrepared(state)
export const isCommitted = ({ status }: TransactionState): boolean => status === 'PrepareCommit' || status === 'CompleteCommit'

export const accepted = (state: TransactionState): Transition => ({ state, error: KAFKA_ERROR.none })

export function createState(timeoutMs: number, input: StepInput): TransactionState {
  const current = newProducer(input)
  const times = { timeoutMs, startedAtMs: -1, updatedAtMs: input.nowMs }
  return { ...NO_PARTICIPANTS, ...times, status: 'Empty', current, previous: null, inLogs: current, token: 0 }
}

/** InitProducerId. `sender` is set when a running producer asks for a new epoch (KIP-360), and undefined for a new instance. */
export function initialize(state: TransactionState, sender: ProducerEpoch | undefined, timeoutMs: number, input: StepInput): Transition {
  if (sender !== undefined && !isSame(sender, state.current)) {
    if (!isSame(sender, state.previous)) return { state, error: KAFKA_ERROR.producerFenced }
    if (state.previous?.cause === 'init') return accepted(state)
  }
  if (isPrepared(state)) return { state, error: KAFKA_ERROR.concurrentTransactions }
  if (state.status === 'Ongoing') {
    const aborted = forceAbort(state, input)
    return { state: sender === undefined ? { ...aborted, previous: null } : aborted, error: KAFKA_ERROR.concurrentTransactions }
  }
  const previous = sender === undefined ? null : ({ ...sender, cause: 'init' } as const)
  // A sender that has missed the response to its EndTxn gets the epoch of that response, which nobody has used.
  const current =
    sender !== undefined && isSame(sender, state.previous) && state.previous?.cause === 'end' ? state.current : nextEpoch(state, input)
  return accepted({ ...state, status: 'Empty', current, previous, timeoutMs, startedAtMs: -1, updatedAtMs: input.nowMs })
}

/** Adds participants to the ongoing transaction, or begins one with them. */
export function enlist(state: TransactionState, sender: ProducerEpoch, added: Participants, { nowMs }: StepInput): Transition {
  if (!isSame(sender, state.current)) return fenced(state, sender)
  if (isPrepared(state)) return { state, error: KAFKA_ERROR.concurrentTransactions }
  if (includes(state, added)) return accepted(state)
  const partitions = new Set([...state.partitions, ...added.partitions])
  const groups = [...new Set([...state.groups, ...added.groups])]
  if (partitions.size > PARTITIONS_MAX || groups.length > GROUPS_MAX) return { state, error: KAFKA_ERROR.policyViolation }
  const grown = { ...state, partitions, groups, updatedAtMs: nowMs }
  if (state.status === 'Ongoing') return accepted(grown)
  return accepted({ ...grown, status: 'Ongoing', previous: null, inLogs: state.current, token: state.token + 2, startedAtMs: nowMs })
}

/** Checks that participants belong to the sender's ongoing transaction. */
export function verify(state: TransactionState, sender: ProducerEpoch, participants: Participants): Transition {
  if (!isSame(sender, state.current)) return fenced(state, sender)
  return state.status === 'Ongoing' && includes(state, participants) ? accepted(state) : { state, error: KAFKA_ERROR.invalidTxnState }
}

/**
 * EndTxn before version 5. The epoch stays, so a retry is recognized only until the next transaction begins.
 * The first attempt may have used version 5: a recovering Flink job repeats its last commit with an older version (D-4320).
 */
export function end(state: TransactionState, sender: ProducerEpoch, isCommit: boolean, { nowMs }: StepInput): Transition {
  if (isCommit && isCommitted(state) && isSame(sender, state.previous)) return accepted(state)
  if (!isSame(sender, state.current)) return fenced(state, sender)
  if (state.status === 'Ongoing') return accepted({ ...state, status: isCommit ? 'PrepareCommit' : 'PrepareAbort', updatedAtMs: nowMs })
  return state.status !== 'Empty' && isCommitted(state) === isCommit ? accepted(state) : { state, error: KAFKA_ERROR.invalidTxnState }
}

/** EndTxn of KIP-890. Each transaction has its own epoch, so a delayed request cannot affect a later one. */
export function endWithBump(state: TransactionState, sender: ProducerEpoch, isCommit: boolean, input: StepInput): Transition {
  const cause = isSame(sender, state.previous) ? state.previous?.cause : undefined
  if ((cause === 'end' || cause === 'abort') && isCommitted(state) === isCommit) return accepted(state)
  if (cause === 'end') return { state, error: KAFKA_ERROR.invalidTxnState }
  if (!isSame(sender, state.current)) return fenced(state, sender)
  if (isPrepared(state)) return { state, error: KAFKA_ERROR.concurrentTransactions }
  // A producer may abort without knowing whether any of its requests began a transaction.
  if (state.status !== 'Ongoing' && isCommit) return { state, error: KAFKA_ERROR.invalidTxnState }
  return accepted(decideWithBump(state, isCommit ? 'PrepareCommit' : 'PrepareAbort', 'end', input))
}

/** Aborts the ongoing transaction without its producer. The new epoch keeps the producer from committing the rest as a new transaction. */
export const forceAbort = (state: TransactionState, input: StepInput): TransactionState =>
  decideWithBump(state, 'PrepareAbort', 'abort', input)

/** Every participant of the prepared transaction has its marker. */
export const complete = (state: TransactionState, nowMs: number): TransactionState => ({
  ...state,
  ...NO_PARTICIPANTS,
  status: isCommitted(state) ? 'CompleteCommit' : 'CompleteAbort',
  updatedAtMs: nowMs,
})

const decideWithBump = (state: TransactionState, status: Status, cause: 'end' | 'abort', input: StepInput): TransactionState => ({
  ...state,
  status,
  current: nextEpoch(state, input),
  previous: { ...state.current, cause },
  inLogs: { ...state.current, epoch: state.current.epoch + 1 },
  startedAtMs: state.status === 'Ongoing' ? state.startedAtMs : input.nowMs,
  updatedAtMs: input.nowMs,
})

const nextEpoch = ({ current: { producer, epoch } }: TransactionState, input: StepInput): ProducerEpoch =>
  epoch < EPOCH_MAX ? { producer, epoch: epoch + 1 } : newProducer(input)

const newProducer = ({ spareProducer }: StepInput): ProducerEpoch => ({ producer: must(spareProducer, 'an id was reserved'), epoch: 0 })

const isSame = (one: ProducerEpoch, other: ProducerEpoch | null): boolean => one.producer === other?.producer && one.epoch === other.epoch

const includes = (all: Participants, some: Participants): boolean =>
  [...some.partitions].every((key) => all.partitions.has(key)) && some.groups.every((group) => all.groups.includes(group))

function fenced(state: TransactionState, { producer }: ProducerEpoch): Transition {
  const isKnown = producer === state.current.producer || producer === state.inLogs.producer
  return { state, error: isKnown ? KAFKA_ERROR.producerFenced : KAFKA_ERROR.invalidProducerIdMapping }
}
