// SPDX-License-Identifier: Apache-2.0
// Re-reads stored data in the background, to find corruption while a good copy may still exist. Covers the metadata, the store's tables, the
// Raft log files, and the engine's records and indexes. What another replica cannot repair is only reported: corrupt data is never served,
// because every read verifies checksums too. scrub-pass.ts decides how fast and how often data is read.
import { must } from '#base/assert'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Kv, KvRange } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'
import type { LogId, Position } from '#contract/client/engine-client'
import type { ScrubCursors } from '#raft'
import type { FullReplica } from '../replica/backfill.ts'
import { repairInlineChunk } from '../replica/inline-repair.ts'
import { type Chunk, isRunKey, runBaseOf } from '../store/key-layout.ts'
import type { StripeMachine } from '../stripe-machine.ts'
import { type CorruptPart, corruptEntries, findCorruptRuns } from './chunk-verification.ts'
import { type PassCursor, ScrubPass } from './scrub-pass.ts'

/** The pause between rounds. */
const ROUND_MS = 60_000
/** A call to the store costs as much CPU time as this many rows. */
const CALL_ITEMS = 16
/** Chunks fetched, and pairs verified, in one step. */
const CHUNKS_STEP = 64
const PAIRS_STEP = 256
const KEY_BYTES_SHOWN = 32
const TABLES = 'RocksDB tables'
/** RocksDB cannot drop a corrupt block, and stalls all writes once a compaction reaches it. */
const TABLE_ADVICE = {
  replicated: 'stop this node and run robustmq ctl cluster rejoin, which replaces its data from the other replicas',
  alone: 'restore a backup, or take one with --as-it-is, which leaves out the corrupt part, and restore that',
} as const

/** Records that can't be read: those of some topics at positions [from, to). */
export interface CorruptRange {
  readonly log: LogId
  readonly from: Position
  readonly to: Position
  readonly topics: readonly string[]
}

/** A corrupt region of a file, and the log entries that it may contain. */
export interface CorruptFileRegion {
  readonly path: string
  readonly offset: number
  readonly text: string
  readonly entries: readonly { readonly log: LogId; readonly from: number; readonly to: number }[]
}

/** The result of verifying the log files. */
export interface FileScrub {
  readonly damaged: readonly CorruptFileRegion[]
  /** By log, the index before which all entries were read. */
  readonly verified: ReadonlyMap<LogId, number>
}

/** The data to verify besides the engine's records. */
export interface ScrubTargets {
  /** Reads the files of all logs of the node; rejects when a cursor does. */
  files(cursorOf: ScrubCursors): Promise<FileScrub>
  /** Whether other nodes can take over from this one. */
  hasPeers(): boolean
  /** Ranges of the store that are not the engine's, with a name for messages. */
  readonly ranges: readonly { readonly name: string; readonly range: KvRange }[]
}

export interface ScrubberMetrics {
  readonly bytes: Counter
  readonly rounds: Counter
}

export interface ScrubberPorts {
  readonly kv: Pick<Kv, 'get' | 'write' | 'verify' | 'scrub' | 'knownFlaw'>
  readonly clock: Clock
  readonly logger: Logger
  readonly crash: (reason: Error) => void
}

export class Scrubber {
  /** Stored logs only. */
  readonly #machines: StripeMachine[] = []
  readonly #targets: ScrubTargets
  readonly #ports: ScrubberPorts
  readonly #metrics: ScrubberMetrics
  /** By log, in the order of their positions. */
  readonly #corruptRanges = new Map<LogId, readonly CorruptRange[]>()
  /** Descriptions of the corruption outside records that the last round found, by target. */
  readonly #otherFindings = new Map<string, readonly string[]>()
  readonly #positions = new Map<LogId, Position>()
  /** Chunk verifications in flight. */
  readonly #verifications = new Set<Promise<unknown>>()
  /** Logs with an on-demand search in flight. */
  readonly #examined = new Set<LogId>()
  #peers: FullReplica | undefined
  #running = false
  #rounds: Promise<void> | undefined
  readonly #pass: ScrubPass

  constructor(targets: ScrubTargets, ports: ScrubberPorts, metrics: ScrubberMetrics) {
    this.#targets = targets
    this.#ports = ports
    this.#pass = new ScrubPass(ports.kv, ports.clock, metrics.bytes)
    this.#metrics = metrics
  }

  /** A rate of 0 disables scrubbing. Corrupt inline records are repaired from `peers`. */
  start(bytesPerSecond: number, peers?: FullReplica): void {
    this.#peers = peers
    this.#running = true
    this.setRate(bytesPerSecond)
  }

