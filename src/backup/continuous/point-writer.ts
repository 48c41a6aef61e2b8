// SPDX-License-Identifier: Apache-2.0
// Writes recovery points while this node is the writer. An instance continues the manifest that the cluster has accepted last, and ends
// when another node's manifest is accepted.
import { backoffMs } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import { ageOf } from '#base/clock-correction'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import { encodeCheckedJson } from '#base/text/checked-json'
import { formatRfc3339 } from '#base/text/rfc3339'
import { flawByListing, isCold } from '#contract/client/object-flaw'
import type { StoredObject } from '#contract/client/pack-store'
import type { GroupId, NodeId } from '#raft'
import type { BackupHead } from '../backup-format.ts'
import type { GroupCollector } from '../group/group-collector.ts'
import { putPart } from '../stored-parts.ts'
import type { BackupRow, BackupState } from './backup-state.ts'
import { BaseUpload } from './base-upload.ts'
import { Chain } from './chain.ts'
import { type EntrySource, EntryUpload } from './entry-upload.ts'
import { differenceOf, type GroupRows, type LoadedManifest, loadManifest, type Manifest } from './manifest.ts'
import {
  type BackupObjects,
  baseOf,
  folderOf,
  type ManifestKind,
  type ManifestName,
  newStamp,
  numberOf,
  type StoredManifest,
} from './object-names.ts'
import { type CutDeps, type GroupSurvey, PointCuts } from './point-cuts.ts'
import { type PruneRules, pruneManifests, pruneObjects, pruneUnfinished } from './pruning.ts'
import { closeMarks, type Mark, withMarks } from './verify/marks.ts'
import { PointVerifier, type VerifierDeps } from './verify/point-verifier.ts'

export interface PointSource extends CutDeps {
  readonly state: BackupState
  readonly collector: Pick<GroupCollector, 'recordsOf'>
  readonly local: EntrySource
  readonly about: () => Omit<BackupHead, 'createdAt'>
  /** The clusters that this one was restored from. */
  readonly origins: () => readonly string[]
  /** The first epoch of intake objects that a log may refer to from now on. */
  readonly intakeFrom: () => Promise<number>
  readonly archived: VerifierDeps['archived']
}

export interface WriterOptions {
  readonly objects: BackupObjects
  readonly settings: () => Config['backup']
  /** False once this node has stopped, or is no longer the writer. */
  readonly isWanted: () => boolean
  /** False while another cluster writes under the same name. */
  readonly mayDelete: () => Promise<boolean>
  /** Called when groups wait for a base. */
  readonly onBasesRequired: () => void
  /** Resolves after a round of `verifier`, or after a while. */
  readonly verifyNow: () => Promise<unknown>
}

interface CutPoint {
  readonly beganMs: number
  readonly intakeFrom: number
  readonly lacking: readonly GroupId[]
  /** What had been discarded before the cut. */
  readonly discarded?: ReadonlySet<string>
}

export type WriterPorts = Pick<Ports, 'clock' | 'random' | 'logger' | 'probe'>

/** `required` bases hold up complete points, so they never wait for a `renewal`. */
export type BaseLane = 'required' | 'renewal'

/** How long a point waits for a log, which covers an election. It is then written without that log's newest entries. */
const PATIENCE_MS = 10_000
const RETRY_MS = 250
/** Each attempt to cut pauses clients. */
const CUT_BACKOFF = { initialMs: RETRY_MS, maxMs: 1_000 }
/** Entries are uploaded between points once a node has written this much, so that they need not stay on its disk. */
const BACKLOG_BYTES = 32 * 1024 * 1024
/** How long nodes keep entries for a writer that makes no progress, beyond the interval. */
const HOLD_MS = 15 * 60_000
const BASES_AT_ONCE = 32
/** A changed base is renewed after this part of `keep`. The rest is for writing it and for pruning, within twice `keep`. */
const RENEWAL_PART_OF_KEEP = 0.9
/** Points by which pruning and renewal can trail. */
const TRAILING_POINTS = 3
/** An unfinished base of another writer is deleted at this age, which no lag of a listing reaches. */
const UNFINISHED_AGE_MS = 3_600_000

