// SPDX-License-Identifier: Apache-2.0
// Decides which keys accept cluster-wide runtime overrides. Node-specific keys do not, nor do secrets, because overrides are kept in a
// history.

import { maskUrl } from '../secret/mask.ts'
import { removalOf } from './removed-keys.ts'
import { keysOf, SCHEMA, tablesOf } from './schema.ts'
import { nearest } from './text/nearest.ts'
import { canonicalName } from './text/normalize.ts'

/** Runtime overrides by path, in the string form used by environment variables. */
export interface RuntimeValues {
  /** Grows with each change; 0 when nothing was ever set. */
  readonly version: number
  readonly values: Readonly<Record<string, string>>
}

export const NO_RUNTIME_VALUES: RuntimeValues = Object.freeze({ version: 0, values: Object.freeze({}) })

/** Ports, addresses, zones and files, which differ between nodes. */
const NODE_SPECIFIC =
  /^(roles|data_path|node_ip|zone|grpc_port|meta_addrs|join|http_host|http_port|(kafka\.)?listener|cluster\.\w+|tls\.(cert|key|ca|certificates)|amqp\.definitions_file|mqtt\.(bind|\w+_port))$/

export const isNodeSpecific = (path: string): boolean => NODE_SPECIFIC.test(path.replace(/\[.*$/, ''))

/** Listener keys that may differ between nodes too, but that can be overridden. */
export const isListenerKey = (path: string): boolean => /^(kafka|amqp|rocketmq)\.(bind|(\w+_)?port|advertised_\w+)$/.test(path)

interface RuntimeKey {
  /** Why it can't be set at run time; undefined when it can. */
  readonly obstacle: string | undefined
  readonly needsRestart: boolean
}

const keyOf = (path: string, needsRestart: boolean, isFixed: boolean, isSecret: boolean): [string, RuntimeKey] => {
  const obstacles: readonly (readonly [boolean, string])[] = [
    [isFixed, 'it is fixed once a node holds data'],
    [isNodeSpecific(path), 'it belongs to one node: set it in the configuration of that node'],
    [path.startsWith('admin.oidc.'), 'it decides who administers the cluster: set it in the configuration of each node'],
    [path === 'default_user', 'it belongs with default_password: set both in the configuration of each node'],
    [isSecret, 'it holds secrets, and runtime overrides are kept in a history: set it in the configuration of each node'],
  ]
  return [path, { obstacle: obstacles.find(([applies]) => applies)?.[1], needsRestart }]
}

const KEYS: ReadonlyMap<string, RuntimeKey> = new Map([
  ...keysOf(SCHEMA).map(({ path, key }) => keyOf(path, !key.reload, key.fixed, key.secret?.isPublicUrl === false)),
  ...tablesOf(SCHEMA).map(({ path, tables }) =>
    keyOf(
      path,
      !tables.reload,
      false,
      Object.values(tables.columns).some(({ secret }) => secret !== undefined),
    ),
  ),
])

const SINGLE_KEYS: ReadonlySet<string> = new Set(keysOf(SCHEMA).map(({ path }) => path))
const URL_KEYS: ReadonlySet<string> = new Set(keysOf(SCHEMA).flatMap(({ path, key }) => (key.secret?.isPublicUrl ? path : [])))
const PATHS = [...KEYS.keys()]
const PATHS_BY_SPELLING: ReadonlyMap<string, string> = new Map(PATHS.map((path) => [canonicalName(path), path]))

/** Whether a key, a list, or a key in a table of a list can be set at run time. */
export const isRuntimeKey = (path: string): boolean => KEYS.get(path.replace(/\[.*$/, ''))?.obstacle === undefined

/** Whether this is the exact path of a single key that can be set at run time, and that therefore holds no secret. */
export const isOverridable = (path: string): boolean => SINGLE_KEYS.has(path) && isRuntimeKey(path)

/** An override without the credentials that a URL may have. */
export const maskOverride = (path: string, value: string): string => (URL_KEYS.has(path) ? maskUrl(value) : value)

/** Whether a change takes effect with the next start of each node. */
export const needsRestart = (path: string): boolean => KEYS.get(path)?.needsRestart === true

/** Undefined if there is no such key. */
export const pathOfKey = (name: string): string | undefined => PATHS_BY_SPELLING.get(canonicalName(name))

/** Resolves a name to its canonical path, or explains why it cannot be overridden. */
export function findRuntimeKey(name: string): { readonly path: string } | { readonly problem: string } {
  const path = pathOfKey(name)
  const removal = removalOf(name)
  if (removal !== undefined) return { problem: removal }
  if (path === undefined) {
    const suggestion = nearest(name, PATHS)
    return { problem: suggestion === undefined ? 'there is no such key' : `there is no such key, did you mean ${suggestion}?` }
  }
  const obstacle = KEYS.get(path)?.obstacle
  return obstacle === undefined ? { path } : { problem: obstacle }
}
