// SPDX-License-Identifier: Apache-2.0
// Online backups. Nothing is copied to the local disk. A node that has all data streams an image: a snapshot of the store, and log files
// that stay open until they have been read. Any other node collects the groups from their hosts.
import { assert } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { pagesOf } from '#base/collection/kv-pages'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isCorruptTable, type Kv, type KvIterator, type SalvageIterator } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import { unpacedCursor } from '#base/port/scrub'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { SplitExclusion, SplitHold } from '#contract/client/cluster/split-exclusion'
import type { CopiedFile, NodeCopy } from '#raft'
import { type BackupHead, type BackupRecord, BackupWriter, decodePairs } from './backup-format.ts'
import { BackupStream } from './backup-stream.ts'
import { type BackupBarrier, captureBetweenTransactions } from './between-transactions.ts'
import type { CollectionPlan, GroupCollector } from './group/group-collector.ts'
import type { Inventory } from './inventory.ts'
import { pairRecords, RECORD_BYTES, throttled } from './pair-records.ts'
import { LogFileCheck, withWarnings } from './verify.ts'

export interface BackupSource {
  readonly about: Omit<BackupHead, 'createdAt' | 'clusterVersion'>
  readonly clusterVersion: () => number
  /** Resolves when this node has everything that was committed before the call. */
  catchUp(): Promise<void>
  /** Describes the cluster data that this node lacks, if any. */
  missingData(): string | undefined
  /** Captures the logs and the result of `view` at a single point in time. */
  copy<View>(view: () => View): Promise<NodeCopy<View>>
  /** Absent if the node is not running. */
  appliedEnds?(): AppliedEnds
  inventory(): Inventory
  /** Undefined while other nodes cannot export groups. */
  collector?(): GroupCollector | undefined
  /** Undefined on a standalone node, whose image is one point in time, and while some node of the cluster cannot pause transactions. */
  barrier?(): BackupBarrier | undefined
  clusterId?(): string | undefined
  /** Absent if the node is not running. */
  readonly splits?: Pick<SplitExclusion, 'hold'>
}

export interface Backup {
  readonly createdAt: string
  /** An estimate: the store is smaller on disk than in a backup. */
  readonly bytes: number
  /** Must be consumed once, or closed. */
  readonly chunks: AsyncIterable<Buffer>
}

type AppliedEnds = NonNullable<BackupHead['appliedEnds']>
type ImageCopy = NodeCopy<{ readonly pairs: KvIterator & Partial<SalvageIterator>; readonly appliedEnds: AppliedEnds }>
type HeadFlags = Pick<BackupHead, 'isAsItIs' | 'clusterId' | 'isCollected' | 'skippedGroups' | 'appliedEnds'>
type BackupPorts = { readonly clock: Clock; readonly kv: Kv; readonly logger: Logger }

/** Covers every key, because keys start with the letter of their layer. */
const ALL = { gte: Buffer.of(0), lt: Buffer.of(0xff) }

const ELECTION_MS = 5_000
const RETRY_MS = 250

const SALVAGE_ADVICE = 'To save everything else now, back up another node, or this one with asItIs=true (--as-it-is)'

export class Backups {
  readonly #ports: BackupPorts
  readonly #source: BackupSource
  #isBusy = false
  #download: BackupStream | undefined
  /** Keeps splits from starting until the backup has captured every group. */
  #hold: SplitHold | undefined

  constructor(ports: BackupPorts, source: BackupSource) {
    this.#ports = ports
    this.#source = source
  }