  /** Takes effect at once. */
  setRate(bytesPerSecond: number): void {
    this.#pass.bytesPerSecond = bytesPerSecond
    if (this.#running && bytesPerSecond > 0) this.#rounds ??= this.#run()
    this.#pass.sleeper.wake()
  }

  async stop(): Promise<void> {
    this.#running = false
    this.#pass.isStopped = true
    this.#pass.sleeper.wake()
    await this.#rounds
    await Promise.allSettled(this.#verifications)
  }

  add(machine: StripeMachine): void {
    this.#machines.push(machine)
  }

  /** Forgets a deleted log and its findings. Resolves when no read of the log is in flight. */
  async forget(machine: StripeMachine): Promise<void> {
    this.#machines.splice(this.#machines.indexOf(machine), 1)
    this.#corruptRanges.delete(machine.log)
    this.#positions.delete(machine.log)
    this.#otherFindings.delete(`index of log ${machine.log}`)
    await Promise.allSettled(this.#verifications)
  }

  /** The known corrupt ranges, except those that retention has removed. */
  get damaged(): readonly CorruptRange[] {
    return this.#fullReplicas.flatMap(({ log, start }) => this.corruptRangesOf(log).filter(({ to }) => to > start))
  }

  /** Partial replicas have no records to verify. */
  get #fullReplicas(): readonly StripeMachine[] {
    return this.#machines.filter(({ isPartial }) => !isPartial)
  }

  corruptRangesOf(log: LogId): readonly CorruptRange[] {
    return this.#corruptRanges.get(log) ?? []
  }

  /** One description for each corrupt file or non-record value. */
  get otherFindings(): readonly string[] {
    const found = [...this.#otherFindings.values()].flat()
    return this.#knownFlaw === undefined || this.#otherFindings.has(TABLES) ? found : [...found, this.#knownFlaw]
  }

  /** A read may meet a corrupt table long before the pass does. */
  get #knownFlaw(): string | undefined {
    const flaw = this.#ports.kv.knownFlaw?.()
    return flaw && `${TABLES}: ${this.#withAdvice(flaw)}`
  }

  #withAdvice(flaw: string): string {
    return `${flaw}: ${TABLE_ADVICE[this.#targets.hasPeers() ? 'replicated' : 'alone']}`
  }

  /** A cluster member with a corrupt SST file reports unready, so that clients fail over to other nodes. */
  unready(): string | undefined {
    return this.#knownFlaw !== undefined && this.#targets.hasPeers() ? this.#knownFlaw : undefined
  }

  /** The position up to which the current pass has verified the log. */
  position(log: LogId): Position {
    return this.#positions.get(log) ?? 0
  }

  /** Locates the corruption that a read from `from` hit, ignoring the rate limit. Runs one search per log at a time. */
  examine(log: LogId, from: Position): void {
    const machine = this.#fullReplicas.find((candidate) => candidate.log === log)
    if (machine === undefined || this.#examined.has(log)) return
    this.#examined.add(log)
    this.#find(machine, from).then(
      () => void this.#examined.delete(log),
      (error: Error) => this.#ports.crash(error),
    )
  }

  /** Verifies [from, to) again after corrupt records were removed. */
  async reverify(machine: StripeMachine, from: Position, to: Position): Promise<void> {
    const kept = this.corruptRangesOf(machine.log).filter((range) => range.to < from || range.from > to)
    this.#corruptRanges.set(machine.log, kept)
    for (const chunk of await chunksOf(machine, Math.max(0, from - 1), to + 1)) await this.#verifyChunk(machine, chunk)
  }

  /** Scans up to the first corrupt chunk. */
  async #find(machine: StripeMachine, from: Position): Promise<void> {
    for (let at = Math.max(from, machine.start); ; ) {
      const chunks = await chunksOf(machine, at, Number.MAX_SAFE_INTEGER)
      for (const chunk of chunks) if (await this.#verifyChunk(machine, chunk)) return
      const last = chunks.at(-1)
      if (last === undefined) return
      at = last.end
    }
  }

  async #run(): Promise<void> {
    try {
      while (this.#running) {
        if (this.#pass.bytesPerSecond > 0) await this.#round()
        if (this.#running) await this.#pass.sleeper.sleep(ROUND_MS)
      }
    } catch (error) {
      if (this.#running || !isPlatformError(error, ERROR_CODES.stopping)) this.#ports.crash(error as Error)
    }
  }

  /** Verifies whatever the current pass has not covered yet. */
  async #round(): Promise<void> {
    const { cursorOf } = this.#pass
    await this.#pass.prepareRound(this.otherFindings.length > 0 || this.damaged.length > 0)
    for (const { name, range } of this.#targets.ranges) await this.#report(name, (await this.#verify([range], cursorOf(name))).map(nameOf))
    const flaws = (await this.#ports.kv.scrub?.(cursorOf(TABLES))) ?? []
    await this.#report(
      TABLES,
      flaws.map((flaw) => this.#withAdvice(flaw)),
    )
    // Later records wait for the next round, or a log that grows faster than the rate limit would never let this one end.
    const ends = new Map(this.#machines.map(({ log, tail }) => [log, tail.storedEnd]))
    const { damaged: corrupt, verified } = await this.#targets.files((directory) => cursorOf(`files of ${directory}`))
    await this.#report(
      'log files',
      corrupt.map(({ path, offset, text }) => `${path} at byte ${offset}: ${text}`),
    )
    const suspects = corrupt.flatMap(({ entries }) => entries)
    // A scan of chunks that passes a corrupt block would end the process.
    for (const machine of flaws.length === 0 ? this.#fullReplicas : []) {
      await this.#walk(machine, ends.get(machine.log) ?? 0, verified.get(machine.log) ?? 0, suspects)
      await this.#verifyIndex(machine)
    }
    this.#metrics.rounds.add(1)
  }

  /** Verifies the chunks before `upTo`. Skips those whose entries passed the file check: before `verifiedBefore` and not among `suspects`. */
  async #walk(machine: StripeMachine, upTo: Position, verifiedBefore: number, suspects: CorruptFileRegion['entries']): Promise<void> {
    const { log } = machine
    const isVerified = ({ base, end, extent }: Chunk): boolean =>
      extent !== undefined &&
      extent.first + extent.count <= verifiedBefore &&
      !suspects.some((other) => other.log === log && other.from < extent.first + extent.count && other.to > extent.first) &&
      !this.corruptRangesOf(log).some(({ from, to }) => from <= end && to >= base)
    const cursor = this.#pass.cursorOf(`log ${log}`)
    while (this.#machines.includes(machine) && !machine.isPartial) {
      cursor.position = Math.max(cursor.position, machine.start)
      this.#positions.set(log, cursor.position)
      if (cursor.position >= upTo) return
      const chunks = await chunksOf(machine, cursor.position, upTo)
      await cursor.pace(0, CALL_ITEMS + chunks.length)
      for (const chunk of chunks) {
        const isIntact = isVerified(chunk)
        if (!isIntact && (await this.#verifyChunk(machine, chunk))) await this.#pass.discardSaved()
        cursor.position = chunk.end
        if (!isIntact) await cursor.pace(chunk.bytes, CALL_ITEMS + chunk.topicIds.length)
      }
      if (chunks.length < CHUNKS_STEP) cursor.position = Math.max(cursor.position, upTo)
    }
  }

  /** Verifies a chunk and records the findings. Resolves with whether the chunk was corrupt, even if it is now repaired. */
  async #verifyChunk(machine: StripeMachine, chunk: Chunk): Promise<boolean> {
    // The files of a log that was removed since its chunks were listed are closed, or about to be.
    if (!this.#machines.includes(machine)) return false
    // A snapshot that is being installed has chunks before it has their runs.
    if (machine.replacement.inProgress !== undefined) return false
    const { dictionary } = must(machine.stored, 'only stored logs are scrubbed')
    const { replacement } = machine
    const { count } = replacement
    const verification = this.#verifyAndRepair(machine, chunk)
    this.#verifications.add(verification)
    const { parts, wasCorrupt } = await verification.finally(() => this.#verifications.delete(verification))
    const names = await dictionary.namesOf(parts.flatMap(({ topicIds }) => topicIds))
    if (!this.#machines.includes(machine) || replacement.count !== count) return false
    const ranges = parts.map(({ from, to, topicIds }: CorruptPart) => {
      const topics = topicIds.map((id) => names.get(id) ?? `topic ${id}`)
      return { log: machine.log, from, to, topics }
    })
    this.#recordFindings(machine.log, chunk, ranges)
    return wasCorrupt
  }

  /** `parts` are those that remain corrupt. */
  async #verifyAndRepair(
    machine: StripeMachine,
    chunk: Chunk,
  ): Promise<{ readonly parts: readonly CorruptPart[]; readonly wasCorrupt: boolean }> {
    const { log } = must(machine.stored, 'only stored logs are scrubbed')
    const { entries } = machine
    let parts = await (entries === undefined ? findCorruptRuns(log, chunk) : corruptEntries(log, entries, chunk))
    const wasCorrupt = parts.length > 0
    const peers = wasCorrupt && this.#running ? this.#peers : undefined
    if (peers !== undefined && (await repairInlineChunk(machine, chunk, peers, this.#ports.clock))) {
      parts = await findCorruptRuns(log, chunk)
      const fields = {
        log: machine.log,
        from: chunk.base,
        to: chunk.end,
        remedy: 'rejoin this node, because RocksDB keeps a corrupt block',
      }
      if (parts.length === 0) this.#ports.logger.log('warn', 'repaired corrupt records from another replica', fields)
    }
    return { parts, wasCorrupt }
  }

  #recordFindings(log: LogId, chunk: Chunk, ranges: readonly CorruptRange[]): void {
    const known = this.corruptRangesOf(log)
    const others = known.filter(({ from, to }) => to <= chunk.base || from >= chunk.end)
    if (ranges.length === 0 && others.length === known.length) return
    this.#corruptRanges.set(
      log,
      [...others, ...ranges].sort((a, b) => a.from - b.from),
    )
    for (const { from, to, topics } of ranges) {
      if (known.some((range) => range.from === from && range.to === to)) continue
      const remedy = this.unready() === undefined ? 'restore them from a copy, or remove the corrupt range' : TABLE_ADVICE.replicated
      this.#ports.logger.log('error', 'stored records are corrupt and are not served', { log, from, to, topics: topics.join(' '), remedy })
    }
  }

  /** Verifies a log's index and tables. The runs of a rocksdb log are records, which `#walk` covers. */
  async #verifyIndex(machine: StripeMachine): Promise<void> {
    const { log, stored } = machine
    const { keys } = must(stored, 'only stored logs are scrubbed').log
    const cursor = this.#pass.cursorOf(`index of log ${log}`)
    const corrupt = await this.#verify(machine.entries === undefined ? keys.aroundRuns : [keys.fromState], cursor)
    for (const key of corrupt) {
      const [chunk] = isRunKey(key) ? await chunksOf(machine, runBaseOf(key), runBaseOf(key) + 1) : []
      if (chunk !== undefined) await this.#verifyChunk(machine, chunk)
    }
    await this.#report(`index of log ${log}`, corrupt.filter((key) => !isRunKey(key)).map(nameOf))
  }

  /** Verifies the values of key ranges once in each pass, and returns the corrupt keys. The tables' blocks cover later writes. */
  async #verify(ranges: readonly KvRange[], cursor: PassCursor): Promise<readonly Buffer[]> {
    const corrupt: Buffer[] = []
    for (let range = ranges[cursor.position]; range !== undefined; range = ranges[cursor.position]) {
      const gte = cursor.key === '' ? range.gte : Buffer.from(cursor.key, 'hex')
      const { bytes, next, damaged } = await this.#ports.kv.verify({ gte, lt: range.lt, limit: PAIRS_STEP })
      corrupt.push(...damaged)
      if (damaged.length > 0) await this.#pass.discardSaved()
      cursor.key = next?.toString('hex') ?? ''
      if (next === undefined) cursor.position++
      await cursor.pace(bytes, CALL_ITEMS + (next === undefined ? 0 : PAIRS_STEP))
    }
    return corrupt
  }

  /** Replaces the findings for a target, and logs the new ones. */
  async #report(name: string, found: readonly string[]): Promise<void> {
    const known = this.#otherFindings.get(name) ?? []
    const descriptions = found.map((what) => `${name}: ${what}`)
    if (descriptions.length === 0) this.#otherFindings.delete(name)
    else this.#otherFindings.set(name, descriptions)
    for (const description of descriptions) if (!known.includes(description)) this.#ports.logger.log('error', description)
    if (found.length > 0) await this.#pass.discardSaved()
  }
}

/** The first chunks that have positions in [from, to), and are in the store. */
async function chunksOf({ stored, tail }: StripeMachine, from: Position, to: Position): Promise<readonly Chunk[]> {
  const { log } = must(stored, 'only stored logs are scrubbed')
  return await log.chunks(await log.chunkBaseAt(from), Math.min(to, tail.storedEnd), CHUNKS_STEP)
}

const nameOf = (key: Buffer): string => `the value of key ${key.toString('hex', 0, KEY_BYTES_SHOWN)} does not match its checksum`
