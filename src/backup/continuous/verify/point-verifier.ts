// SPDX-License-Identifier: Apache-2.0
// Finds the recovery points that cannot be restored, marks them, and has the writer replace what the newest one lacks (D-4160).
import { ageOf } from '#base/clock-correction'
import { isSame } from '#base/config/same-value'
import { ignoreFailure } from '#base/error'
import { expiryTime } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { ArchivedFindings, ArchivedObject } from '#contract/client/kept-points'
import { describeFlaw, flawByListing, flawOf, type ObjectFlaw } from '#contract/client/object-flaw'
import type { StoredObject } from '#contract/client/pack-store'
import { PAUSE_MS_PER_LISTED } from '#contract/client/weekly-reads'
import type { BackupRow, BackupState } from '../backup-state.ts'
import { firstEntriesOf, type GroupRows, type LoadedManifest, type Manifest, readManifest, readTable, withTable } from '../manifest.ts'
import { type BackupObjects, folderOf, numberOf, parseManifestName } from '../object-names.ts'
import { BackupListing, type Damage, type StoredUnit } from './backup-listing.ts'
import { ContentChecks, type ContentRound } from './content-checks.ts'
import { isOpen, type Mark, markOf, withMarks } from './marks.ts'

/** The manifest that the cluster has accepted last. */
export interface Head extends LoadedManifest {
  readonly number: number
  readonly object: StoredObject
}

export interface VerifierDeps {
  readonly objects: BackupObjects
  readonly state: Pick<BackupState, 'row' | 'update' | 'keepMs'>
  /** Undefined before the first manifest of a new chain. */
  readonly head: () => Head | undefined
  /** Makes later points independent of these objects. The next complete one ends their marks. */
  readonly discard: (objects: readonly string[]) => void
  /** Asks the engines about the packs and intake objects. */
  readonly archived: (suspects: readonly ArchivedObject[], isUrgent: boolean) => Promise<readonly ArchivedFindings[]>
  /** Throws once this node has stopped writing. */
  readonly requireActive: () => void
}

const isOwn = ({ log }: Mark): boolean => log === undefined

export class PointVerifier {
  /** How many listed points are marked, as of the last round. */
  damagedPoints = 0
  /** Why an engine cannot check its archived objects. */
  archiveFailure: string | undefined
  /** How long the last round asks to wait for the next. */
  pauseMs = 0
  readonly #ports: Pick<Ports, 'clock' | 'logger' | 'probe'>
  readonly #deps: VerifierDeps
  readonly #flaws = new Map<string, ObjectFlaw>()
  readonly #contents: ContentChecks
  /** The flawed objects of the head that the writer has discarded. */
  readonly #discarded = new Set<string>()
  /** The manifests that every round checks, by name. */
  #samples = new Map<string, LoadedManifest>()
  #table: { readonly name: string; readonly rows: GroupRows } | undefined
  /** Unmarked points may be damaged. */
  #isSearchDue = false

  constructor(ports: Pick<Ports, 'clock' | 'logger' | 'probe'>, deps: VerifierDeps) {
    this.#ports = ports
    this.#deps = deps
    for (const { object, flaw } of this.#marks) if (flaw !== undefined) this.#flaws.set(object, flaw)
    this.#contents = new ContentChecks(ports.clock, deps.objects.store, this.#flaws, deps.state.row?.verified)
  }

  /** One round. With `isUrgent` it reads the newest objects instead of those that are due. Must not overlap with pruning. */
  async run(isUrgent: boolean): Promise<void> {
    const { objects } = this.#deps
    const [head, { row }] = [this.#deps.head(), this.#deps.state]
    const archived = this.#deps.archived(this.#suspects, isUrgent)
    archived.catch(ignoreFailure)
    await this.#recheckFlaws()
    const listing = new BackupListing(objects, this.#flaws)
    const round: ContentRound = {
      isUrgent,
      isNeeded: head === undefined ? () => false : needsOf(objects, head),
      isStoreUp: async () => head !== undefined && (await flawByListing(objects.store, head.object, undefined)) === undefined,
      onManifest: (object, manifest) => this.#checkOlder(listing, object, manifest),
    }
    await this.#contents.select(listing.units(), round)
    this.pauseMs = PAUSE_MS_PER_LISTED * listing.objectCount
    await this.#checkHead(listing, head)
    await this.#checkRange(listing, row)
    await this.#checkContents(listing, head, round)
    await this.#markArchived(listing, await archived)
    await this.#checkSamples(listing, head)
    await this.#markOlder(listing, head)
    this.damagedPoints = listing.manifests.filter(({ kind, number }) => kind !== 'progress' && markOf(this.#marks, number)).length
  }

  get #marks(): readonly Mark[] {
    return this.#deps.state.row?.marks ?? []
  }

  get #suspects(): readonly ArchivedObject[] {
    return this.#marks.flatMap((mark) => (mark.log !== undefined && isOpen(mark) ? { log: mark.log, object: mark.object } : []))
  }

  async #updateMarks(change: (marks: readonly Mark[]) => readonly Mark[]): Promise<void> {
    await this.#deps.state.update((row) => {
      this.#deps.requireActive()
      const marks = change(row.marks ?? []).filter(({ last = row.kept.first }) => last >= row.kept.first)
      return JSON.stringify(marks) === JSON.stringify(row.marks ?? []) ? row : { ...row, marks }
    })
  }

