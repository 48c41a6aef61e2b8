// SPDX-License-Identifier: Apache-2.0
// Exports the metadata for an archive snapshot, and adapts it when a new cluster is restored from one.
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import { pagesOf } from '#base/collection/kv-pages'
import type { Kv, KvIterator, KvPair } from '#base/port/kv'
import type { StorageType } from '#contract/client/engine-client'
import { decodeApplied } from './codec/applied-codec.ts'
import { catalogueLogOf, GroupKeys, groupOfKey, isClusterSpecificKey, META_RANGE } from './codec/key.ts'
import { decodePair, encodePair } from './codec/kv-codec.ts'
import { decodeCatalogueLog, encodeCatalogueLog } from './codec/log-codec.ts'

/** The first group of each kind. */
export interface FirstGroups {
  readonly metadata: number
  readonly offset: number
  readonly data: number
}

/** Key of the next unassigned Kafka producer id. */
const PRODUCER_IDS = Buffer.from('kafka-producer-ids')
/** More ids than the lost cluster can have assigned since its snapshot. */
const PRODUCER_IDS_SKIPPED = 2 ** 32

/**
 * Yields all metadata pairs. Groups commit independently, so each kind is captured after the kinds that refer to it: cursors refer to
 * sessions, and both refer to logs. `catchUp` resolves when the groups in [from, to) have applied everything committed.
 */
export async function* metaPairs(
  kv: Kv,
  first: FirstGroups & { readonly log: number },
  catchUp: (from: number, to: number) => Promise<void>,
): AsyncGenerator<readonly KvPair[], void> {
  const kinds = [
    [first.offset, first.data],
    [first.data, first.log],
    [first.metadata, first.offset],
  ] as const
  const views: KvIterator[] = []
  try {
    for (const [from, to] of kinds) {
      await catchUp(from, to)
      views.push(kv.iterate({ gte: new GroupKeys(from).all().gte, lt: new GroupKeys(to).all().gte }))
    }
    for (const view of views) yield* pagesOf(view)
  } finally {
    for (const view of views) await view.close()
  }
}

/** Rewrites a snapshot's pairs for a node that is the only member of a new cluster. */
export class RestoredMeta {
  /** The applied index of each group. */
  readonly applied = new Map<number, number>()
  /** The logs of the catalogue. */
  readonly logs = new Map<number, { readonly storage: StorageType; readonly topic: string }>()
  readonly #node: number
  readonly #keys: GroupKeys
  readonly #catalogue: Buffer
  readonly #producerIds: Buffer
  #hasProducerIds = false

  constructor(node: number, first: FirstGroups) {
    this.#node = node
    this.#keys = new GroupKeys(first.metadata)
    this.#catalogue = this.#keys.catalogueLogs().gte
    this.#producerIds = this.#keys.kvPair(PRODUCER_IDS)
  }

  /** Returns the pair to store, or undefined if it is not metadata or is specific to the old cluster. */
  take(pair: KvPair): KvPair | undefined {
    const { key, value } = pair
    if (key[0] !== META_RANGE.gte[0] || isClusterSpecificKey(key)) return undefined
    if (key.length === this.#keys.applied.length && key.at(-1) === this.#keys.applied.at(-1))
      this.applied.set(groupOfKey(key), decodeApplied(value).index)
    else if (key.equals(this.#producerIds)) return this.#skipProducerIds(value)
    else if (key.subarray(0, this.#catalogue.length).equals(this.#catalogue)) return this.#rewriteCatalogueEntry(pair)
    return pair
  }

  /** Additional pairs to store after the snapshot's own. */
  extraPairs(): readonly KvPair[] {
    if (this.#hasProducerIds || !this.applied.has(this.#keys.group)) return []
    return [this.#skipProducerIds(encodePair({ createRevision: 1, modRevision: 1, version: 1, value: uint64Bytes(0) }))]
  }

  /**
   * Running producers may hold ids assigned after the snapshot. Reassigning one would make the new producer's records look like
   * duplicates.
   */
  #skipProducerIds(stored: Buffer): KvPair {
    this.#hasProducerIds = true
    const pair = decodePair(stored)
    return { key: this.#producerIds, value: encodePair({ ...pair, value: uint64Bytes(readUint64(pair.value, 0) + PRODUCER_IDS_SKIPPED) }) }
  }

  /** A log that is absent from the snapshot is bootstrapped by the voters in its catalogue entry, so this node replaces the old ones. */
  #rewriteCatalogueEntry({ key, value }: KvPair): KvPair {
    const log = decodeCatalogueLog(value)
    this.logs.set(log.id, catalogueLogOf(key))
    const replication = log.replication && { ...log.replication, voters: [this.#node], learners: [] }
    return { key, value: encodeCatalogueLog({ ...log, ...(replication && { replication }) }) }
  }
}

/** An item of the cluster's key-value store that a restore reads or replaces. */
export class RestoredItem {
  /** The value in the old cluster. */
  value: Buffer | undefined
  readonly #key: Buffer

  constructor(group: number, name: Buffer) {
    this.#key = new GroupKeys(group).kvPair(name)
  }

  take({ key, value }: KvPair): void {
    if (key.equals(this.#key)) this.value = Buffer.from(decodePair(value).value)
  }

  pairWith(value: Buffer): KvPair {
    return { key: this.#key, value: encodePair({ createRevision: 1, modRevision: 1, version: 1, value }) }
  }
}
