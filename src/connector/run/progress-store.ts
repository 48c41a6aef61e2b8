// SPDX-License-Identifier: Apache-2.0
// Stores each connector's offsets and owner. Every update is a compare-and-set, which fences a former owner.
//
//   key := 'connector/' NAME        value := JSON {"version": 1, "owner"?, "filters", "remoteFilters"?, "places": [[log, next]…], "totals",
//                                                  "link"?, "held"?, "catchUp"?, "table"?, "isSource"?, "hasCurrentDefaults"?}
//   'connector/' NAME '/' NODE      the same of a node, for a connector that runs at all of them
//   'connector/site:' USER          the same of a site that links to this hub
//
// Every save sets `hasCurrentDefaults`. Without it, the connector's table has yet to be migrated (`migration/`), and a node of 0.4.0
// runs the connector with other defaults.

import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { KvClient, KvItem, KvRevision, KvSpan } from '#contract/client/kv-client'
import { SpanCache } from '#contract/client/span-cache'
import { type BrokerIdentity, SESSION_UIDS_END } from '#contract/record/session'
import type { Cursor, Offsets } from '../link/cursor.ts'
import { afterRecovery, type LinkState } from '../link/link-state.ts'
import type { TableProgress } from './batch-journal.ts'
import { type InputCounts, sumInputs } from './input-counts.ts'

/** Since the connector was created. */
export interface Totals {
  /** Records delivered. */
  readonly written: number
  readonly deadLetters: number
  /** Removed by retention before they were read, or given up with their filter. */
  readonly lost: number
  /** Absent for bridges and links, and until inputs have been counted. */
  readonly inputs?: InputCounts
  /** Evaluations of `where` that failed. */
  readonly whereErrors?: number
}

/** The cursor of a filter that an edit has removed. */
export interface HeldCursor {
  readonly cursor: Cursor
  /** The messages that it had yet to forward then. */
  readonly backlog: number
}

/** Set while a reader that has gone back for a held filter is behind its earlier offsets. */
export interface CatchUp {
  readonly passed: readonly Cursor[]
  /** Gives the records that are read again new origins, because the floor of the old ones has passed them. */
  readonly generation?: number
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
  /** A link's routes have their own offsets. */
  readonly link?: LinkState | undefined
  readonly held?: readonly HeldCursor[] | undefined
  readonly catchUp?: CatchUp | undefined
  /** Set once the connector has written a table. */
  readonly table?: TableProgress | undefined
  /** `filters` are remote. A source's record may lack this until the source is next acquired. */
  readonly isSource?: boolean | undefined
}

export interface SavedProgress {
  readonly progress: Progress
  readonly revision: KvRevision
  /** The creation revision, which is unique even among deleted connectors of the same name. */
  readonly created: KvRevision
}

/** The part of a connector's or site's progress that every broker polls. */
export interface Presence extends Pick<Progress, 'owner'> {
  /** A link's last contact, in ms since 1970; 0 for never. */
  readonly contactMs: number
}

const VERSION = 1
export const PROGRESS_PREFIX = 'connector/'

/** Undefined for the key of a site, and of a connector that runs at all nodes. */
export const connectorOfProgress = (key: string): string | undefined => /^connector\/([^/:]+)$/.exec(key)?.[1]

export const NO_TOTALS: Totals = Object.freeze({ written: 0, deadLetters: 0, lost: 0 })

export const addTotals = (a: Totals, b: Totals): Totals => ({
  written: a.written + b.written,
  deadLetters: a.deadLetters + b.deadLetters,
  lost: a.lost + b.lost,
  ...((a.inputs ?? b.inputs) && { inputs: sumInputs([a.inputs, b.inputs]), whereErrors: (a.whereErrors ?? 0) + (b.whereErrors ?? 0) }),
})

/** Whether two records differ at most in offsets that have moved past other topics, or past filtered inputs that would be counted again. */
export const isUnchanged = (a: Progress, b: Progress): boolean =>
  a.totals.written === b.totals.written &&
  a.totals.deadLetters === b.totals.deadLetters &&
  a.totals.lost === b.totals.lost &&
  (a.isSource !== true || a.totals.inputs?.filtered === b.totals.inputs?.filtered) &&
  a.table?.batch === b.table?.batch &&
  a.link?.sequence === b.link?.sequence &&
  a.link?.peer?.sequence === b.link?.peer?.sequence