  /**
   * Starts a backup of everything acknowledged before the call, or with `isAsItIs` of the local data without a quorum check, and
   * without its corrupt parts. Rejects with quotaExceeded during another backup, notReady without a quorum, and conflict during a split
   * or if this node lacks data and cannot collect it. With `skipsUnavailable`, only the metadata needs a quorum.
   */
  async start(isAsItIs: boolean, skipsUnavailable = false): Promise<Backup> {
    if (this.#download?.isStalled === true) await this.#download.return()
    if (this.#isBusy)
      throw new PlatformError(ERROR_CODES.quotaExceeded, 'this node is making a backup already: wait for that, or ask another node')
    this.#isBusy = true
    try {
      if (!isAsItIs) return await this.#current(skipsUnavailable)
      const corruption = (await this.#ports.kv.scrub?.(unpacedCursor())) ?? []
      return this.#image(await this.#copy(corruption.length > 0), { isAsItIs })
    } catch (error) {
      this.#release()
      throw error
    }
  }

  #release(): void {
    this.#isBusy = false
    this.#download = undefined
    this.#hold?.release()
    this.#hold = undefined
  }

  async #current(skipsUnavailable: boolean): Promise<Backup> {
    this.#hold = await this.#source.splits?.hold('backup').catch(explainUnlessSplitting)
    const collector = this.#source.collector?.()
    if (collector !== undefined) {
      const plan = skipsUnavailable ? await collector.plan(true).catch(explainNoQuorum) : undefined
      if (plan !== undefined && plan.skipped.size > 0) return this.#collected(collector, plan)
      const copy = await this.#copyIfComplete(collector)
      if (copy !== undefined) return await this.#verifiedImage(copy)
      return this.#collected(collector, plan ?? (await collector.plan(false).catch(explainNoQuorum)))
    }
    await this.#catchUp()
    const missing = this.#source.missingData()
    if (missing !== undefined) throw new PlatformError(ERROR_CODES.conflict, missing)
    return await this.#verifiedImage(await this.#copyCaughtUp())
  }

  /** Waits for the groups that are electing a leader. */
  async #catchUp(): Promise<void> {
    const { clock } = this.#ports
    for (const sinceMs = clock.monotonic(); ; await sleep(clock, RETRY_MS)) {
      try {
        return await this.#source.catchUp()
      } catch (error) {
        if (!isPlatformError(error) || clock.monotonic() - sinceMs >= ELECTION_MS) explainNoQuorum(error)
      }
    }
  }

  /** An image is complete once it is captured, so a split may run while it is streamed. */
  async #verifiedImage(copy: ImageCopy): Promise<Backup> {
    try {
      await this.#hold?.verify().catch(explainUnlessSplitting)
    } catch (error) {
      await closeCopy(copy)
      throw error
    }
    this.#hold?.release()
    return this.#image(copy)
  }

  /** The local replicas lag by different amounts, so they catch up once more while transactions pause. */
  async #copyCaughtUp(): Promise<ImageCopy> {
    const barrier = this.#source.barrier?.()
    if (barrier === undefined) return await this.#copy()
    const open = async (): Promise<ImageCopy> => {
      await this.#source.catchUp().catch(explainNoQuorum)
      return await this.#copy()
    }
    return (await captureBetweenTransactions(this.#ports.clock, barrier, open, closeCopy)).capture
  }

  #copy(isSalvage = false): Promise<ImageCopy> {
    const { kv } = this.#ports
    return this.#source.copy(() => ({
      pairs: (isSalvage && kv.salvage?.(ALL)) || kv.iterate(ALL),
      appliedEnds: this.#source.appliedEnds?.() ?? [],
    }))
  }

  /** Checks again after the copy, because a replica may have moved away in between. */
  async #copyIfComplete(collector: GroupCollector): Promise<ImageCopy | undefined> {
    if (!(await collector.isAllLocal().catch(explainNoQuorum))) return undefined
    await this.#catchUp()
    const copy = await this.#copyCaughtUp()
    let isComplete = false
    try {
      isComplete = await collector.isAllLocal().catch(explainNoQuorum)
      return isComplete ? copy : undefined
    } finally {
      if (!isComplete) await closeCopy(copy)
    }
  }

  #image(copy: ImageCopy, flags: HeadFlags = {}): Backup {
    const { clock, kv } = this.#ports
    const files = copy.logs.flatMap((log) => log.files)
    const bytes = files.reduce((sum, { size }) => sum + size, kv.tableBytes?.() ?? 0)
    const clusterId = this.#source.clusterId?.()
    const head = this.#head({ ...flags, ...(clusterId && { clusterId }), appliedEnds: copy.view.appliedEnds })
    const check = new LogFileCheck()
    const lost = (): readonly string[] => (copy.view.pairs.losses ?? []).map((loss) => `left out a corrupt part of the store: ${loss}`)
    const chunks = this.#encode(head, checkedImage(copy, check), () => [...lost(), ...check.finish(head)])
    return { createdAt: head.createdAt, bytes, chunks: this.#stream(throttled(clock, chunks), copy) }
  }

  #collected(collector: GroupCollector, { bytes, skipped }: CollectionPlan): Backup {
    const skippedGroups = [...skipped.keys()]
    const head = this.#head({ isCollected: true, ...(skipped.size > 0 && { skippedGroups }) })
    const barrier = this.#source.barrier?.()
    const without = new Set(skippedGroups)
    const records = barrier === undefined ? collector.records('everything', without) : collector.recordsOfCut(barrier, without)
    const warnings = [...skipped.values()].map((log) => `${log} was unavailable: the backup lacks its messages, and it is restored empty`)
    return { createdAt: head.createdAt, bytes, chunks: this.#stream(this.#encode(head, verified(records, this.#hold), () => warnings)) }
  }

  #head(flags: HeadFlags): BackupHead {
    const createdAt = formatRfc3339(this.#ports.clock.realtime())
    return { ...this.#source.about, createdAt, clusterVersion: this.#source.clusterVersion(), ...flags }
  }

  #stream(chunks: AsyncGenerator<Buffer, void>, copy?: ImageCopy): BackupStream {
    this.#download = new BackupStream(this.#ports.clock, chunks, async () => {
      this.#release()
      if (copy !== undefined) await closeCopy(copy)
    })
    return this.#download
  }

  /** `finish` is called after the last record, and returns the warnings. */
  async *#encode(head: BackupHead, records: AsyncIterable<BackupRecord>, finish: () => readonly string[]): AsyncGenerator<Buffer, void> {
    const { about, inventory: openInventory } = this.#source
    const writer = new BackupWriter()
    const inventory = openInventory()
    try {
      yield writer.start(head)
      for await (const { kind, bytes } of records) {
        if (kind === 'pairs') for (const pair of decodePairs(bytes)) inventory.count(pair)
        yield* writer.record(kind, bytes)
      }
      const warnings = finish()
      if (warnings.length > 0) this.#ports.logger.log('warn', 'a backup is incomplete', { warnings: warnings.length, first: warnings[0] })
      yield writer.json('contents', withWarnings({ ...about, createdAt: head.createdAt, ...inventory.result() }, warnings))
      yield writer.end()
    } catch (error) {
      const reason = messageOf(error) + (isCorruptTable(error) ? `. ${SALVAGE_ADVICE}` : '')
      this.#ports.logger.log('error', 'backup failed', { reason })
      yield Buffer.concat(writer.record('failure', Buffer.from(reason)))
    }
  }
}

