// SPDX-License-Identifier: Apache-2.0
// Leader epochs (KIP-320), by which consumers notice that offsets were reused. Raft never truncates a committed record, so failovers and
// moves keep the epoch. Only a restore begins a new one, for all partitions at once, and notes where each log ended. Batches are stored
// without an epoch and get that of their offset when they are served (D-1952).
//
//   table 'kafka-leader-epochs'   name := epoch '/' page        entry := {"epoch", "starts": {LOG: POSITION}, "ends": {LOG: POSITION}}
//
// An epoch starts at 0 in a log that it does not list. `ends` lists the logs that kept records beyond their start, which the old cluster
// may not have committed. Epoch 0 has no entry.
//
// Metadata that is restored without its logs has the empty page 'ended' in its last epoch, because only the engine begins the next one.
import { groupBy } from '#base/collection/group-by'
import { slicesOf } from '#base/collection/slices'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import type { LogId, Position } from '#contract/client/engine-client'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import type { Caller } from '../service.ts'

export const LEADER_EPOCHS_TABLE = 'kafka-leader-epochs'

/** An unknown epoch or offset. */
const NONE = -1
/** A restore's epoch is the seconds since 2026, so that it exceeds the epochs of earlier restores of the same data. */
const EPOCH_ORIGIN_MS = 1_767_225_600_000
/** Leaves epochs for later restores after one with a wrong clock. */
const TIMED_EPOCH_MAX = 2_000_000_000
/** Keeps an entry below the size limit of a value. */
const LOGS_PER_ENTRY = 4096

interface EpochEntry {
  readonly epoch: number
  readonly starts: Readonly<Record<LogId, Position>>
  readonly ends?: Readonly<Record<LogId, Position>>
}

/** A log whose positions are the offsets, the result of `startsIn`, or undefined for a partition that has no log yet. */
export type EpochStarts = LogId | ReadonlyMap<number, Position> | undefined

export interface EpochEnd {
  readonly leaderEpoch: number
  readonly endOffset: Position
}

export class LeaderEpochs {
  readonly #table: Pick<ClusterTable<EpochEntry>, 'entries' | 'watch'>
  /** The epochs after 0, newest first. */
  #restores: readonly EpochEntry[] = []

  constructor({ tables }: Pick<KafkaContext, 'tables'>) {
    this.#table = tables.table(LEADER_EPOCHS_TABLE, readEntry)
  }