  /** An operator may have put an object back. Only a complete read clears a corrupt one. */
  async #recheckFlaws(): Promise<void> {
    const { store } = this.#deps.objects
    const marked = new Set(this.#marks.map(({ object }) => object))
    for (const [name, flaw] of this.#flaws) {
      if (flaw === 'corrupt' || flaw === 'unreadable') continue
      if (!marked.has(name) || (await flawByListing(store, { name, bytes: 1 }, undefined)) === undefined) this.#flaws.delete(name)
    }
  }

  /** The mark is stored first, and is open, because the writer may be storing another manifest that needs the objects. */
  async #checkHead(listing: BackupListing, head: Head | undefined): Promise<void> {
    const { objects, discard } = this.#deps
    const damage: Damage[] = []
    if (head !== undefined) {
      const { name } = head.object
      const listed = listing.manifests.findLast((manifest) => manifest.name === name)
      const flaw = this.#flaws.get(name) ?? (await flawByListing(objects.store, head.object, listed))
      if (flaw !== undefined) this.#flaws.set(name, flaw)
      for await (const one of listing.damageOf(head)) damage.push(one)
      if (flaw !== undefined) damage.push({ object: name, flaw })
    }
    const found = damage.find(({ object }) => !this.#discarded.has(object))
    if (head !== undefined && found !== undefined) {
      // No later point needs a manifest.
      const mark = markFor(found, head.number, found.object === head.object.name ? head.number : undefined)
      this.#ports.logger.log('warn', 'the newest recovery point cannot be restored; copying what it lacks again', { reason: mark.problem })
      this.#ports.probe.reached(`backup.damaged.${found.flaw}`)
      await this.#updateMarks((marks) => withMarks(marks, [mark]))
      this.#isSearchDue = true
    }
    this.#discarded.clear()
    for (const { object } of damage) this.#discarded.add(object)
    // An earlier writer may have left a mark open.
    const names = [...this.#discarded, ...this.#marks.filter((mark) => isOwn(mark) && isOpen(mark)).map(({ object }) => object)]
    if (names.length > 0) discard(names)
  }

  /** Corrects the time of the oldest point. Pruning always leaves an expired point, so others were deleted from outside. */
  async #checkRange({ manifests }: BackupListing, before: BackupRow | undefined): Promise<void> {
    const { clock, logger } = this.#ports
    const { state, requireActive } = this.#deps
    if (before === undefined) return
    const isExpired = (completedMs: number): boolean => ageOf(clock, expiryTime(clock), completedMs) > state.keepMs
    const oldestMs = manifests.find(({ kind }) => kind !== 'progress')?.completedMs
    const fromMs = before.missing?.fromMs ?? before.oldestMs
    const beforeMs = oldestMs ?? before.missing?.beforeMs ?? Math.floor(clock.realtime())
    const missing = fromMs !== undefined && fromMs < beforeMs && !isExpired(beforeMs) ? { fromMs, beforeMs } : undefined
    if (oldestMs === before.oldestMs && isSame(missing, before.missing)) return
    if (missing !== undefined && before.missing === undefined) logger.log('warn', 'recovery points are missing from the archive', missing)
    await state.update((row) => {
      requireActive()
      // The listing may predate a first point.
      return row.oldestMs === before.oldestMs ? { ...row, oldestMs, missing } : row
    })
  }

