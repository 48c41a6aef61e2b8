// SPDX-License-Identifier: Apache-2.0
// Stores each connector's offsets and owner. Every update is a compare-and-set, which fences a former owner.
//
//   key := 'connector/' NAME        value := JSON {"version": 1, "owner"?, "filters", "remoteFilters"?, "places": [[log, next]…], "totals"}
//   'connector/' NAME '/' NODE      the same of a node, for a connector that runs at all of them
import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { KvClient, KvItem, KvRevision, KvSpan } from '#contract/client/kv-client'
import type { BrokerIdentity } from '#contract/record/session'

/** Since the connector was created. */
export interface Totals {
  /** Records delivered. */
  readonly written: number
  readonly deadLetters: number
  /** Removed by retention before they were read. */
  readonly lost: number
}

export interface Progress {
  /** The incarnation of the owning node, if any. */
  readonly owner: BrokerIdentity | undefined
  /** The filters that the offsets apply to. */
  readonly filters: readonly string[]
  /** A bridge's subscriptions at the remote broker. */
  readonly remoteFilters?: readonly string[] | undefined
  /** The resume offset in each log. */
  readonly places: readonly (readonly [LogId, Position])[]
  readonly totals: Totals
}

export interface SavedProgress {
  readonly progress: Progress
  readonly revision: KvRevision
  /** The creation revision, which is unique even among deleted connectors of the same name. */
  readonly created: KvRevision
}

const VERSION = 1

export const NO_TOTALS: Totals = Object.freeze({ written: 0, deadLetters: 0, lost: 0 })

/** A connector's publisher id, from the revision that created its progress. Sessions have lower ids. */
export const publisherOf = (created: KvRevision): number => 2 ** 52 + created

export class ProgressStore {
  readonly #kv: KvClient

  constructor(kv: KvClient) {
    this.#kv = kv
  }

  /** Reads the local replica, which may be stale. */
  async readStale(name: string): Promise<SavedProgress | undefined> {
    return decode((await this.#kv.get(keyOf(name), { consistency: 'stale' })).item)
  }

  /** Possibly stale totals, summed over nodes for a connector that runs on all of them. */
  async totals(name: string): Promise<Totals> {
    const one = await this.readStale(name)
    if (one !== undefined) return one.progress.totals
    const { items } = await this.#kv.range(spanOf(name), { consistency: 'stale' })
    const all = items.map((item) => decode(item)?.progress.totals ?? NO_TOTALS)
    const sum = (of: (totals: Totals) => number): number => all.reduce((count, totals) => count + of(totals), 0)
    return { written: sum(({ written }) => written), deadLetters: sum(({ deadLetters }) => deadLetters), lost: sum(({ lost }) => lost) }
  }

  async read(name: string): Promise<SavedProgress | undefined> {
    return decode((await this.#kv.get(keyOf(name))).item)
  }

  /**
   * Returns undefined when another node has written since `revision` (0 for a new record). Overwrites this incarnation's own write
   * whose response was lost.
   */
  async save(name: string, revision: KvRevision, progress: Progress, incarnation: BrokerIdentity): Promise<KvRevision | undefined> {
    const reply = await this.#kv.compareAndSet(keyOf(name), revision, encode(progress))
    if (reply.kind === 'done') return reply.revision
    const found = decode(reply.item)
    if (found === undefined || found.revision === revision || !isSameIncarnation(found.progress.owner, incarnation)) return undefined
    return await this.save(name, found.revision, progress, incarnation)
  }

  async remove(name: string): Promise<void> {
    await this.#kv.delete(keyOf(name))
    await this.#kv.deleteSpan(spanOf(name))
  }
}

export const isSameIncarnation = (owner: BrokerIdentity | undefined, { node, bootEpoch }: BrokerIdentity): boolean =>
  owner?.node === node && owner.bootEpoch === bootEpoch

/** For a rebuilt cluster: the value of an item of the key-value store, with its positions clamped if it is the progress of a connector. */
export function rewindProgress({ key, value }: KvPair, clamp: (log: LogId, position: Position) => Position): Buffer {
  if (key.indexOf(keyOf('')) !== 0) return value
  const progress = JSON.parse(value.toString()) as Progress
  return encode({ ...progress, places: progress.places.map(([log, next]) => [log, clamp(log, next)]) })
}

const keyOf = (name: string): Buffer => Buffer.from(`connector/${name}`)

/** The key range of a connector's per-node progress. */
const spanOf = (name: string): KvSpan => ({ gte: keyOf(`${name}/`), lt: keyOf(`${name}0`) })

const encode = (progress: Progress): Buffer => Buffer.from(JSON.stringify({ version: VERSION, ...progress }))

/** Accepts newer versions, which only add fields. */
function decode(item: KvItem | undefined): SavedProgress | undefined {
  if (item === undefined) return undefined
  const { owner, filters, remoteFilters, places, totals } = JSON.parse(item.value.toString()) as Progress
  return { progress: { owner, filters, remoteFilters, places, totals }, revision: item.modRevision, created: item.createRevision }
}
