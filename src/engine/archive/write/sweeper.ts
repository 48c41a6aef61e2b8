// SPDX-License-Identifier: Apache-2.0
// Deletes objects that no log lists: expired packs, packs of a deposed leader, and packs of removed logs. Safety does not depend on
// clocks: once a series has advanced past an object without listing it, the group can never accept it. The delay only protects readers
// of an expired pack. Every engine sweeps the logs that it hosts; only the catalogue can tell that a log was removed.
//
// With continuous backup, an orphan also waits until the recovery points that may list it are deleted.
//
// Most orphans are known when they arise. A daily listing of all packs verifies that none was missed, as after a crash.

import { must } from '#base/assert'
import { ignoreFailure } from '#base/error'
import type { LogId } from '#contract/client/engine-client'
import type { RecoveryPoints } from '#contract/client/kept-points'
import type { Archive } from '#contract/client/pack-store'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { PackList } from '../../log/archived/pack-list.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { custodianOf, type LostLog, type LostLogs } from '../lost/lost-logs.ts'
import { logPrefixOf, type PackName, packPrefixesOf, parsePackName, revisionOf } from '../pack-name.ts'
import type { SoleWriter } from '../sole-writer.ts'
import { DeferredOrphans } from './deferred-orphans.ts'
import { SweepState } from './sweep-state.ts'

const DELETED_AT_ONCE = 256
/** Listing interval as a multiple of `delete_after`: daily by default. */
const LISTING_FACTOR = 96
/** A step of the listing ends with the page that reaches this many objects. */
const STEP_OBJECTS = 1000
/** The pause after a step: 200 objects a second, or 83 minutes for a million. */
const PAUSE_MS_PER_OBJECT = 5
/** Followed by a log's id and its tenant, if any, the candidate that stands for all packs of that log. */
const WHOLE_LOG = 'log '

/** 'open' means that the series may still accept the object. */
type Verdict = 'listed' | 'open' | 'orphan'

/** What has become of the logs, at one point in time. */
interface LogFates {
  readonly isGone: (log: LogId) => boolean
  readonly lost: ReadonlyMap<LogId, LostLog>
  /** The successors whose local replica is known to have applied its adoption. */
  readonly caughtUp: Set<LogId>
}

export interface SweeperDeps {
  readonly lost: LostLogs
  readonly writer: SoleWriter
  readonly points: RecoveryPoints
  /** Asks the catalogue which logs were removed. */
  readonly removedLogs: () => Promise<(log: LogId) => boolean>
  /** Resolves when this node has all that was committed to the log. */
  readonly catchUp: (log: LogId) => Promise<void>
}

export class Sweeper {
  readonly #context: ArchiveContext
  readonly #deps: SweeperDeps
  /** By archive. */
  readonly #states = new Map<string, Promise<SweepState>>()
  readonly #deferred = new Map<string, DeferredOrphans>()
  /** The archives whose listing is to begin again. */
  readonly #outdated = new Set<string>()
  /** Objects deleted since the start. */
  deleted = 0

  constructor(context: ArchiveContext, deps: SweeperDeps) {
    this.#context = context
    this.#deps = deps
  }

