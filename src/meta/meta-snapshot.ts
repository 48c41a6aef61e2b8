// SPDX-License-Identifier: Apache-2.0
// Describes the stored metadata to backups and archive snapshots, and adapts it when a new cluster is restored from one.

import { prefixEnd, readUint64, uint64Bytes } from '#base/binary/bytes'
import { pagesIn } from '#base/collection/kv-pages'
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import type { CataloguedLog } from '#contract/client/cluster/log-catalogue'
import type { StorageType } from '#contract/client/engine-client'
import { EPOCHS_SKIPPED } from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { decodeApplied } from './codec/applied-codec.ts'
import { decodeCount, encodeCount } from './codec/count-codec.ts'
import {
  catalogueLogOf,
  GROUP_PREFIX_BYTES,
  GroupKeys,
  groupOfKey,
  isClusterSpecificKey,
  isPairKey,
  keyOfPair,
  META_RANGE,
} from './codec/key.ts'
import { decodePair, encodePair } from './codec/kv-codec.ts'
import { decodeCatalogueLog, encodeCatalogueLog } from './codec/log-codec.ts'
import { encodeEntry, prefixOfTable } from './codec/table-codec.ts'
import { keyPrefixOf, localKeyOf, tenantOfKey } from './codec/tenant-codec.ts'

/** Key of the next unassigned Kafka producer id. */
const PRODUCER_IDS = Buffer.from('kafka-producer-ids')

/** Per data group. With 256 groups, that is half of the range in which the sequences of delayed messages wrap around. */
export const DELAYED_IDS_SKIPPED = 2 ** 22

const APPLIED_TABLE = new GroupKeys(0).applied[GROUP_PREFIX_BYTES]
const RECEIPT_TABLE = new GroupKeys(0).delayedReceipts().gte[GROUP_PREFIX_BYTES]
const CATALOGUE_TABLE = new GroupKeys(0).catalogueLogs().gte[GROUP_PREFIX_BYTES]

const tableOf = (key: Buffer): number | undefined => (key[0] === META_RANGE.gte[0] ? key[GROUP_PREFIX_BYTES] : undefined)

export const keysOfMetaGroup = (group: number): KvRange => new GroupKeys(group).all()

/** The keys of the QoS 2 packet ids of delayed messages. */
export const receiptsOfMetaGroup = (group: number): KvRange => new GroupKeys(group).delayedReceipts()

/** Undefined unless the pair holds the applied index of a meta group. */
export const metaIndexOf = ({ key, value }: KvPair): number | undefined =>
  tableOf(key) === APPLIED_TABLE ? decodeApplied(value).index : undefined

/** Undefined unless the pair is an entry of the log catalogue. */
export const cataloguedLogOf = ({ key, value }: KvPair): Pick<CataloguedLog, 'id' | 'storage' | 'topic'> | undefined =>
  tableOf(key) === CATALOGUE_TABLE ? { id: decodeCatalogueLog(value).id, ...catalogueLogOf(key) } : undefined

/** The tenant of an item of a key-value store; `default` for any other pair. */
export const tenantOfItem = ({ key }: KvPair): TenantId =>
  tableOf(key) !== undefined && isPairKey(key) ? tenantOfKey(keyOfPair(key)) : DEFAULT_TENANT

/**
 * Moves the data groups past every session epoch and uid that a newer copy of a log can contain. That log would otherwise discard QoS 2
 * messages as duplicates. The root group remembers the value, for a later recovery that has lost the data groups.
 */
export async function skipSessionEpochs(kv: Kv, root: number, dataGroups: readonly number[]): Promise<void> {
  const keys = [root, ...dataGroups].map((group) => new GroupKeys(group).sessionCounter)
  const value = encodeCount(Math.max(...(await kv.getMany(keys)).map(decodeCount)) + EPOCHS_SKIPPED)
  await kv.write(
    keys.map((key) => ({ key, value })),
    { sync: false },
  )
}

/**
 * Running producers may hold ids that the restored metadata has not assigned. Reassigning one would make the new producer's records look
 * like duplicates. Does nothing without a root group.
 */
export async function skipProducerIds(kv: Kv, root: number, count: number): Promise<void> {
  const keys = new GroupKeys(root)
  for (const tenant of await tenantsIn(kv, root)) {
    const key = keys.kvPair(Buffer.concat([keyPrefixOf(tenant), PRODUCER_IDS]))
    const item = decodePair((await kv.get(key)) ?? restoredPair(key, uint64Bytes(0)).value)
    await kv.write([{ key, value: encodePair({ ...item, value: uint64Bytes(readUint64(item.value, 0) + count) }) }], { sync: false })
  }
}