export class PointWriter {
  readonly objects: BackupObjects
  readonly verifier: PointVerifier
  readonly #ports: WriterPorts
  readonly #source: PointSource
  readonly #options: WriterOptions
  readonly #chain: Chain
  readonly #cuts: PointCuts
  readonly #entries: EntryUpload
  readonly #bases: Readonly<Record<BaseLane, BaseUpload>>
  readonly #sinceMs: number
  /** The row's head, as this writer has read or written it. */
  #head: BackupRow['head']
  /** Undefined before the first manifest of a new chain. */
  #last: LoadedManifest | undefined
  #survey: Pick<GroupSurvey, 'logs' | 'silent'> = { logs: [], silent: [] }
  /** The objects that points from now on do not need, until a complete one has ended their marks. */
  readonly #discarded = new Set<string>()
  #marksComparedMs: number
  #isEnded = false

  /** The row must exist. Rejects while the metadata or the store is unavailable. */
  static async open(ports: WriterPorts, source: PointSource, options: WriterOptions): Promise<PointWriter> {
    const { state } = source
    await state.catchUp()
    const { head = { number: 0, nextObject: 0 }, isLost } = state.row ?? {}
    try {
      const last = head.manifest === undefined || isLost ? undefined : await loadManifest(options.objects.store, head.manifest)
      return new PointWriter(ports, source, options, head, last)
    } catch (error) {
      if (!isPlatformError(error) || !(error.code === ERROR_CODES.dataDamaged || isCold(error))) throw error
      await markLost(ports, state, head, error.message)
      return new PointWriter(ports, source, options, head, undefined)
    }
  }