  async #checkContents(listing: BackupListing, head: Head | undefined, round: ContentRound): Promise<void> {
    const { state } = this.#deps
    const known = new Set(this.#flaws.keys())
    let hasRead = false
    try {
      hasRead = await this.#contents.run(round)
    } finally {
      if ([...this.#flaws.keys()].some((name) => !known.has(name))) {
        this.#isSearchDue = true
        await this.#checkHead(listing, head)
      }
    }
    if (hasRead || state.row?.verified === undefined) await state.update((row) => ({ ...row, verified: this.#contents.state }))
  }

  async #markArchived({ manifests }: BackupListing, findings: readonly ArchivedFindings[]): Promise<void> {
    const damaged = findings.flatMap((engine) => engine.damaged)
    const cleared = findings.flatMap((engine) => engine.cleared).filter(({ object }) => !damaged.some((one) => one.object === object))
    const next = (this.#deps.state.row?.head.number ?? 0) + 1
    const added = damaged.map(({ sinceMs, ...mark }) => ({
      ...mark,
      first: manifests.find(({ completedMs }) => completedMs >= sinceMs)?.number ?? next,
    }))
    const isIntact = ({ object }: Mark): boolean => cleared.some((one) => one.isIntact && one.object === object)
    this.archiveFailure = findings.find(({ failure }) => failure !== undefined)?.failure
    await this.#updateMarks((marks) =>
      withMarks(
        marks.filter((mark) => !isIntact(mark)),
        added,
      ),
    )
    const dropped = this.#suspects.filter(({ object }) => cleared.some((one) => one.object === object))
    if (dropped.length > 0) this.#deps.discard(dropped.map(({ object }) => object))
  }

  /** The oldest point needs the most objects that the head does not, and the newest is not the head during a long upload. */
  async #checkSamples(listing: BackupListing, head: Head | undefined): Promise<void> {
    const points = listing.manifests.filter(({ kind, number }) => kind !== 'progress' && number < (head?.number ?? 0))
    const newest = points.findLast(({ number }) => number === this.#deps.state.row?.newest?.number)
    const samples = new Map<string, LoadedManifest>()
    for (const point of [points.find(({ number }) => markOf(this.#marks, number) === undefined), newest]) {
      if (point === undefined || markOf(this.#marks, point.number) !== undefined) continue
      const loaded = this.#samples.get(point.name) ?? (await this.#load(point))
      if ('rows' in loaded) samples.set(point.name, loaded)
      this.#isSearchDue ||= (await this.#damageOf(listing, loaded)) !== undefined
    }
    this.#samples = samples
  }

  async #checkOlder(listing: BackupListing, object: StoredObject, manifest: Manifest): Promise<void> {
    const { kind = 'progress', number = 0 } = parseManifestName(object.name) ?? {}
    if (kind === 'progress' || markOf(this.#marks, number) !== undefined) return
    this.#isSearchDue ||= (await this.#damageOf(listing, await this.#load(object, manifest))) !== undefined
  }

  /** Reads every unmarked manifest, but only after a finding, or when the object of a mark is back. */
  async #markOlder(listing: BackupListing, head: Head | undefined): Promise<void> {
    const healed = new Set(this.#marks.flatMap((mark) => (isOwn(mark) && !this.#flaws.has(mark.object) ? mark.object : [])))
    if (!this.#isSearchDue && healed.size === 0) return
    const withoutHealed = (marks: readonly Mark[]): readonly Mark[] => marks.filter(({ object }) => !healed.has(object))
    const kept = withoutHealed(this.#marks).filter(isOwn)
    const lastNumber = head?.number ?? this.#deps.state.row?.head.number ?? 0
    const found: Mark[] = []
    let isInRange = false
    for (const point of listing.manifests) {
      if (point.kind === 'progress' || point.number > lastNumber) continue
      this.#deps.requireActive()
      const damage = markOf(kept, point.number) ? undefined : await this.#damageOf(listing, await this.#load(point))
      const before = isInRange && damage !== undefined ? found.pop() : undefined
      if (damage !== undefined) found.push(before ? { ...before, last: point.number } : markFor(damage, point.number, point.number))
      isInRange = damage !== undefined
    }
    await this.#updateMarks((marks) => withMarks(withoutHealed(marks), found))
    this.#isSearchDue = false
  }

  /** A manifest that is gone is no point, whatever a stale listing shows. */
  async #damageOf(listing: BackupListing, loaded: LoadedManifest | Damage): Promise<Damage | undefined> {
    if ('rows' in loaded) return (await listing.damageOf(loaded).next()).value ?? undefined
    return loaded.flaw === 'missing' && folderOf(loaded.object) === 'points' ? undefined : loaded
  }

  async #load(object: StoredObject, known?: Manifest): Promise<LoadedManifest | Damage> {
    const { store } = this.#deps.objects
    const manifest = known ?? (await this.#read(object, () => readManifest(store, object)))
    if ('flaw' in manifest) return manifest
    const { name } = manifest.table
    const rows = this.#table?.name === name ? this.#table.rows : await this.#read(manifest.table, () => readTable(store, manifest.table))
    if ('flaw' in rows) return rows
    this.#table = { name, rows }
    return withTable(manifest, rows)
  }

  async #read<Value extends object>({ name }: StoredObject, read: () => Promise<Value>): Promise<Value | Damage> {
    const known = this.#flaws.get(name)
    if (known !== undefined) return { object: name, flaw: known }
    const reading = read()
    const flaw = await flawOf(reading)
    if (flaw === undefined) return await reading
    this.#flaws.set(name, flaw)
    return { object: name, flaw }
  }
}

const markFor = ({ object, flaw }: Damage, first: number, last: number | undefined): Mark => ({
  ...{ first, last, object, flaw },
  problem: describeFlaw(object, flaw),
})

function needsOf(objects: BackupObjects, { manifest, rows }: LoadedManifest): (unit: StoredUnit) => boolean {
  const from = firstEntriesOf(rows.values())
  const names = new Set([manifest.table.name, ...Array.from(rows.values(), ({ base }) => base && objects.baseFolder(base.id))])
  return ({ folder, name }) => (folder === 'entries' ? (numberOf(name) ?? 0) >= from : names.has(name))
}