/** Where each filter resumes. */
export const cursorsOf = ({ filters, places, link, catchUp, isSource }: Progress): readonly Cursor[] =>
  isSource === true ? [] : (link?.routes ?? filters.map((filter) => ({ filter, places, passed: catchUp?.passed })))

export const heldCursorsOf = ({ held = [] }: Progress): readonly Cursor[] => held.map(({ cursor }) => cursor)

export const allCursorsOf = (progress: Progress): readonly Cursor[] => [...cursorsOf(progress), ...heldCursorsOf(progress)]

/** The routes that a link sends again, because its peer has lost data. */
export function rewoundFilters({ link: before }: Progress, { link: after }: Progress): readonly string[] {
  return (after?.routes ?? []).flatMap(({ id, filter, places }) => {
    const reached = new Map(before?.routes.find((route) => route.id === id)?.places)
    return places.some(([log, next]) => next < (reached.get(log) ?? 0)) ? filter : []
  })
}

/** A connector's publisher id, from the revision that created its progress. */
export const publisherOf = (created: KvRevision): number => SESSION_UIDS_END + created

export class ProgressStore {
  readonly #kv: KvClient
  readonly #presences: SpanCache<Presence>

  constructor(kv: KvClient) {
    this.#kv = kv
    this.#presences = new SpanCache(kv, PROGRESS_PREFIX, presenceIn)
  }

  /** From memory, and may lag behind `readStale`. */
  async presenceOf(name: string): Promise<Presence | undefined> {
    return (await this.#presences.get()).get(name)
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
    return items.map((item) => decode(item)?.progress.totals ?? NO_TOTALS).reduce(addTotals, NO_TOTALS)
  }

  async read(name: string): Promise<SavedProgress | undefined> {
    return decode((await this.#kv.get(keyOf(name))).item)
  }

  /**
   * Returns undefined when another node has written since `revision` (0 for a new record). Overwrites this incarnation's own write
   * whose response was lost.
   */
  async save(name: string, revision: KvRevision, progress: Progress, incarnation: BrokerIdentity): Promise<KvRevision | undefined> {
    const reply = await this.#kv.compareAndSet(keyOf(name), revision, encode({ ...progress, hasCurrentDefaults: true }))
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
export function rewindProgress({ key, value }: KvPair, clamp: (log: LogId, position: Position) => Position, isCaughtUp = false): Buffer {
  if (key.indexOf(keyOf('')) !== 0) return value
  const progress = JSON.parse(value.toString()) as Progress
  const { places, link, held, catchUp, table } = progress
  const clampAll = (offsets: Offsets): Offsets => offsets.map(([log, next]) => [log, clamp(log, next)])
  const clampCursor = (cursor: Cursor): Cursor => ({
    ...cursor,
    ...('start' in cursor && { start: clampAll(cursor.start as Offsets) }),
    places: clampAll(cursor.places),
    passed: cursor.passed?.map(clampCursor),
  })
  return encode({
    ...progress,
    places: clampAll(places),
    held: held?.map(({ cursor, backlog }) => ({ cursor: clampCursor(cursor), backlog })),
    catchUp: catchUp && { ...catchUp, passed: catchUp.passed.map(clampCursor) },
    table: table && { ...table, batch: table.batch && { ...table.batch, ends: clampAll(table.batch.ends) } },
    link: link && afterRecovery(link, clampAll, isCaughtUp),
  })
}

const keyOf = (name: string): Buffer => Buffer.from(PROGRESS_PREFIX + name)

/** The key range of a connector's per-node progress. */
const spanOf = (name: string): KvSpan => ({ gte: keyOf(`${name}/`), lt: keyOf(`${name}0`) })

const encode = (progress: Progress & { readonly hasCurrentDefaults?: true }): Buffer =>
  Buffer.from(JSON.stringify({ version: VERSION, ...progress }))

function presenceIn({ value }: KvItem): Presence {
  const { owner, link } = JSON.parse(value.toString()) as Progress
  return { owner, contactMs: link?.contactMs ?? 0 }
}

/** Accepts newer versions, which only add fields. */
function decode(item: KvItem | undefined): SavedProgress | undefined {
  if (item === undefined) return undefined
  const { owner, filters, remoteFilters, places, totals, link, held, catchUp, table, isSource } = JSON.parse(
    item.value.toString(),
  ) as Progress
  const progress = { owner, filters, remoteFilters, places, totals, link, held, catchUp, table, isSource }
  return { progress, revision: item.modRevision, created: item.createRevision }
}