  /** The objects are deleted `delete_after` after they were last added, if they are orphans then. */
  async addCandidates(archive: string, names: readonly string[]): Promise<void> {
    await (await this.#stateOf(archive)).add(names)
  }

  /** Lists the packs of a removed log after `delete_after`. */
  async addLog(log: LogId, tenant: TenantId): Promise<void> {
    const candidate = tenant === DEFAULT_TENANT ? WHOLE_LOG + log : `${WHOLE_LOG}${log} ${tenant}`
    for (const { name } of this.#context.archives.all()) await this.addCandidates(name, [candidate])
  }

  /** Brings the next listing of all packs forward. */
  listSoon(): void {
    for (const { name } of this.#context.archives.all()) this.#outdated.add(name)
  }

  /** Runs due deletions and listings. Calls for one archive must not overlap. */
  async run(archive: Archive): Promise<void> {
    const { clock, owner } = this.#context
    const { name, deleteAfterMs } = archive
    if (this.#deps.writer.conflictIn(name) !== undefined) return
    const state = await this.#stateOf(name)
    await this.#deleteDue(archive, state)
    await this.#deleteDeferred(name)
    const intervalMs = LISTING_FACTOR * deleteAfterMs
    if (this.#outdated.delete(name) || state.dueMs === undefined) return await state.schedule(undefined, deleteAfterMs)
    // The clock may have been set back while the node was down, or `delete_after` lowered.
    state.dueMs = Math.min(state.dueMs, clock.monotonic() + intervalMs)
    if (clock.monotonic() < state.dueMs) return
    // Holds if the step fails.
    state.dueMs = clock.monotonic() + deleteAfterMs
    const rest = await this.#list(name, packPrefixesOf(await owner()), state.after, STEP_OBJECTS)
    if (rest === undefined) await state.schedule(undefined, intervalMs)
    else await state.schedule(rest.after, PAUSE_MS_PER_OBJECT * rest.count)
  }

  #stateOf(archive: string): Promise<SweepState> {
    const state = this.#states.get(archive) ?? this.#load(archive)
    this.#states.set(archive, state)
    return state
  }

  async #load(archive: string): Promise<SweepState> {
    const state = new SweepState(this.#context.kv, this.#context.clock, archive)
    // Without the saved state, a new listing finds the same orphans.
    await state.load().catch(ignoreFailure)
    return state
  }

  /** Makes candidates of the objects that no log lists. Unless it reaches the end, resolves with its last object and their number. */
  async #list(
    archive: string,
    prefixes: readonly string[],
    from: string | undefined,
    countMin: number,
  ): Promise<{ readonly after: string | undefined; readonly count: number } | undefined> {
    const { access, isStopping } = this.#context
    const state = await this.#stateOf(archive)
    const fates = await this.#readFates()
    let [after, count] = [from, 0]
    const resumedAt = prefixes.findIndex((prefix) => from?.startsWith(prefix))
    let at = Math.max(0, resumedAt)
    while (count < countMin && !isStopping()) {
      const prefix = prefixes[at]
      if (prefix === undefined) return undefined
      const objects = await access.use(archive, 'deleting', ({ store }) =>
        store.list(prefix, after?.startsWith(prefix) ? after : undefined),
      )
      if (objects.length === 0) at++
      const unlisted: string[] = []
      for (const { name } of objects) {
        if ((await this.#classify(name, fates)) === 'listed') continue
        if (await this.#isAhead(name)) await this.#deps.writer.reportAhead(archive, name)
        unlisted.push(name)
      }
      // A step that keeps failing lists the same objects again, which must not delay their deletion.
      await state.add(unlisted.filter((name) => !state.candidates.has(name)))
      after = objects.at(-1)?.name ?? after
      count += objects.length
    }
    return { after, count }
  }

  /** A pack holds only committed records, so one that ends after its log is another writer's. */
  async #isAhead(name: string): Promise<boolean> {
    const { log, to } = must(parsePackName(name), 'only a pack can be unlisted')
    const stripe = this.#context.logs.get(log)
    const isAhead = (): boolean => stripe?.leading === true && !stripe.machine.isAbandoned && to > stripe.machine.end
    if (!isAhead()) return false
    await this.#deps.catchUp(log)
    return isAhead()
  }

  async #deleteDue({ name: archive, deleteAfterMs }: Archive, state: SweepState): Promise<void> {
    const { clock, owner, isStopping } = this.#context
    while (!isStopping()) {
      const due = new Map<string, number>()
      for (const [name, sinceMs] of state.candidates) {
        if (due.size === DELETED_AT_ONCE || clock.monotonic() - sinceMs < deleteAfterMs) break
        due.set(name, sinceMs)
      }
      if (due.size === 0) return
      for (const name of [...due.keys()].filter((one) => one.startsWith(WHOLE_LOG))) {
        const [log = 0, tenant = DEFAULT_TENANT] = name.slice(WHOLE_LOG.length).split(' ').map(Number)
        const prefix = logPrefixOf({ owner: await owner(), tenant, log })
        if ((await this.#list(archive, [prefix], undefined, Number.POSITIVE_INFINITY)) !== undefined) return
      }
      const fates = await this.#readFates()
      const verdicts: Record<Verdict, string[]> = { listed: [], open: [], orphan: [] }
      for (const name of due.keys()) verdicts[await this.#classify(name, fates)].push(name)
      const isStillDue = (name: string): boolean => state.candidates.get(name) === due.get(name)
      const orphans = verdicts.orphan.filter(isStillDue)
      // The points are read after the verdicts, so no later point lists these objects.
      const kept = orphans.length > 0 ? await this.#deps.points.confirmKept() : undefined
      if (kept === undefined) await this.#remove(archive, orphans)
      else await this.#deferredIn(archive).add(kept.last, orphans)
      state.postpone(verdicts.open)
      await state.remove([...verdicts.listed, ...orphans].filter(isStillDue))
    }
  }

  /** The objects are classified again, because the successor of a lost log may have adopted one. */
  async #deleteDeferred(archive: string): Promise<void> {
    const deleteOrphans = async (names: readonly string[]): Promise<void> => {
      const fates = await this.#readFates()
      const orphans: string[] = []
      for (const name of new Set(names)) if ((await this.#classify(name, fates)) === 'orphan') orphans.push(name)
      await this.#remove(archive, orphans)
    }
    const firstPoint = (): number => this.#deps.points.kept?.first ?? Number.MAX_SAFE_INTEGER
    while (!this.#context.isStopping() && (await this.#deferredIn(archive).takeDue(firstPoint(), DELETED_AT_ONCE, deleteOrphans)));
  }

  async #remove(archive: string, orphans: readonly string[]): Promise<void> {
    if (orphans.length === 0) return
    await this.#deps.writer.remove(archive, orphans)
    this.#context.probe.reached('engine.archive.swept')
    this.deleted += orphans.length
  }

  #deferredIn(archive: string): DeferredOrphans {
    const deferred = this.#deferred.get(archive) ?? new DeferredOrphans(this.#context.kv, archive)
    this.#deferred.set(archive, deferred)
    return deferred
  }

  /** The catalogue is read first, because a log is noted as lost before it is removed. */
  async #readFates(): Promise<LogFates> {
    return { isGone: await this.#deps.removedLogs(), lost: await this.#deps.lost.all(), caughtUp: new Set() }
  }

  /** Foreign objects and those of logs on other nodes count as listed, so this node never deletes them. */
  async #classify(name: string, { isGone, lost, caughtUp }: LogFates): Promise<Verdict> {
    const parsed = parsePackName(name)
    if (parsed === undefined || parsed.owner !== (await this.#context.owner())) return 'listed'
    const log = custodianOf(lost, parsed.log)
    if (log === undefined) return 'listed'
    if (isGone(log)) return 'orphan'
    const machine = this.#context.logs.get(log)?.machine
    if (machine?.stored === undefined) return 'listed'
    if (log !== parsed.log && !caughtUp.has(log)) {
      await this.#deps.catchUp(log)
      caughtUp.add(log)
    }
    const verdict = await machine.replacement.read(() => this.#classifyBy(machine, name, parsed))
    return machine.isAbandoned ? 'open' : verdict
  }

  /** Safe even on a lagging replica, because a series never moves backwards. */
  async #classifyBy(machine: StripeMachine, name: string, parsed: PackName): Promise<Verdict> {
    const { series: id, from, to } = parsed
    const progress = machine.archive.get(id)?.progress
    const isPassed = progress === undefined ? id < machine.archive.nextSeries : !progress.isOpen || progress.end > from
    if (!isPassed) return 'open'
    // A rewrite is accepted only at the revision in its name.
    if (progress !== undefined && progress.revision <= revisionOf(parsed)) return 'open'
    return (await new PackList(this.#context.kv, machine).has(id, { name, to })) ? 'listed' : 'orphan'
  }
}
