// SPDX-License-Identifier: Apache-2.0
// Checks the packs and intake objects of the logs that this node leads against the listings of their archives. While the cluster keeps
// recovery points, which refer to them, it also reads each pack once a week (D-4162). The packer reads every intake object anyway.
import { waitAtMost } from '#base/async/deadline'
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { LOCAL_PREFIX } from '#base/port/kv'
import type { LogId } from '#contract/client/engine-client'
import type { ArchivedDamage, ArchivedFindings, ArchivedObject, RecoveryPoints } from '#contract/client/kept-points'
import { describeFlaw, flawByListing, flawOf, type ObjectFlaw } from '#contract/client/object-flaw'
import { mapObjects } from '#contract/client/pack-listing'
import type { Archive, StoredObject } from '#contract/client/pack-store'
import { PAUSE_MS_PER_LISTED, urgentReads, WeeklyReads } from '#contract/client/weekly-reads'
import { archiveIdOf, intakeNameOf, pointersIn } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { intakeOwnerOf } from '../../external/intake-epochs.ts'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import type { Series } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import { intakeObjectOf } from '../../log/state/intake-table.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { NOT_FOUND } from '../archive-access.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { findRewrite } from '../erase/find-rewrite.ts'
import type { PackPayloads } from '../intake/pack-payloads.ts'
import { Lru } from '../pack/cache/lru.ts'
import { verifyPack, verifyRanges } from './verify-contents.ts'

export interface VerifierDeps {
  readonly points: RecoveryPoints
  readonly removedLogs: () => Promise<(log: LogId) => boolean>
  readonly payloads: Pick<PackPayloads, 'lostObjectOf'>
  /** Has `poll` called soon. */
  readonly wake: () => void
}

const CURSOR_KEY = Buffer.concat([LOCAL_PREFIX, Buffer.from('packs-verified')])
const PAUSE_MS_MIN = 10_000
/** Requests cost money. */
const PAUSE_MS_PER_LISTING = 5_000
const SLOWDOWN_WITHOUT_POINTS = 6
const POINTER_PAGE = { bytes: 1024 * 1024, pauseMs: 2_000 }
const URGENT_WAIT_MS = 10_000
/** A corrupt object is read again at this interval, in case an operator has replaced it. */
const REREAD_MS = 600_000
const FLAWS_PER_LOG_MAX = 10
const LISTINGS_MAX = 16

interface Finding extends ArchivedDamage {
  /** No other component warns of it. */
  readonly needsWarning: boolean
}

/** The state of one pass over all logs. */
interface Pass {
  /** Whether an object of this size is read for an operator who waits. */
  readonly mayRead: (bytes: number) => boolean
  readonly isUrgent: boolean
  readonly suspects: ReadonlyMap<string, LogId>
  readonly seenSuspects: Set<string>
  readonly found: Map<LogId, Finding[]>
  /** By archive and folder. All logs share the folders of intake objects. */
  readonly listings: Lru<string, ReadonlyMap<string, StoredObject>>
  /** The first error of each archive, which is not asked again. */
  readonly failures: Map<Archive, unknown>
  pauseMs: number
}

export class ArchiveVerifier {
  readonly #context: ArchiveContext
  readonly #deps: VerifierDeps
  #weekly: WeeklyReads | undefined
  /** What an earlier leader, or this node before a restart, has found. */
  #suspects: ReadonlyMap<string, LogId> = new Map()
  /** The objects whose contents are flawed, with the monotonic time of the read. */
  #unreadable = new Map<string, { readonly flaw: ObjectFlaw; readonly atMs: number }>()
  #found: ReadonlyMap<LogId, readonly Finding[]> = new Map()
  #cleared: ArchivedFindings['cleared'] = []
  #failure: { readonly reason: string; readonly count: number } | undefined
  #waiting: (() => void)[] = []
  #endedMs: number
  #pauseMs = PAUSE_MS_MIN