  private constructor(
    ports: WriterPorts,
    source: PointSource,
    options: WriterOptions,
    head: BackupRow['head'],
    last: LoadedManifest | undefined,
  ) {
    const { objects } = options
    this.objects = objects
    this.#ports = ports
    this.#source = source
    this.#options = options
    this.#head = head
    this.#last = last
    this.#sinceMs = this.#marksComparedMs = this.#nowMs
    this.#chain = new Chain(head.nextObject, last)
    this.#cuts = new PointCuts(ports, source)
    const requireActive = (): void => this.#requireActive()
    this.#entries = new EntryUpload(ports, objects, this.#chain, requireActive)
    const copied = {
      records: (groups: readonly GroupId[]) => source.collector.recordsOf(groups, this.#deletable),
      marks: (groups: readonly GroupId[]) => source.replicas.marks(groups, this.#survey.silent),
      requireActive,
    }
    const createLane = (): BaseUpload => new BaseUpload(ports, objects, this.#chain, copied)
    this.#bases = { required: createLane(), renewal: createLane() }
    this.verifier = new PointVerifier(ports, {
      ...{ objects, requireActive },
      state: source.state,
      archived: source.archived,
      head: () => this.#last && this.#head.manifest && { ...this.#last, number: this.#head.number, object: this.#head.manifest },
      discard: (names) => this.#discard(names),
    })
  }

  get isActive(): boolean {
    this.#isEnded ||= !this.#options.isWanted()
    return !this.#isEnded
  }

  /** Also false if another node has written meanwhile. Not valid during a call of `writePoint` or `poll`. */
  get continuesHead(): boolean {
    this.#isEnded ||= this.#source.state.row?.head.number !== this.#head.number
    return this.isActive
  }

  /** How many groups wait for a base. */
  get missingBases(): number {
    return this.#chain.missingBases
  }

  /** Whether the next point would end a mark. */
  get hasDiscarded(): boolean {
    return this.#discarded.size > 0
  }

  /** The descriptions of the logs that the last point lacks. */
  get lacking(): readonly string[] {
    return this.#last?.manifest.lacking.map(([, description]) => description) ?? []
  }

  /** Writes a point with everything acknowledged before the call. Calls must not overlap with each other or with `poll`. */
  async writePoint(): Promise<StoredManifest> {
    const { clock } = this.#ports
    await this.#checkHeadStored()
    const deadlineMs = clock.monotonic() + PATIENCE_MS
    for (let failedCuts = 0; ; await sleep(clock, backoffMs(CUT_BACKOFF, Math.max(0, failedCuts - 1)))) {
      this.#requireActive()
      const discarded = new Set(this.#discarded)
      const isLate = clock.monotonic() >= deadlineMs
      const [beganMs, intakeFrom] = [this.#nowMs, await this.#source.intakeFrom()]
      const survey = await this.#takeSurvey()
      const isAwaited = (group: GroupId): boolean => !survey.positions.has(group) || this.#chain.awaitsBase(group)
      if (!isLate && [...survey.meta, ...survey.logs].some(isAwaited)) continue
      const cut = await this.#cuts.cut(survey).catch((error: unknown) => {
        if (isLate || !isPlatformError(error)) throw error
        failedCuts++
      })
      if (cut === undefined) continue
      await this.#upload(cut)
      const isLacking = (group: GroupId): boolean => !this.#chain.hasReached(group, cut.positions.get(group))
      const [meta, logs] = [cut.meta.filter(isLacking), cut.logs.filter(isLacking)]
      if (meta.length === 0 && (isLate || logs.length === 0))
        return await this.#commit(logs.length === 0 ? 'point' : 'partial', cut, { beganMs, intakeFrom, lacking: logs, discarded })
      if (isLate)
        throw new PlatformError(ERROR_CODES.notReady, `the metadata (raft group ${meta[0]}) has no leader, or is still being copied`)
    }
  }

  /** Between points: uploads a large backlog, and tells restarted nodes which entries to keep. */
  async poll(): Promise<void> {
    const reports = await this.#source.replicas.reports()
    for (const lane of Object.values(this.#bases)) lane.onReports(reports)
    const hasBacklog = [...reports.values()].some(({ backlogBytes }) => backlogBytes >= BACKLOG_BYTES)
    if (hasBacklog || this.#ports.probe.fault('backup.backlog')) return await this.#writeProgress()
    // Nodes may compact only what an accepted manifest has, because the next writer continues from there.
    const uploaded = Array.from(this.#last?.rows ?? [], ([group, { index }]) => [group, index] as const)
    const restarted = [...reports].filter(([, { isNew }]) => isNew)
    await Promise.all(restarted.map(([node]) => this.#source.replicas.advance(node, { uploaded, forMs: this.#holdMs })))
  }

  /** The groups that `writeBases` would copy. */
  dueBases(lane: BaseLane): readonly GroupId[] {
    const { clock } = this.#ports
    const ageMsMax = RENEWAL_PART_OF_KEEP * this.#source.state.keepMs - TRAILING_POINTS * this.#options.settings().interval
    const isOld = (changedMs: number): boolean => ageOf(clock, expiryTime(clock), changedMs) >= ageMsMax
    return lane === 'required' ? this.#chain.requiredBases() : this.#chain.renewableBases(isOld)
  }

  /** Copies the groups that are due. Calls for one lane must not overlap. */
  async writeBases(lane: BaseLane, failures: number): Promise<void> {
    const tried = new Set<GroupId>()
    let failure: unknown
    for (;;) {
      this.#requireActive()
      // After a failure the groups are copied singly, so that one which cannot be read holds up no other.
      const due = this.dueBases(lane).filter((group) => !tried.has(group))
      const groups = due.slice(0, failures === 0 ? BASES_AT_ONCE : 1)
      if (groups.length === 0) break
      for (const group of groups) tried.add(group)
      try {
        await this.#bases[lane].run(this.#chain.beginCopies(groups, this.#head.number + 1, this.#nowMs), failures)
        this.#ports.probe.reached(`backup.bases.${lane}`)
      } catch (error) {
        if (!isPlatformError(error) || error.detail['archive'] !== undefined) throw error
        failure ??= error
      }
    }
    if (failure !== undefined) throw failure
  }

  /** Deletes what has expired, and notes the logs whose base holds records that retention has removed. */
  async prune(): Promise<void> {
    const { clock, probe } = this.#ports
    const { state, replicas } = this.#source
    const nowMs = this.#nowMs
    this.#chain.compareMarks(await replicas.marks(this.#chain.unchangedLogs(), this.#survey.silent), this.#marksComparedMs)
    this.#marksComparedMs = nowMs
    await state.catchUp()
    const rules: PruneRules = {
      isExpired: (completedMs) => ageOf(clock, expiryTime(clock), completedMs) > state.keepMs,
      newest: state.row?.newest?.number,
      remove: async (names) => {
        if (!(await this.#options.mayDelete())) throw new PlatformError(ERROR_CODES.notReady, 'the archive has another writer')
        this.#requireActive()
        await this.objects.store.remove(names)
        probe.reached('backup.pruned')
      },
    }
    const pruned = await pruneManifests(this.objects, rules)
    if (pruned !== undefined) {
      const { first, intakeFrom, oldestMs, anchor } = pruned
      await state.update((row) => (first > row.kept.first ? { ...row, kept: { first, intakeFrom }, oldestMs } : row))
      await pruneObjects(this.objects, rules, anchor)
    }
    if (this.#last !== undefined) await pruneUnfinished(this.objects, rules, Math.min(this.#sinceMs, nowMs - UNFINISHED_AGE_MS), this.#last)
  }

  get #nowMs(): number {
    return Math.floor(this.#ports.clock.realtime())
  }

  get #holdMs(): number {
    return this.#options.settings().interval + HOLD_MS
  }

  get #deletable(): ReadonlySet<GroupId> {
    const { stripes } = this.#source.groups
    return new Set(this.#survey.logs.filter((log) => !stripes.includes(log)))
  }

  #requireActive(): void {
    if (!this.isActive) throw new PlatformError(ERROR_CODES.notReady, 'the writer of the backups has changed')
  }

  /** Notices an emptied store at the next point. */
  async #checkHeadStored(): Promise<void> {
    const object = this.#last && this.#head.manifest
    if (object !== undefined && (await flawByListing(this.objects.store, object, undefined)) !== undefined) await this.#options.verifyNow()
  }

  #discard(names: readonly string[]): void {
    const bases = new Set(names.flatMap((name) => baseOf(name)?.id ?? []))
    const entries = names.flatMap((name) => (folderOf(name) === 'entries' ? (numberOf(name) ?? []) : []))
    for (const name of names) this.#discarded.add(name)
    if (this.#chain.discard(bases, entries) > 0) this.#options.onBasesRequired()
  }

  async #takeSurvey(): Promise<GroupSurvey> {
    this.#chain.beginSurvey()
    const survey = await this.#cuts.survey(this.#chain.positions)
    this.#follow(survey)
    return survey
  }

  #follow(survey: GroupSurvey): void {
    this.#survey = survey
    this.#chain.follow(survey, this.#ports.clock.monotonic())
    this.#options.onBasesRequired()
  }

  async #upload(survey: GroupSurvey): Promise<void> {
    const { positions, hosts } = survey
    const { local, groups } = this.#source
    this.#follow(survey)
    const peers = [...groups.peers()].filter(([node]) => hosts.has(node)).map(([, source]) => source)
    const isFinal = await this.#entries.run(this.#chain.rangesTo(positions), [local, ...peers])
    const broken = this.#chain.advance(positions, isFinal)
    if (broken.length === 0) return
    this.#ports.probe.reached('backup.gap')
    this.#ports.logger.log('info', 'no replica has the entries since the last upload; copying anew', {
      groups: broken.length,
      first: broken[0],
    })
    this.#options.onBasesRequired()
  }

  async #writeProgress(): Promise<void> {
    const survey = await this.#takeSurvey()
    await this.#upload(survey)
    await this.#commit('progress', survey, { beganMs: this.#nowMs, intakeFrom: this.#last?.manifest.needsFrom.intake ?? 0, lacking: [] })
  }

  /** Stores the manifest after everything that it refers to, has the cluster accept it, and only then lets the nodes compact. */
  async #commit(kind: ManifestKind, { hosts }: GroupSurvey, point: CutPoint): Promise<StoredManifest> {
    const { state, groups, about, origins } = this.#source
    const { rows, nextObject } = this.#chain
    const before = this.#head
    const number = before.number + 1
    const { entries, bases, ...stream } = this.#chain.summary(number)
    const uploaded = this.#chain.uploaded(this.#ports.clock.monotonic() - HOLD_MS)
    const { table, ...difference } = await this.#differenceOf(number, rows)
    const manifest: Manifest = {
      head: { ...about(), createdAt: formatRfc3339(point.beganMs) },
      previous: before.manifest,
      origins: origins(),
      ...difference,
      table: table.object,
      ...stream,
      needsFrom: { entries, bases, intake: point.intakeFrom },
      lacking: point.lacking.length === 0 ? [] : [...(await groups.describeLogs(point.lacking))],
    }
    const name = { number, completedMs: this.#nowMs, stamp: newStamp(this.#ports.random), kind }
    const stored = await this.#put(this.objects.manifest(name), manifest)
    const head = { number, nextObject, manifest: stored }
    const replaced = (kind === 'point' && point.discarded) || new Set<string>()
    try {
      await state.update((row) => {
        this.#requireActive()
        return { ...withHead(row, before, head, name, point.beganMs), marks: row.marks && closeMarks(row.marks, replaced, number) }
      })
    } catch (error) {
      // The next writer reads which manifest was accepted.
      this.#isEnded = true
      throw error
    }
    for (const object of replaced) this.#discarded.delete(object)
    this.#head = head
    this.#last = { manifest, table: table.rows, rows }
    this.#ports.probe.reached(`backup.${kind}`)
    const advance = ([node, writtenBytes]: readonly [NodeId, number]) =>
      this.#source.replicas.advance(node, { uploaded, writtenBytes, forMs: this.#holdMs })
    await Promise.all(Array.from(hosts, advance))
    return { ...name, ...stored }
  }

  /** Writes a new table once the differences from the last one have cost as much. */
  async #differenceOf(number: number, rows: GroupRows) {
    const last = this.#last
    if (last !== undefined && !this.#discarded.has(last.manifest.table.name)) {
      const difference = differenceOf(last.table, rows)
      const differenceBytes = last.manifest.differenceBytes + JSON.stringify(difference).length
      if (differenceBytes < last.manifest.table.bytes)
        return { ...difference, differenceBytes, table: { object: last.manifest.table, rows: last.table } }
    }
    const object = await this.#put(this.objects.table(number, newStamp(this.#ports.random)), [...rows.values()])
    return { changed: [], removed: [], differenceBytes: 0, table: { object, rows } }
  }

  async #put(name: string, content: object): Promise<StoredObject> {
    this.#requireActive()
    const bytes = encodeCheckedJson(content)
    await putPart(this.objects.store, name, [bytes])
    return { name, bytes: bytes.length }
  }
}

/** Throws conflict if the cluster has accepted another manifest since `before`. */
function withHead(row: BackupRow, before: BackupRow['head'], head: BackupRow['head'], name: ManifestName, beganMs: number): BackupRow {
  if (row.head.number !== before.number) throw new PlatformError(ERROR_CODES.conflict, 'another node has written a recovery point')
  const { number, completedMs, kind } = name
  const ofPoint = kind !== 'progress' && { beganMs, oldestMs: row.oldestMs ?? completedMs }
  return { ...row, head, isLost: undefined, ...ofPoint, ...(kind === 'point' && { newest: { number, completedMs } }) }
}

/** A store that was configured since the last point never had its objects, so nothing is marked there. */
async function markLost({ logger }: WriterPorts, state: BackupState, head: BackupRow['head'], problem: string): Promise<void> {
  logger.log('warn', 'the last recovery point cannot be continued; copying everything again', { reason: problem })
  await state.update((row) => {
    if (row.head.number !== head.number) return row
    const mark: Mark = { first: row.newest?.number ?? 0, last: head.number, object: head.manifest?.name ?? '', flaw: 'missing', problem }
    return { ...row, isLost: true, beganMs: undefined, marks: row.newest && withMarks(row.marks ?? [], [mark]) }
  })
}