  load(): Promise<void> {
    return this.#table.watch(() => {
      const pages = groupBy(this.#table.entries.values(), ({ epoch }) => epoch)
      this.#restores = Array.from(pages, ([epoch, entries]) => ({
        epoch,
        starts: Object.assign({}, ...entries.map(({ starts }) => starts)),
        ends: Object.assign({}, ...entries.map(({ ends }) => ends)),
      }))
        .filter(({ epoch }) => epoch > 0)
        .sort((a, b) => b.epoch - a.epoch)
    })
  }

  get current(): number {
    return this.#restores[0]?.epoch ?? 0
  }

  /** Whether the cluster was restored, and its new epoch has yet to begin. */
  get hasEnded(): boolean {
    return this.#table.entries.has(endedPageOf(this.current))
  }

  /** The starts of a partition in which they follow from the epochs. */
  startsBy(firstOffsetOf: (epoch: number) => Position): EpochStarts {
    return new Map(this.#restores.map(({ epoch }) => [epoch, firstOffsetOf(epoch)]))
  }

  /** Translates the positions at which a shared log was restored to the offsets of one of its partitions. */
  async startsIn(log: LogId, offsetAt: (position: Position) => Promise<Position>): Promise<EpochStarts> {
    const starts = new Map<number, Position>()
    for (const restore of this.#restores) if (startOf(restore, log) > 0) starts.set(restore.epoch, await offsetAt(startOf(restore, log)))
    return starts
  }

  /** The end of the records that a log has kept through all restores since the epoch. */
  keptAfter(log: LogId, epoch: number): Position {
    return Math.min(...this.#restores.flatMap((restore) => (restore.epoch > epoch ? (restore.ends?.[log] ?? startOf(restore, log)) : [])))
  }

  /** The epoch in which an offset was written, or will be. */
  at(log: EpochStarts, offset: Position): number {
    for (const restore of this.#restores) if (startOf(restore, log) <= offset) return restore.epoch
    return Math.min(this.current, 0)
  }

  /**
   * The newest epoch up to `wanted`, and the offset at which it ends. An epoch above the current one was copied from another cluster
   * together with an offset. Kafka reports it as undefined, on which consumers reset their position; here it extends to the log end.
   */
  endOf(log: EpochStarts, wanted: number, logEnd: Position): EpochEnd {
    if (wanted < 0) return { leaderEpoch: NONE, endOffset: NONE }
    if (wanted >= this.current) return { leaderEpoch: wanted, endOffset: logEnd }
    let endOffset = logEnd
    for (const restore of this.#restores) {
      if (restore.epoch <= wanted) return { leaderEpoch: restore.epoch, endOffset }
      endOffset = Math.min(endOffset, startOf(restore, log))
    }
    return { leaderEpoch: 0, endOffset }
  }

  /** The error for a request that names `known` as the current epoch, if any. Clients react by refreshing their metadata. */
  check(known: number, caller: Pick<Caller, 'refused'>): KafkaError | undefined {
    const { current } = this
    if (known < 0 || current < 0 || known === current) return undefined
    if (known < current) return KAFKA_ERROR.fencedLeaderEpoch
    caller.refused('a Kafka consumer has the leader epoch of another cluster: restart the consumer', { epoch: known, current })
    return KAFKA_ERROR.unknownLeaderEpoch
  }
}

export const newestEpochOf = (names: readonly string[]): number =>
  names.reduce((newest, name) => Math.max(newest, Number.parseInt(name, 10)), 0)

/**
 * The entries that a restore adds to those with the names `existing`. Records before `ends` are the same as in the old cluster, and new
 * ones follow `keptEnds`.
 */
export function entriesOfRestore(
  existing: readonly string[],
  ends: ReadonlyMap<LogId, Position>,
  nowMs: number,
  keptEnds = ends,
): ReadonlyMap<string, unknown> {
  const epoch = Math.max(newestEpochOf(existing) + 1, Math.min(Math.floor((nowMs - EPOCH_ORIGIN_MS) / 1000), TIMED_EPOCH_MAX))
  const starts = [...ends].filter(([, end]) => end > 0)
  const entries = new Map<string, EpochEntry>()
  do entries.set(`${epoch}/${entries.size}`, { epoch, starts: Object.fromEntries(starts.splice(0, LOGS_PER_ENTRY)) })
  while (starts.length > 0)
  const beyond = [...keptEnds].filter(([log, end]) => end > (ends.get(log) ?? 0))
  for (const slice of slicesOf(beyond, LOGS_PER_ENTRY))
    entries.set(`${epoch}/${entries.size}`, { epoch, starts: {}, ends: Object.fromEntries(slice) })
  return entries
}

const endedPageOf = (epoch: number): string => `${epoch}/ended`

/** The entry that a restore of the metadata alone adds to those with the names `existing`. */
export function entryOfEndedEpoch(existing: readonly string[]): readonly [name: string, entry: unknown] {
  const epoch = newestEpochOf(existing)
  return [endedPageOf(epoch), { epoch, starts: {} }]
}

const startOf = ({ epoch, starts }: EpochEntry, log: EpochStarts): Position =>
  (typeof log === 'number' ? starts[log] : log?.get(epoch)) ?? 0

function readEntry(value: unknown): EpochEntry | undefined {
  const { epoch, starts } = (value ?? {}) as Partial<Record<keyof EpochEntry, unknown>>
  const hasStarts = typeof starts === 'object' && starts !== null && Object.values(starts).every(Number.isSafeInteger)
  return Number.isInteger(epoch) && hasStarts ? (value as EpochEntry) : undefined
}