/** A delayed message's id is its sequence in the logs, and a newer copy of a log would discard a new message with a reassigned id. */
export async function skipDelayedIds(kv: Kv, root: number, initialDataGroups: readonly number[]): Promise<void> {
  for (const tenant of await tenantsIn(kv, root))
    for (const group of initialDataGroups) {
      const key = new GroupKeys(group).delayedCounter(tenant)
      await kv.write([{ key, value: encodeCount(decodeCount(await kv.get(key)) + DELAYED_IDS_SKIPPED) }], { sync: false })
    }
}

async function tenantsIn(kv: Kv, root: number): Promise<ReadonlySet<TenantId>> {
  const tenants = new Set<TenantId>()
  for await (const page of pagesIn(kv, new GroupKeys(root).all())) for (const pair of page) tenants.add(tenantOfItem(pair))
  return tenants
}

/** Rewrites a snapshot's pairs for a node that is the only member of a new cluster. */
export class RestoredMeta {
  /** The applied index of each group. */
  readonly applied = new Map<number, number>()
  /** The logs of the catalogue. */
  readonly logs = new Map<number, { readonly storage: StorageType; readonly topic: string }>()
  readonly #node: number

  constructor(node: number) {
    this.#node = node
  }

  /** Returns the pair to store, or undefined if it is not metadata or is specific to the old cluster. */
  take(pair: KvPair): KvPair | undefined {
    const { key, value } = pair
    if (key[0] !== META_RANGE.gte[0] || isClusterSpecificKey(key) || tableOf(key) === RECEIPT_TABLE) return undefined
    if (tableOf(key) === APPLIED_TABLE) this.applied.set(groupOfKey(key), decodeApplied(value).index)
    else if (tableOf(key) === CATALOGUE_TABLE) return this.#rewriteCatalogueEntry(pair)
    return pair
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

  constructor(group: number, name: Buffer, tenant = DEFAULT_TENANT) {
    this.#key = new GroupKeys(group).kvPair(Buffer.concat([keyPrefixOf(tenant), name]))
  }

  take({ key, value }: KvPair): void {
    if (key.equals(this.#key)) this.value = Buffer.from(decodePair(value).value)
  }

  pairWith(value: Buffer): KvPair {
    return restoredPair(this.#key, value)
  }
}

/** A cluster table to which a restore adds entries. */
export class RestoredTable {
  /** The names of the entries in the old cluster. */
  readonly names: string[] = []
  readonly #prefix: Buffer

  constructor(group: number, table: string, tenant = DEFAULT_TENANT) {
    this.#prefix = new GroupKeys(group).kvPair(Buffer.concat([keyPrefixOf(tenant), Buffer.from(prefixOfTable(table))]))
  }

  take({ key }: KvPair): void {
    const { length } = this.#prefix
    if (key.length > length && this.#prefix.compare(key, 0, length) === 0) this.names.push(key.toString('utf8', length))
  }

  /** The entry as the store has it. */
  async read(kv: Kv, name: string): Promise<unknown> {
    const value = await kv.get(Buffer.concat([this.#prefix, Buffer.from(name)]))
    return value && entryOf(value)
  }

  pairWith(name: string, entry: unknown): KvPair {
    return restoredPair(Buffer.concat([this.#prefix, Buffer.from(name)]), encodeEntry(entry))
  }
}

const entryOf = (value: Buffer): unknown => (JSON.parse(decodePair(value).value.toString()) as { readonly entry: unknown }).entry

/** The entries of a table in every tenant. */
export async function storedEntries(kv: Kv, root: number, table: string) {
  const prefix = prefixOfTable(table)
  const found: { readonly tenant: TenantId; readonly name: string; readonly entry: unknown }[] = []
  for await (const page of pagesIn(kv, new GroupKeys(root).all()))
    for (const pair of page) {
      const tenant = tenantOfItem(pair)
      const name = isPairKey(pair.key) ? keyOfPair(pair.key).toString('utf8', keyPrefixOf(tenant).length) : ''
      if (name.startsWith(prefix)) found.push({ tenant, name: name.slice(prefix.length), entry: entryOf(pair.value) })
    }
  return found
}

/** The values in the key-value store of `default` whose keys begin with `prefix`, from the stored state of the root group. */
export async function storedValues(
  read: (range: KvRange) => Promise<readonly KvPair[]>,
  root: number,
  prefix: string,
  tenant = DEFAULT_TENANT,
): Promise<ReadonlyMap<string, Buffer>> {
  const gte = Buffer.concat([keyPrefixOf(tenant), Buffer.from(prefix)])
  const pairs = await read(new GroupKeys(root).kvPairs({ gte, lt: prefixEnd(gte) }))
  return new Map(pairs.map(({ key, value }) => [localKeyOf(keyOfPair(key)).toString(), decodePair(value).value]))
}

const restoredPair = (key: Buffer, value: Buffer): KvPair => ({
  key,
  value: encodePair({ createRevision: 1, modRevision: 1, version: 1, value }),
})