function explainNoQuorum(error: unknown): never {
  if (!isPlatformError(error)) throw error
  const text = `no quorum is reachable, so the data on this node may be stale (${error.message}): try again, leave out unavailable logs with skipUnavailable=true (--skip-unavailable), or back up the local data with asItIs=true`
  throw new PlatformError(ERROR_CODES.notReady, text, { cause: error })
}

function explainUnlessSplitting(error: unknown): never {
  if (isPlatformError(error, ERROR_CODES.conflict)) throw error
  explainNoQuorum(error)
}

async function* verified(records: AsyncIterable<BackupRecord>, hold: SplitHold | undefined): AsyncGenerator<BackupRecord, void> {
  yield* records
  await hold?.verify()
}

async function closeCopy({ view, logs }: ImageCopy): Promise<void> {
  await view.pairs.close()
  for (const log of logs) await log.close()
}

/** Closes the active files that turn out to be corrupt, so that the next backup can be restored. */
async function* checkedImage({ view, logs }: ImageCopy, check: LogFileCheck): AsyncGenerator<BackupRecord, void> {
  const files = logs.flatMap((log) => log.files)
  for await (const record of imageRecords(view.pairs, files)) {
    check.take(record)
    yield record
  }
  const corrupt = new Set(check.unrestorable)
  for (const log of logs) if (log.files.some(({ path }) => corrupt.has(path))) await log.rollSegment?.()
}

async function* imageRecords(view: KvIterator, files: readonly CopiedFile[]): AsyncGenerator<BackupRecord, void> {
  yield* pairRecords(pagesOf(view))
  for (const { path, size, read } of files) {
    yield { kind: 'file', bytes: Buffer.from(JSON.stringify({ path, size })) }
    for (let at = 0; at < size; ) {
      const bytes = await read(at, RECORD_BYTES)
      assert(bytes.length > 0, 'a log file has the bytes that were written to it')
      at += bytes.length
      yield { kind: 'part', bytes }
    }
  }
}
