// SPDX-License-Identifier: Apache-2.0
// The group and stripe counts on which all nodes must agree, since they decide where sessions and messages are stored. A node that
// leaves them unset adopts the counts of its data or of the cluster it joins.
import { hasLogs } from '../broker-node.ts'
import { type LoadedConfig, settle } from './load.ts'
import { type Config, keysOf, SCHEMA } from './schema.ts'

export const SHARED_NUMBERS = Object.freeze({
  offsetGroups: 'meta.offset_groups',
  dataGroups: 'meta.data_groups',
  stripes: 'engine.stripes',
})

/** By path. */
export type SharedNumbers = ReadonlyMap<string, number>

const PATHS: readonly string[] = keysOf(SCHEMA)
  .map(({ path }) => path)
  .filter((path) => Object.values<string>(SHARED_NUMBERS).includes(path))

/** The counts that apply to the node's roles. */
export function sharedNumbersOf({ roles, meta, engine }: Config): SharedNumbers {
  const numbers = new Map<string, number>([
    [SHARED_NUMBERS.offsetGroups, meta.offsetGroups],
    [SHARED_NUMBERS.dataGroups, meta.dataGroups],
  ])
  return hasLogs(roles) ? numbers.set(SHARED_NUMBERS.stripes, engine.stripes) : numbers
}

/** The first key whose values differ. */
export function disagreement(own: SharedNumbers, others: SharedNumbers): { path: string; own: number; others: number } | undefined {
  for (const [path, value] of own) {
    const other = others.get(path)
    if (other !== undefined && other !== value) return { path, own: value, others: other }
  }
  return undefined
}

/** Applies `numbers` to the keys left at their defaults. `name` describes their source. */
export function withSharedNumbers(loaded: LoadedConfig, numbers: ReadonlyMap<string, unknown>, name: string): LoadedConfig {
  const settings = new Map(loaded.settings)
  for (const path of PATHS) {
    const value = numbers.get(path)
    if (value === undefined || settings.get(path)?.source.kind !== 'default' || settings.get(path)?.value === value) continue
    settings.set(path, { value, source: { kind: 'stored', name } })
  }
  const outcome = settle(settings)
  return outcome.kind === 'loaded' ? outcome : loaded
}

/** Whether `path` is an unset count, whose value therefore comes from stored data. */
export const isLeftToData = (path: string, source: string | undefined): boolean => source === 'default' && PATHS.includes(path)
