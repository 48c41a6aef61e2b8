// SPDX-License-Identifier: Apache-2.0
// The metadata as pairs for a snapshot in an archive, and what a new cluster makes of them.
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import { pagesOf } from '#base/collection/kv-pages'
import type { Kv, KvIterator, KvPair } from '#base/port/kv'
import type { StorageType } from '#contract/client/engine-client'
import { decodeApplied } from './codec/applied-codec.ts'
import { catalogueLogOf, GroupKeys, groupOfKey, isOfOneCluster, META_RANGE } from './codec/key.ts'
import { decodePair, encodePair } from './codec/kv-codec.ts'
import { decodeCatalogueLog, encodeCatalogueLog } from './codec/log-codec.ts'

/** The first group of each kind. */
export interface FirstGroups {
  readonly metadata: number
  readonly offset: number
  readonly data: number
}

/** Pair with the first id of a Kafka producer that nobody has been given. */
const PRODUCER_IDS = Buffer.from('kafka-producer-ids')
/** More than the lost cluster can have given since its snapshot. */
const PRODUCER_IDS_SKIPPED = 2 ** 32

/**
 * All pairs of the metadata. The groups commit independently, so each kind is looked at after the kinds that refer to it: cursors name sessions, and both name logs of the
 * catalogue. `catchUp` resolves when the store has all that was committed to the groups in [from, to).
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

/** Goes through the pairs of a snapshot, for a node that is the only member of a new cluster. */
export class RestoredMeta {
  /** The index that the state of each group has come to. */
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

  /** The pair as the new cluster has it; undefined for one that it does not have, or that is not of the metadata. */
  take(pair: KvPair): KvPair | undefined {
    const { key, value } = pair
    if (key[0] !== META_RANGE.gte[0] || isOfOneCluster(key)) return undefined
    if (key.length === this.#keys.applied.length && key.at(-1) === this.#keys.applied.at(-1))
      this.applied.set(groupOfKey(key), decodeApplied(value).index)
    else if (key.equals(this.#producerIds)) return this.#skipProducerIds(value)
    else if (key.subarray(0, this.#catalogue.length).equals(this.#catalogue)) return this.#catalogued(pair)
    return pair
  }

  /** What the new cluster has besides. */
  rest(): readonly KvPair[] {
    if (this.#hasProducerIds || !this.applied.has(this.#keys.group)) return []
    return [this.#skipProducerIds(encodePair({ createRevision: 1, modRevision: 1, version: 1, value: uint64Bytes(0) }))]
  }

  /** Producers that still run have ids which the snapshot does not know. A second producer with such an id would have its messages taken for repetitions. */
  #skipProducerIds(stored: Buffer): KvPair {
    this.#hasProducerIds = true
    const pair = decodePair(stored)
    return { key: this.#producerIds, value: encodePair({ ...pair, value: uint64Bytes(readUint64(pair.value, 0) + PRODUCER_IDS_SKIPPED) }) }
  }

  /** A log of which the snapshot has nothing is begun by the founders that the catalogue names, and the old ones are gone. */
  #catalogued({ key, value }: KvPair): KvPair {
    const log = decodeCatalogueLog(value)
    this.logs.set(log.id, catalogueLogOf(key))
    const replication = log.replication && { ...log.replication, voters: [this.#node], learners: [] }
    return { key, value: encodeCatalogueLog({ ...log, ...(replication && { replication }) }) }
  }
}

/** An item of the cluster's key-value store that a restore reads or replaces. */
export class RestoredItem {
  /** In the old cluster. */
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
