// SPDX-License-Identifier: Apache-2.0
// The group and stripe counts on which all nodes must agree, since they decide where sessions and messages are stored. A node that
// leaves them unset adopts the counts of its data or of the cluster it joins.
import { hasLogs } from '../node-kind.ts'
import { finalizeConfig, type LoadedConfig } from './load.ts'
import { type Config, keysOf, SCHEMA } from './schema.ts'

export const GROUP_COUNT_KEYS = Object.freeze({
  offsetGroups: 'meta.offset_groups',
  dataGroups: 'meta.data_groups',
  stripes: 'engine.stripes',
})

/** By path. */
export type ClusterGroupCounts = ReadonlyMap<string, number>

const PATHS: readonly string[] = keysOf(SCHEMA)
  .map(({ path }) => path)
  .filter((path) => Object.values<string>(GROUP_COUNT_KEYS).includes(path))

/** The counts that apply to the node's roles. */
export function groupCountsOf({ roles, meta, engine }: Config): ClusterGroupCounts {
  const numbers = new Map<string, number>([
    [GROUP_COUNT_KEYS.offsetGroups, meta.offsetGroups],
    [GROUP_COUNT_KEYS.dataGroups, meta.dataGroups],
  ])
  return hasLogs(roles) ? numbers.set(GROUP_COUNT_KEYS.stripes, engine.stripes) : numbers
}

/**
 * The counts of a new data directory that differ from the defaults. One stripe keeps the order across topics, and a standalone node has
 * no other node to spread stripes over. A file with a Kafka view keeps the default, which is the view's partition count (D-2830).
 */
export const initialGroupCounts = ({ metaAddrs, kafka }: Config): ClusterGroupCounts =>
  new Map(metaAddrs.length === 0 && kafka.topic.length === 0 ? [[GROUP_COUNT_KEYS.stripes, 1]] : [])

/** The first key whose values differ. */
export function findCountMismatch(
  own: ClusterGroupCounts,
  others: ClusterGroupCounts,
): { path: string; own: number; others: number } | undefined {
  for (const [path, value] of own) {
    const other = others.get(path)
    if (other !== undefined && other !== value) return { path, own: value, others: other }
  }
  return undefined
}

/** Applies `numbers` to the keys left at their defaults. `name` describes their source. */
export function withGroupCounts(loaded: LoadedConfig, numbers: ReadonlyMap<string, unknown>, name: string): LoadedConfig {
  const settings = new Map(loaded.settings)
  for (const path of PATHS) {
    const value = numbers.get(path)
    if (value === undefined || settings.get(path)?.source.kind !== 'default' || settings.get(path)?.value === value) continue
    settings.set(path, { value, source: { kind: 'stored', name } })
  }
  const outcome = finalizeConfig(settings)
  return outcome.kind === 'loaded' ? outcome : loaded
}

/** Whether `path` is an unset count, whose value therefore comes from stored data. */
export const isInheritedCount = (path: string, source: string | undefined): boolean => source === 'default' && PATHS.includes(path)
