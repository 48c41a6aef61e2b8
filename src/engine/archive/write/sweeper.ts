// SPDX-License-Identifier: Apache-2.0
// Deletes objects that no log lists: expired packs, packs of a deposed leader, and packs of removed logs. Safety does not depend on
// clocks: once a series has advanced past an object without listing it, the group can never accept it. The delay only protects readers
// of an expired pack. Every engine sweeps the logs that it hosts; only the catalogue can tell that a log was removed.
import { must } from '#base/assert'
import type { LogId } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import { PackList } from '../../log/archived/pack-list.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { custodianOf, type LostLog, type LostLogs } from '../lost/lost-logs.ts'
import { type PackName, packPrefixOf, parsePackName, revisionOf } from '../pack-name.ts'
import type { SoleWriter } from '../sole-writer.ts'

/** Deletion candidates per archive. The next listing finds any overflow. */
const CANDIDATES_MAX = 100_000
const DELETED_AT_ONCE = 256
/** Listing interval as a multiple of `delete_after`: daily by default. */
const LISTING_FACTOR = 96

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
  /** Asks the catalogue which logs were removed. */
  readonly removedLogs: () => Promise<(log: LogId) => boolean>
  /** Resolves when this node has all that was committed to the log. */
  readonly catchUp: (log: LogId) => Promise<void>
}

export class Sweeper {
  readonly #context: ArchiveContext
  readonly #deps: SweeperDeps
  /** Deletion candidates by archive, oldest first, with the monotonic time at which they were added. */
  readonly #candidates = new Map<string, Map<string, number>>()
  /** By archive, monotonic. */
  readonly #listingDueMs = new Map<string, number>()
  /** Objects deleted since the start. */
  deleted = 0

  constructor(context: ArchiveContext, deps: SweeperDeps) {
    this.#context = context
    this.#deps = deps
  }

  /** The object is deleted after `delete_after`, if it is an orphan then. */
  addCandidate(archive: string, name: string): void {
    const candidates = this.#candidates.get(archive) ?? new Map<string, number>()
    this.#candidates.set(archive, candidates)
    if (candidates.size < CANDIDATES_MAX && !candidates.has(name)) candidates.set(name, this.#context.clock.monotonic())
  }

  /** Brings the next listing forward, to find the packs of a removed log. */
  listSoon(): void {
    this.#listingDueMs.clear()
  }

  /** Runs due deletions and listings. Calls for one archive must not overlap. */
  async run(archive: Archive): Promise<void> {
    const { clock } = this.#context
    if (this.#deps.writer.conflictIn(archive.name) !== undefined) return
    await this.#deleteDue(archive)
    const dueMs = this.#listingDueMs.get(archive.name) ?? clock.monotonic() + archive.deleteAfterMs
    this.#listingDueMs.set(archive.name, dueMs)
    if (clock.monotonic() < dueMs) return
    this.#listingDueMs.set(archive.name, clock.monotonic() + archive.deleteAfterMs)
    await this.#list(archive)
    if (this.#listingDueMs.has(archive.name))
      this.#listingDueMs.set(archive.name, clock.monotonic() + LISTING_FACTOR * archive.deleteAfterMs)
  }

  async #list({ name: archive }: Archive): Promise<void> {
    const { access, owner, isStopping } = this.#context
    const prefix = packPrefixOf(await owner())
    const fates = await this.#readFates()
    for (let after: string | undefined; !isStopping(); ) {
      const objects = await access.use(archive, 'deleting', ({ store }) => store.list(prefix, after))
      if (objects.length === 0) return
      for (const { name } of objects) {
        const verdict = await this.#classify(name, fates)
        if (verdict === 'listed') continue
        if (await this.#isAhead(name)) await this.#deps.writer.reportAhead(archive, name)
        this.addCandidate(archive, name)
      }
      after = objects.at(-1)?.name
    }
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

  async #deleteDue({ name: archive, deleteAfterMs }: Archive): Promise<void> {
    const { clock, probe, isStopping } = this.#context
    const candidates = this.#candidates.get(archive)
    while (candidates !== undefined && !isStopping()) {
      const due: string[] = []
      for (const [name, sinceMs] of candidates) {
        if (due.length === DELETED_AT_ONCE || clock.monotonic() - sinceMs < deleteAfterMs) break
        due.push(name)
      }
      if (due.length === 0) return
      const fates = await this.#readFates()
      const verdicts: Verdict[] = []
      for (const name of due) verdicts.push(await this.#classify(name, fates))
      const orphans = due.filter((_, at) => verdicts[at] === 'orphan')
      if (orphans.length > 0) {
        await this.#deps.writer.remove(archive, orphans)
        probe.reached('engine.archive.swept')
      }
      this.deleted += orphans.length
      for (const name of due) candidates.delete(name)
      for (const [at, name] of due.entries()) if (verdicts[at] === 'open') this.addCandidate(archive, name)
    }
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
