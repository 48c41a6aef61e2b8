// SPDX-License-Identifier: Apache-2.0
// Finds the packs and intake objects that backed-up logs refer to, and checks that the archives have them. Never writes to an archive.
import { pagesIn } from '#base/collection/kv-pages'
import { isPlatformError } from '#base/error'
import type { Kv, KvOperation, KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { describeFlaw, flawByListing, flawOf, type ObjectFlaw } from '#contract/client/object-flaw'
import { listOwners, mapObjects } from '#contract/client/pack-listing'
import type { Archive, Archives, StoredObject } from '#contract/client/pack-store'
import { archiveIdOf, type IntakeObject, intakeNameOf, pointersIn } from '#contract/record/external-record'
import { RecordBatch } from '#contract/record/record-batch'
import type { Entry } from '#raft'
import { intakeOwnerOf } from '../../external/intake-epochs.ts'
import { batchBytesOf } from '../../log/append/append-number.ts'
import { PART, parseJson, partOf, seriesOf } from '../../log/archived/archive-keys.ts'
import { ArchiveTable } from '../../log/archived/archive-table.ts'
import type { Pack } from '../../log/archived/pack.ts'
import type { ArchiveChange } from '../../log/archived/series.ts'
import { decodeControl, isBatch } from '../../log/state/control-record.ts'
import { type IntakeChange, IntakeTable } from '../../log/state/intake-table.ts'
import { isWithin, keysFromLog, kindOfKey, logOfKey } from '../../log/store/key-layout.ts'
import { StoredLog } from '../../log/store/stored-log.ts'
import { findRewrite } from '../erase/find-rewrite.ts'
import { readPackHead } from '../pack/pack-head.ts'
import { logPrefixOf, parsePackName } from '../pack-name.ts'
import { type PayloadRange, verifyPack, verifyRanges } from '../verify/verify-contents.ts'

/** The pointers of one appended batch, which all name the same object. */
interface PointerBatch {
  readonly object: IntakeObject
  readonly from: Position
  readonly to: Position
  /** Offset, length and CRC of each. A log can have millions. */
  readonly payloads: Uint32Array
}

interface LogReferences {
  readonly rows: KvPair[]
  readonly changes: (readonly [index: number, ArchiveChange])[]
  pointers: PointerBatch[]
  releasedTo: Position
}

/** `contents` reads every byte that a restored cluster could. */
export type CheckDepth = 'listing' | 'contents'

export interface ReferenceReport {
  /** How many objects were checked. */
  readonly objects: number
  /** One sentence for each object that cannot be read, and for each archive that fails. */
  readonly problems: readonly string[]
  /** One sentence for each archive that is not configured. */
  readonly unchecked: readonly string[]
}

const LOG_KEYS = keysFromLog(0)

/** Takes a log's state and its entries in any order. */
export class ReferencedObjects {
  readonly #logs = new Map<LogId, LogReferences>()

  /** Ignores the pairs of other tables. */
  takePair({ key, value }: KvPair): void {
    const kind = isWithin(key, LOG_KEYS) ? kindOfKey(key) : undefined
    // The copies do not keep a whole part of the backup in memory.
    if (kind === ArchiveTable.keyKind) this.#of(logOfKey(key)).rows.push({ key: Buffer.from(key), value: Buffer.from(value) })
    else if (kind === IntakeTable.keyKind) this.#release(logOfKey(key), parseJson<{ releasedTo?: Position }>(value).releasedTo ?? 0)
  }

  takeEntries(log: LogId, entries: readonly Entry[]): void {
    for (const { kind, index, data } of entries) {
      if (kind !== 'normal') continue
      if (isBatch(data)) {
        this.#takeBatch(log, RecordBatch.parseVerified(batchBytesOf(data)))
        continue
      }
      const control = decodeControl(data)
      if (ArchiveTable.commandKinds.includes(control.kind)) this.#of(log).changes.push([index, parseJson(control.items)])
      const change = IntakeTable.commandKinds.includes(control.kind) ? parseJson<IntakeChange>(control.items) : undefined
      if (change?.kind === 'release') this.#release(log, change.to)
    }
  }

  /** Takes a log of a data directory that no node has open. */
  async takeStored(kv: Kv, log: LogId, entriesAfter: (index: number) => AsyncIterable<readonly Entry[]>): Promise<void> {
    const intake = new IntakeTable(log)
    const stored = new StoredLog(log, kv, false)
    intake.load(await stored.rowsOf(intake))
    this.#release(log, intake.releasedTo)
    for await (const page of pagesIn(kv, new ArchiveTable(log).keys.all)) for (const pair of page) this.takePair(pair)
    const applied = intake.spans.length > 0 ? 0 : ((await stored.state())?.appliedIndex ?? 0)
    for await (const entries of entriesAfter(applied)) this.takeEntries(log, entries)
  }

  async check(archives: Archives, depth: CheckDepth): Promise<ReferenceReport> {
    const check = new ReferenceCheck(archives, depth)
    for (const [log, references] of this.#logs) {
      for (const [archive, pack] of packsOf(log, references)) await check.pack(archive, pack)
      for (const batch of references.pointers) if (batch.to > references.releasedTo) await check.pointers(log, batch)
    }
    return { objects: check.objects.size, problems: [...check.problems], unchecked: [...check.unchecked] }
  }

  #takeBatch(log: LogId, batch: RecordBatch): void {
    const pointers = batch.hasPointers ? pointersIn(batch) : []
    const [first] = pointers
    if (first === undefined) return
    const payloads = Uint32Array.from(pointers.flatMap(({ offset, length, crc }) => [offset, length, crc]))
    this.#of(log).pointers.push({ object: first.object, from: batch.basePosition, to: batch.basePosition + batch.recordCount, payloads })
  }

  #release(log: LogId, to: Position): void {
    const references = this.#of(log)
    references.releasedTo = Math.max(references.releasedTo, to)
    references.pointers = references.pointers.filter((batch) => batch.to > to)
  }

  #of(log: LogId): LogReferences {
    const references = this.#logs.get(log) ?? { rows: [], changes: [], pointers: [], releasedTo: 0 }
    this.#logs.set(log, references)
    return references
  }
}