  constructor(context: ArchiveContext, deps: VerifierDeps) {
    this.#context = context
    this.#deps = deps
    this.#endedMs = context.clock.monotonic()
  }

  /** The result of the last pass. With `isUrgent`, waits a while for a new one. Rejects while the metadata is unavailable. */
  async findings(suspects: readonly ArchivedObject[], isUrgent: boolean): Promise<ArchivedFindings> {
    this.#suspects = new Map(suspects.map(({ object, log }) => [object, log]))
    if (isUrgent && (this.#suspects.size > 0 || this.#ledLogs().length > 0)) {
      const passed = new Promise<void>((resolve) => this.#waiting.push(resolve))
      this.#deps.wake()
      await waitAtMost(this.#context.clock, URGENT_WAIT_MS, passed)
    }
    const isRemoved = suspects.length === 0 ? () => false : await this.#deps.removedLogs()
    const removed = suspects.flatMap(({ log, object }) => (isRemoved(log) ? { object, isIntact: false } : []))
    return {
      damaged: this.#firstFindings().map(({ needsWarning: _, ...damage }) => damage),
      cleared: [...this.#cleared, ...removed],
      // A single failure may be a change of leader.
      failure: this.#failure !== undefined && this.#failure.count > 1 ? this.#failure.reason : undefined,
    }
  }

  warnings(): readonly string[] {
    return this.#firstFindings().flatMap(({ needsWarning, problem }) => (needsWarning ? problem : []))
  }

  /** Runs a pass if one is due. Calls must not overlap. */
  async poll(): Promise<void> {
    const { clock } = this.#context
    const pauseMs = this.#pauseMs * (this.#deps.points.kept === undefined ? SLOWDOWN_WITHOUT_POINTS : 1)
    if (this.#waiting.length === 0 && clock.monotonic() - this.#endedMs < pauseMs) return
    const waiting = this.#waiting.splice(0)
    const isUrgent = waiting.length > 0
    const mayRead = isUrgent ? urgentReads(clock) : () => false
    const collected = { seenSuspects: new Set<string>(), found: new Map(), failures: new Map(), pauseMs: 0 }
    const pass: Pass = { mayRead, isUrgent, suspects: this.#suspects, listings: new Lru(LISTINGS_MAX, () => 1), ...collected }
    try {
      await this.#run(pass)
    } finally {
      this.#endedMs = clock.monotonic()
      this.#pauseMs = Math.max(PAUSE_MS_MIN, pass.pauseMs)
      for (const resolve of waiting) resolve()
    }
  }

  #firstFindings(): readonly Finding[] {
    return [...this.#found].flatMap(([log, [first]]) => (this.#context.logs.get(log)?.leading === true && first) || [])
  }

  #ledLogs(): readonly StripeMachine[] {
    const hasObjects = ({ archive, tables }: StripeMachine): boolean => archive.hasPacks || tables.intake.spans.length > 0
    return this.#context.logs.all.flatMap(({ leading, machine }) => (leading && machine.stored && hasObjects(machine) ? machine : []))
  }

  async #run(pass: Pass): Promise<void> {
    const { logs } = this.#context
    const machines = this.#ledLogs()
    const checked = new Set([...pass.suspects.values()].filter((log) => logs.get(log)?.leading === true))
    let reason: string | undefined
    /** One archive that fails hides nothing of the others. */
    const attempt = (work: Promise<void>): Promise<boolean> =>
      work.then(
        () => true,
        (error: unknown) => {
          if (!isPlatformError(error)) throw error
          reason ??= error.message
          return false
        },
      )
    const weekly = machines.length === 0 || this.#deps.points.kept === undefined ? undefined : await this.#beginWeekly()
    for (const machine of machines) {
      if (await attempt(this.#checkLog(pass, machine, weekly))) continue
      checked.delete(machine.log)
      pass.found.set(machine.log, [...(this.#found.get(machine.log) ?? [])])
    }
    if (weekly !== undefined) await attempt(this.#runWeekly(weekly))
    const flawed = new Set([...pass.found.values()].flat().map(({ object }) => object))
    this.#found = pass.found
    this.#unreadable = new Map([...this.#unreadable].filter(([name]) => flawed.has(name)))
    this.#cleared = [...pass.suspects].flatMap(([object, log]) =>
      checked.has(log) && !flawed.has(object) ? { object, isIntact: pass.seenSuspects.has(object) } : [],
    )
    this.#failure = reason === undefined ? undefined : { reason, count: (this.#failure?.count ?? 0) + 1 }
  }

  async #beginWeekly(): Promise<WeeklyReads> {
    if (this.#weekly === undefined) {
      const stored = await this.#context.kv.get(CURSOR_KEY)
      this.#weekly = new WeeklyReads(this.#context.clock, stored && readUint64(stored, 0))
      if (stored === undefined) await this.#saveCursor(this.#weekly)
    }
    this.#weekly.begin()
    return this.#weekly
  }

  async #runWeekly(weekly: WeeklyReads): Promise<void> {
    if (await weekly.run()) await this.#saveCursor(weekly)
  }

  #saveCursor({ toMs }: WeeklyReads): Promise<void> {
    return this.#context.kv.write([{ key: CURSOR_KEY, value: uint64Bytes(toMs) }], { sync: false })
  }

  async #checkLog(pass: Pass, machine: StripeMachine, weekly: WeeklyReads | undefined): Promise<void> {
    const { kv, access } = this.#context
    const { log } = machine
    const list = new PackList(kv, machine)
    const reported = new Set(access.damaged.map(({ pack }) => pack.name))
    await list.upToDate()
    for (const series of machine.archive.series)
      for await (const pack of list.each(series.id, 0)) {
        const isSuspect = pass.suspects.has(pack.name) || reported.has(pack.name)
        if (!isSuspect && (pass.found.get(log)?.length ?? 0) >= FLAWS_PER_LOG_MAX) continue
        if (await this.#checkPack(pass, log, series, pack, isSuspect)) continue
        weekly?.offer(pack.name, async () => {
          weekly.spend(pack.bytes)
          await this.#checkPack(pass, log, series, pack, true)
          return true
        })
      }
    await this.#checkIntake(pass, machine)
  }

  /** Resolves with true if the pack was read, or is flawed. */
  async #checkPack(pass: Pass, log: LogId, series: Series, pack: Pack, mustRead: boolean): Promise<boolean> {
    const { access, archives } = this.#context
    const archive = archives.get(series.archive)
    if (archive === undefined) throw new PlatformError(ERROR_CODES.configInvalid, `no [[archive]] table is named '${series.archive}'`)
    const { store } = archive
    const reads = mustRead || this.#unreadable.has(pack.name) || pass.mayRead(pack.bytes)
    const flaw = await this.#flawOf(pass, archive, pack, reads ? () => verifyPack(store, pack) : undefined)
    if (flaw === undefined || (flaw === 'missing' && (await findRewrite(store, pack)) !== undefined)) {
      if (reads) access.noteIntact(pack)
      return reads
    }
    const problem =
      flaw === 'cold'
        ? `log ${log}: archive '${archive.name}': ${describeFlaw(pack.name, flaw)}: move it back, and exempt the archive from lifecycle rules`
        : await access.noteCorrupt({ log, series, pack, isMissing: false, reason: flaw === 'missing' ? NOT_FOUND : 'it is corrupt' })
    if (problem !== undefined) addFinding(pass, { log, object: pack.name, problem, sinceMs: pack.newestMs, needsWarning: flaw === 'cold' })
    return true
  }

  async #checkIntake(pass: Pass, machine: StripeMachine): Promise<void> {
    const { intake } = machine.tables
    const { end } = intake
    for (let from = intake.unreleasedFrom; from < Math.min(end, machine.end) && !pass.found.has(machine.log); ) {
      const { batches, next } = await machine.catchUp.readMatching(new FilterSet('all'), from, POINTER_PAGE.bytes)
      pass.pauseMs += POINTER_PAGE.pauseMs
      for (const batch of batches) if (!pass.found.has(machine.log)) await this.#checkPointers(pass, machine, batch)
      if (next <= from) return
      from = next
    }
  }

  async #checkPointers(pass: Pass, { log, tables }: StripeMachine, batch: RecordBatch): Promise<void> {
    const object = intakeObjectOf(batch)
    const archive = object && this.#context.archives.all().find(({ name }) => archiveIdOf(name) === object.archive)
    if (object === undefined || archive === undefined) return
    const name = intakeNameOf(object)
    const isLost = this.#deps.payloads.lostObjectOf(log) === name
    // Only the packer knows whether the packs of the cluster that this one was restored from have the payloads.
    if (!isLost && object.owner !== intakeOwnerOf(await this.#context.owner())) return
    const isSuspect = isLost || pass.suspects.has(name) || this.#unreadable.has(name)
    const pointers = isSuspect || pass.isUrgent ? pointersIn(batch) : []
    const reads = isSuspect || pass.mayRead(pointers.reduce((sum, { length }) => sum + length, 0))
    const flaw = await this.#flawOf(
      pass,
      archive,
      { name, bytes: 1 },
      reads ? () => verifyRanges(archive.store, name, pointers) : undefined,
    )
    const [from, to] = [batch.basePosition, batch.basePosition + batch.recordCount]
    if (flaw === undefined || to <= tables.intake.releasedTo) return
    const remedy = `put it back, or discard its messages with: robustmq ctl message-logs remove-damaged ${log} ${from} ${to}`
    const problem = `log ${log}: archive '${archive.name}': ${describeFlaw(name, flaw)}: ${remedy}`
    addFinding(pass, { log, object: name, problem, sinceMs: batch.appendTimeMs, needsWarning: !isLost })
  }

  /** Goes by the listing, unless there is a `read`. */
  async #flawOf(
    pass: Pass,
    archive: Archive,
    object: StoredObject,
    read: (() => Promise<void>) | undefined,
  ): Promise<ObjectFlaw | undefined> {
    const { clock, isStopping } = this.#context
    const { name } = object
    if (isStopping()) throw new PlatformError(ERROR_CODES.stopping, 'this node is stopping')
    if (pass.suspects.has(name)) pass.seenSuspects.add(name)
    pass.pauseMs += PAUSE_MS_PER_LISTED
    const known = this.#unreadable.get(name)
    if (known?.flaw === 'corrupt' && !pass.isUrgent && clock.monotonic() - known.atMs < REREAD_MS) return known.flaw
    if (pass.failures.has(archive)) throw pass.failures.get(archive)
    try {
      if (read === undefined) return await flawByListing(archive.store, object, (await listingOf(pass, archive, name)).get(name))
      const flaw = await flawOf(read())
      if (flaw !== undefined) this.#unreadable.set(name, { flaw, atMs: clock.monotonic() })
      return flaw
    } catch (error) {
      pass.failures.set(archive, error)
      throw error
    }
  }
}

function addFinding({ found }: Pass, finding: Finding): void {
  found.set(finding.log, [...(found.get(finding.log) ?? []), finding])
}

/** The objects in the same folder: the packs of a log, or the intake objects of an epoch. */
async function listingOf(pass: Pass, { name: archive, store }: Archive, name: string): Promise<ReadonlyMap<string, StoredObject>> {
  const prefix = name.slice(0, name.lastIndexOf('/') + 1)
  const key = `${archive} ${prefix}`
  const known = pass.listings.get(key)
  if (known !== undefined) return known
  const objects = await mapObjects(store, prefix)
  pass.listings.set(key, objects)
  pass.pauseMs += PAUSE_MS_PER_LISTING + PAUSE_MS_PER_LISTED * objects.size
  return objects
}
