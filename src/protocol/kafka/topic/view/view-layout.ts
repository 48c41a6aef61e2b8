// SPDX-License-Identifier: Apache-2.0
// The layout of a view: its topic id, and the log behind each partition. A partition's offsets are the positions of its log, so a layout
// only ever grows (D-2820).
//
//   source := storage '/' [set key] '/' index        a stripe, whose log may not exist yet
//           | log id                                 an independent log
import type { Hashing } from '#base/port/hashing'
import { arrayOf, isCount, isString, objectOf, optional } from '#base/text/json-shape'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'
import type { ResolvedTopic } from '#contract/topic/topic-policy'
import { type Stripes, stripesOf, type View } from '#messaging'

export type Source = string | LogId

export interface ViewLayout {
  readonly id: string
  /** That of the view. */
  readonly uid?: string | undefined
  /** For the nodes whose file lacks the view. Release 0.4.0 ignores it, and did not store it. */
  readonly filter?: string | undefined
  /** By partition. */
  readonly sources: readonly Source[]
}

/** Twice the most independent logs that can exist at once. A layout must fit into one value of the metadata. */
export const VIEW_PARTITIONS_MAX = 8192

const isLayout = objectOf({
  id: isString,
  uid: optional(isString),
  filter: optional(isString),
  sources: arrayOf((source) => isString(source) || isCount(source)),
})

export const readLayout = (value: unknown): ViewLayout | undefined => (isLayout(value) ? (value as ViewLayout) : undefined)

type Hasher = Pick<Hashing, 'hash'>

const digestOf = (hashing: Hasher, parts: readonly unknown[]): string =>
  hashing.hash('sha256', Buffer.from(JSON.stringify(parts))).toString('hex', 0, 16)

export const layoutKeyOf = (hashing: Hasher, { name, filter, uid }: View): string => digestOf(hashing, [name, filter, uid])

/** The part of a source that all stripes of a set share. */
export const setNameOf = ({ storage, set = '' }: Stripes): string => `${storage}/${set}/`

export const setsOf = ({ sources }: ViewLayout): ReadonlySet<string> =>
  new Set(sources.flatMap((source) => (typeof source === 'string' ? source.slice(0, source.lastIndexOf('/') + 1) : [])))

/** Whether a change of settings can move a topic between two of the partitions. */
export const isMixed = (layout: ViewLayout): boolean => setsOf(layout).size > 1 || layout.sources.some(isCount)

/** The first stripes of a view under `viewIdsFromSettings`, given the settings that cover the whole filter. */
export const releasedStripesOf = (settings: ResolvedTopic, isCluster: boolean): Stripes =>
  stripesOf({
    storage: settings.logStorage(true),
    model: 'shared',
    set: { ...settings.redundancy(isCluster ? undefined : STRIPE_REPLICAS), archive: settings.externalArchive },
  })

/** The layout with which a view begins. The id depends on the stripes, so that offsets never apply to the wrong logs. */
export function firstLayoutOf(hashing: Hasher, { name, filter, uid }: View, stripes: Stripes, stripeCount: number): ViewLayout {
  // Released ids have a bare replica count as a number.
  const set = Number(stripes.set ?? STRIPE_REPLICAS) || stripes.set
  const id = digestOf(hashing, [name, filter, stripes.storage, set, ...(uid === undefined ? [] : [uid])])
  return extended({ id, uid, sources: [] }, stripeCount, [setNameOf(stripes)], [])
}

/** Appends the missing stripes of the layout's sets and of `sets`, and the missing `logs`. Returns `layout` itself if there are none. */
export function extended(layout: ViewLayout, stripeCount: number, sets: readonly string[], logs: readonly LogId[]): ViewLayout {
  const stripes = [...new Set([...setsOf(layout), ...sets])].flatMap((set) =>
    Array.from({ length: stripeCount }, (_, index) => set + index),
  )
  const sources = [...new Set([...layout.sources, ...stripes, ...logs])].slice(0, VIEW_PARTITIONS_MAX)
  return sources.length > layout.sources.length ? { ...layout, sources } : layout
}

export const isViewable = ({ storage, partition, holdsPartitions }: LogDescription): boolean =>
  storage !== 'memory' && partition === undefined && !holdsPartitions

/** `logs` are all logs by id, because the initial stripes have no `index`. */
export function logsBySource(logs: readonly LogDescription[]): ReadonlyMap<Source, LogDescription> {
  const initialCounts = { memory: 0, rocksdb: 0, segment: 0 }
  return new Map(
    logs
      .filter(isViewable)
      .map((log) => [log.model === 'independent' ? log.id : setNameOf(log) + (log.index ?? initialCounts[log.storage]++), log]),
  )
}