/** Applies the entries to the stored table, as the restored node will. */
function* packsOf(log: LogId, { rows, changes }: LogReferences): Generator<readonly [archive: string, Pack], void> {
  const table = new ArchiveTable(log)
  const isPack = ({ key }: KvOperation): boolean => partOf(key) === PART.pack
  table.load(rows.filter((row) => !isPack(row)))
  const operations: KvOperation[] = [...rows]
  for (const [index, change] of changes.toSorted(([a], [b]) => a - b)) table.apply(index, change, operations)
  for (const { key, value } of new Map(operations.filter(isPack).map((one) => [one.key.toString('hex'), one])).values()) {
    const series = table.get(seriesOf(key))
    if (series !== undefined && value !== undefined) yield [series.archive, parseJson<Pack>(value)]
  }
}

class ReferenceCheck {
  readonly objects = new Set<string>()
  readonly problems = new Set<string>()
  readonly unchecked = new Set<string>()
  readonly #archives: Archives
  readonly #depth: CheckDepth
  /** By archive and folder. */
  readonly #listings = new Map<string, ReadonlyMap<string, StoredObject>>()
  readonly #owners = new Map<Archive, readonly string[]>()
  readonly #failing = new Set<Archive>()
  readonly #substitutes = new Map<string, ObjectFlaw | undefined>()

  constructor(archives: Archives, depth: CheckDepth) {
    this.#archives = archives
    this.#depth = depth
  }

