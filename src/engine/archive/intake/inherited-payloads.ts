// SPDX-License-Identifier: Apache-2.0
// Finds the payloads of a restored log's pointers after the old cluster has deleted their intake objects. That cluster packed the
// records first, under the same log and positions, so its packs have them. Nothing here writes to an archive (D-2022).
import { crc32c } from '#base/binary/crc32c'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId, Position } from '#contract/client/engine-client'
import { listAllObjects, listOwners } from '#contract/client/pack-listing'
import type { PackStore, StoredObject } from '#contract/client/pack-store'
import { type IntakeObject, type Pointer, pointerAt, withPayloads } from '#contract/record/external-record'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { intakeOwnerOf } from '../../external/intake-epochs.ts'
import type { Pack } from '../../log/archived/pack.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import type { Range } from '../../log/search/last-match.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { readPackHead } from '../pack/pack-head.ts'
import { logPrefixOf, parsePackName } from '../pack-name.ts'

const PAGE = { filters: new FilterSet('all'), bytesMax: 1024 * 1024, recordsMax: Number.POSITIVE_INFINITY } as const

interface OldPack extends StoredObject, Range {
  readonly archive: string
  opened?: Pack
}

export type InheritedContext = Pick<ArchiveContext, 'archives' | 'packs'> & { readonly access: Pick<ArchiveContext['access'], 'use'> }

/** Caches the listings, so an instance serves one attempt to pack. */
export class InheritedPayloads {
  readonly #context: InheritedContext
  readonly #log: LogId
  /** By the owner in the pointers. */
  readonly #listings = new Map<string, readonly OldPack[]>()

  constructor(context: InheritedContext, log: LogId) {
    this.#context = context
    this.#log = log
  }

  /** The batch with its payloads; undefined if its writer's packs lack one. Rejects with notReady while an archive fails. */
  async resolve(batch: RecordBatch): Promise<RecordBatch | undefined> {
    const pointers = pointersByPosition(batch)
    const [first] = pointers.values()
    if (first === undefined) return batch
    const positions = [...pointers.keys()]
    const range = { from: positions[0] ?? 0, to: (positions.at(-1) ?? 0) + 1 }
    const found = new Map<Position, Buffer>()
    for (const pack of await this.#packsOf(first.object)) {
      if (pack.from >= range.to || pack.to <= range.from || found.size === pointers.size) continue
      const batches = await this.#context.access.use(pack.archive, 'reading', ({ store }) => this.#read(store, pack, range)).catch(ifGone)
      for (const other of batches) collectPayloads(other, pointers, found)
    }
    const payloads = positions.flatMap((position) => found.get(position) ?? [])
    return payloads.length === positions.length ? withPayloads(batch, payloads) : undefined
  }

  /** The topic may have changed its archive since the backup, so all are searched. */
  async #packsOf({ owner, tenant }: IntakeObject): Promise<readonly OldPack[]> {
    const { access, archives } = this.#context
    const known = this.#listings.get(owner)
    if (known !== undefined) return known
    const packs: OldPack[] = []
    for (const { name: archive } of archives.all())
      await access.use(archive, 'reading', async ({ store }) => {
        const prefix = (await listOwners(store)).find((name) => intakeOwnerOf(name) === owner)
        if (prefix === undefined) return
        for await (const object of listAllObjects(store, logPrefixOf({ owner: prefix, tenant, log: this.#log }))) {
          const parsed = parsePackName(object.name)
          if (parsed !== undefined) packs.push({ ...object, archive, from: parsed.from, to: parsed.to })
        }
      })
    this.#listings.set(owner, packs)
    return packs
  }

  async #read(store: PackStore, old: OldPack, range: Range): Promise<readonly RecordBatch[]> {
    old.opened ??= { name: old.name, from: old.from, to: old.to, ...(await readPackHead(store, old)).facts }
    const to = Math.min(range.to, old.to)
    const batches: RecordBatch[] = []
    for (let from = Math.max(range.from, old.from); from < to; ) {
      const page = await this.#context.packs.read({ store, pack: old.opened }, { ...PAGE, from, to })
      batches.push(...page.batches)
      from = page.next
    }
    return batches
  }
}

/** The old cluster may delete a pack that it never accepted. Another pack has its records. */
function ifGone(error: unknown): readonly RecordBatch[] {
  if (isPlatformError(error, ERROR_CODES.notFound) || isPlatformError(error, ERROR_CODES.dataDamaged)) return []
  throw error
}

function pointersByPosition(batch: RecordBatch): ReadonlyMap<Position, Pointer> {
  const pointers = new Map<Position, Pointer>()
  const record = new RecordCursor()
  for (record.reset(batch); record.next(); ) {
    const pointer = pointerAt(batch, record)
    if (pointer !== undefined) pointers.set(record.position, pointer)
  }
  return pointers
}

/** The CRC is checked because a backup that was taken without a quorum may have other records at a position. */
function collectPayloads(batch: RecordBatch, pointers: ReadonlyMap<Position, Pointer>, found: Map<Position, Buffer>): void {
  const record = new RecordCursor()
  for (record.reset(batch); record.next(); ) {
    const pointer = pointers.get(record.position)
    const payload = batch.bytes.subarray(record.payloadStart, record.end)
    if (pointer?.length === payload.length && pointer.crc === crc32c(payload)) found.set(record.position, payload)
  }
}
