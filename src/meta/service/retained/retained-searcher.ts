// SPDX-License-Identifier: Apache-2.0
// Finds a replica's retained messages that match a filter. A scan that skips many rows pays for an index of the filter's shape, which
// later searches use instead (D-4480).
import type { Kv, KvOperation, KvPair } from '#base/port/kv'
import { matches } from '#base/topic-filter'
import type { TenantId } from '#contract/record/tenant'
import { type GroupKeys, indexedTableOf, tenantOfRow, topicOfKey } from '../../codec/key.ts'
import { decodeHead } from '../../codec/retained-codec.ts'
import { retainedNameOf } from '../../codec/tenant-codec.ts'
import type { Page, RetainedSearch } from '../group/group-access.ts'
import { RetainedIndex, shapeOf } from './retained-index.ts'
import { READ_BYTES } from './retained-lookups.ts'
import { scanRetained, scanSubtree } from './retained-scan.ts'

/** A scan that skips fewer rows is about as fast as an index. */
const SKIPPED_MIN = 64
/** Every retained write is matched against its tenant's indexes. */
const INDEXES_MAX = 64
/** About 300,000 topics. */
const BYTES_MAX = 16 << 20

interface Slot {
  readonly tenant: TenantId
  /** Undefined if it has exceeded the budget by itself. */
  index: RetainedIndex | undefined
  state: 'partial' | 'filling' | 'complete'
  /** The last topic that filling has reached. */
  filledTo: string | undefined
}

export class RetainedSearcher {
  readonly #keys: GroupKeys
  readonly #bytesMax: number
  /** The least recently used first. */
  readonly #slots = new Map<string, Slot>()

  constructor(keys: GroupKeys, bytesMax = BYTES_MAX) {
    this.#keys = keys
    this.#bytesMax = bytesMax
  }

  async search(kv: Kv, search: RetainedSearch): Promise<Page> {
    const { filter, after, count, nowMs } = search
    const tenant = retainedNameOf(search.tenant)
    const pairs: KvPair[] = []
    if (search.readsBodies) {
      const limit = { count, bytes: READ_BYTES }
      return { pairs, isLast: await scanSubtree(kv, this.#keys, tenant, filter, after, limit, (_topic, pair) => pairs.push(pair)) }
    }
    const collect = (pair: KvPair): boolean => {
      const { removed, dueMs } = decodeHead(pair.value)
      if (!removed && (dueMs === 0 || dueMs > nowMs)) pairs.push(pair)
      return pairs.length < count
    }
    const slot = this.#use(idOf(search))
    if (slot?.index !== undefined && slot.state === 'complete') await this.#visitIndexed(kv, slot.index, search, collect)
    else {
      const skipped = await scanRetained(kv, this.#keys, tenant, filter, after, count, (_topic, pair) => collect(pair))
      if (skipped > SKIPPED_MIN + pairs.length) await this.#fill(kv, search, 2 * skipped)
    }
    return { pairs, isLast: pairs.length < count }
  }

  onWrites(writes: readonly KvOperation[]): void {
    if (this.#slots.size === 0) return
    for (const { key, value } of writes) {
      if (indexedTableOf(key) !== 'retainedHead') continue
      const tenant = tenantOfRow(key)
      const topic = topicOfKey(key, Buffer.byteLength(retainedNameOf(tenant)))
      for (const { tenant: owner, index } of this.#slots.values()) {
        if (owner !== tenant || index === undefined || !matches(index.shape, topic)) continue
        if (value === undefined || decodeHead(value).removed) index.delete(topic)
        else index.add(topic)
      }
    }
    this.#evict()
  }

  /** Call when the state has been replaced. */
  clear(): void {
    this.#slots.clear()
  }

  /** An index can list a topic that was deleted while it was filled, so the store has the last word. */
  async #visitIndexed(kv: Kv, index: RetainedIndex, search: RetainedSearch, visit: (pair: KvPair) => boolean): Promise<void> {
    const tenant = retainedNameOf(search.tenant)
    for (let { after } = search; ; ) {
      const topics = index.matches(search.filter, after, search.count)
      if (topics.length === 0) return
      const keys = topics.map((topic) => this.#keys.retainedHead(tenant, topic))
      const values = await kv.getMany(keys)
      for (const [at, key] of keys.entries()) {
        const value = values[at]
        if (value !== undefined && !visit({ key, value })) return
      }
      after = topics.at(-1)
    }
  }

  /** Adds up to `rowsMax` rows to the index of the search's shape. */
  async #fill(kv: Kv, search: RetainedSearch, rowsMax: number): Promise<void> {
    const { tenant, filter } = search
    const id = idOf(search)
    const slot = this.#slots.get(id) ?? { tenant, index: new RetainedIndex(filter), state: 'partial', filledTo: undefined }
    const { index } = slot
    if (index === undefined || slot.state !== 'partial') return
    this.#slots.set(id, slot)
    slot.state = 'filling'
    let rows = 0
    let isCut = false
    try {
      await scanRetained(kv, this.#keys, retainedNameOf(tenant), index.shape, slot.filledTo, rowsMax, (topic, { value }) => {
        if (!decodeHead(value).removed) index.add(topic)
        slot.filledTo = topic
        isCut = ++rows >= rowsMax || index.bytes > this.#bytesMax
        return !isCut
      })
    } finally {
      slot.state = 'partial'
    }
    if (!isCut) slot.state = 'complete'
    this.#evict()
  }

  #use(id: string): Slot | undefined {
    const slot = this.#slots.get(id)
    if (slot !== undefined && this.#slots.delete(id)) this.#slots.set(id, slot)
    return slot
  }

  #evict(): void {
    let bytes = 0
    for (const slot of this.#slots.values()) {
      if (slot.index !== undefined && slot.index.bytes > this.#bytesMax) slot.index = undefined
      bytes += slot.index?.bytes ?? 0
    }
    for (const [id, { index }] of this.#slots) {
      if (bytes <= this.#bytesMax && this.#slots.size <= INDEXES_MAX) return
      this.#slots.delete(id)
      bytes -= index?.bytes ?? 0
    }
  }
}

function idOf({ tenant, filter }: RetainedSearch): string {
  const { shape, positions } = shapeOf(filter)
  return `${tenant} ${positions} ${shape}`
}