  async pack(name: string, pack: Pack): Promise<void> {
    const archive = this.#archives.get(name)
    if (archive === undefined) return void this.unchecked.add(`no [[archive]] table is named '${name}', so its packs were not checked`)
    await this.#check(archive, pack.name, async () => {
      const flaw = await this.#flawOfPack(archive, pack)
      const rewrite = flaw === 'missing' ? await findRewrite(archive.store, pack) : undefined
      return rewrite === undefined ? flaw : await this.#flawOfPack(archive, rewrite)
    })
  }

  async pointers(log: LogId, batch: PointerBatch): Promise<void> {
    const archive = this.#archives.all().find(({ name }) => archiveIdOf(name) === batch.object.archive)
    if (archive === undefined) return void this.unchecked.add('an external topic has no [[archive]] table, so its objects were not checked')
    const name = intakeNameOf(batch.object)
    const ranges = Array.from({ length: batch.payloads.length / 3 }, (_, at): PayloadRange => {
      const [offset = 0, length = 0, crc = 0] = batch.payloads.subarray(3 * at, 3 * at + 3)
      return { offset, length, crc }
    })
    const bytes = ranges.reduce((end, { offset, length }) => Math.max(end, offset + length), 0)
    await this.#check(archive, name, async () => {
      const flaw = await this.#flawOf(archive, { name, bytes }, () => verifyRanges(archive.store, name, ranges))
      return flaw === undefined || (await this.#isPacked(log, batch)) ? undefined : flaw
    })
  }

  /** The old cluster may have packed the records after the backup, and a restored log then takes them from there (D-2022). */
  async #isPacked(log: LogId, { object, from, to }: PointerBatch): Promise<boolean> {
    let reached = from
    for (const archive of this.#archives.all()) {
      const owners = this.#owners.get(archive) ?? (await listOwners(archive.store))
      this.#owners.set(archive, owners)
      const owner = owners.find((name) => intakeOwnerOf(name) === object.owner)
      for (const listed of owner === undefined ? [] : (await this.#listing(archive, logPrefixOf({ ...object, owner, log }))).values()) {
        const range = parsePackName(listed.name)
        if (range === undefined || range.from > reached || range.to <= reached) continue
        if (!this.#substitutes.has(listed.name)) this.#substitutes.set(listed.name, await this.#flawOfUnlisted(archive, listed, range))
        if (this.#substitutes.get(listed.name) === undefined) reached = range.to
        if (reached >= to) return true
      }
    }
    return false
  }

  #flawOfUnlisted(archive: Archive, object: StoredObject, range: Pick<Pack, 'from' | 'to'>): Promise<ObjectFlaw | undefined> {
    const { store } = archive
    return this.#flawOf(archive, object, async () =>
      verifyPack(store, { ...range, ...object, ...(await readPackHead(store, object)).facts }),
    )
  }

  #flawOfPack(archive: Archive, pack: Pack): Promise<ObjectFlaw | undefined> {
    return this.#flawOf(archive, pack, () => verifyPack(archive.store, pack))
  }

  async #flawOf(archive: Archive, object: StoredObject, verify: () => Promise<void>): Promise<ObjectFlaw | undefined> {
    if (this.#depth === 'contents') return await flawOf(verify())
    const listing = await this.#listing(archive, object.name.slice(0, object.name.lastIndexOf('/') + 1))
    return await flawByListing(archive.store, object, listing.get(object.name))
  }

  async #listing({ name, store }: Archive, prefix: string): Promise<ReadonlyMap<string, StoredObject>> {
    const listing = this.#listings.get(`${name} ${prefix}`) ?? (await mapObjects(store, prefix))
    this.#listings.set(`${name} ${prefix}`, listing)
    return listing
  }

  async #check(archive: Archive, name: string, findFlaw: () => Promise<ObjectFlaw | undefined>): Promise<void> {
    this.objects.add(name)
    try {
      const flaw = this.#failing.has(archive) ? undefined : await findFlaw()
      if (flaw !== undefined) this.problems.add(`archive '${archive.name}': ${describeFlaw(name, flaw)}`)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#failing.add(archive)
      this.problems.add(error.message)
    }
  }
}
