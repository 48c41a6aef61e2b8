// SPDX-License-Identifier: Apache-2.0
// Draws values for the configuration keys that a running node reloads. A key's own parser selects them from one pool.
import type { Kind } from '#base/config/key'
import { isOverridable } from '#base/config/runtime-keys'
import { keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import type { SimRandom } from '../world/random.ts'

/** Each duration either passes within a step, or never during a run. */
const POOL: readonly unknown[] = [
  true,
  false,
  0,
  1,
  2,
  3,
  4096,
  '2s',
  '4s',
  '30d',
  'never',
  '1KiB',
  '1MiB',
  '2MiB',
  '16GiB',
  [],
  [1],
  [2],
  ['ann'],
  ['/'],
  ['users'],
  ['mqtt'],
]

export const valuesOf = (kind: Kind<unknown>): readonly unknown[] => {
  const choices = kind.expected.startsWith('one of') ? Array.from(kind.expected.matchAll(/"([^"]*)"/g), ([, choice]) => choice) : []
  return [...choices, ...POOL].filter((value) => kind.parse(value) !== undefined)
}

const LOGIN_SOURCE = 'needs a server or a signer; any added or changed source is announced'
const OWN_NODE = 'belongs to one node, and only its file can change it'
const NO_VAULT = 'concerns recovery points, which no client reads; sim/points has those'
const NO_TARGET = 'needs a target outside the node; the tests of connectors cover its holds'

export const UNDRAWN_KEYS: Readonly<Record<string, string>> = {
  default_user: OWN_NODE,
  default_password: OWN_NODE,
  'cluster.finalize_after': OWN_NODE,
  'alarm.webhook': 'names a server outside the node',
  'security.users': 'holds secrets, so only the file can change it; the routes of users are drawn',
  'admin.oidc.roles': 'concerns operators, not clients',
  'limits.disk_free_min': 'its effect depends on the free space of the machine',
  'limits.memory_high': 'its effect depends on the memory of the test process',
  'mqtt.rewrite': 'renames the topics that the observer reads',
  'mqtt.auto_subscribe': 'adds subscriptions, which pass the same access check',
  archive: 'needs an archive; sim/retention changes those',
  ...Object.fromEntries(['archive', 'interval', 'keep'].map((key) => [`backup.${key}`, NO_VAULT])),
  connector: NO_TARGET,
  link: NO_TARGET,
  tenant: 'cannot name a tenant of the cluster; the routes of tenants are drawn',
  ...Object.fromEntries(['jwt', 'http', 'sql', 'redis', 'ldap'].map((type) => [`authentication.${type}`, LOGIN_SOURCE])),
}

export const FILTERS = ['#', '#', 'plant/#', 'plant/1', 'bulk/#', '+/1', 'office/#', 'orders', 'ledger']

/** Draws some of a list's optional keys. */
export function drawColumns(random: SimRandom, path: string, preferred: readonly string[]): Record<string, unknown> {
  const columns = Object.entries(tablesOf(SCHEMA).find((list) => list.path === path)?.tables.columns ?? {})
  const drawable = columns.filter(
    ([, column]) => column.presence === 'optional' && /^(one of|true|an? (dur|size|int|odd|list of distinct int))/.test(column.expected),
  )
  const picks = [random.pick(drawable.filter(([name]) => preferred.includes(name))), ...(random.chance(0.4) ? [random.pick(drawable)] : [])]
  return Object.fromEntries(
    picks.map(([name, column]) => [name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), random.pick(valuesOf(column))]),
  )
}

export const drawTopicTable = (random: SimRandom) => ({
  filter: random.pick(FILTERS),
  ...drawColumns(random, 'topic', ['maxAge', 'maxBytes', 'unread', 'maxMessages', 'orderBy', 'storage', 'model']),
})

export const drawRule = (random: SimRandom) => ({
  permission: random.pick(['allow', 'deny']),
  action: random.pick(['all', 'publish', 'subscribe']),
  topics: [random.pick(['#', 'plant/#', 'plant/+', 'office/#', '+/probe/1', 'probe'])],
  ...(random.chance(0.7) && { users: [random.pick(['ann', 'bob'])] }),
})

const some = <T>(random: SimRandom, draw: () => T): T[] => Array.from({ length: random.pick([0, 1, 1, 2]) }, draw)

const LISTS: Readonly<Record<string, (random: SimRandom) => unknown>> = {
  topic: (random) => [
    ...some(random, () => drawTopicTable(random)),
    ...['plant/#', 'bulk/#'].filter(() => random.chance(0.8)).map((filter) => ({ filter, max_age: '7d' })),
  ],
  'security.acl': (random) => some(random, () => drawRule(random)),
  'mqtt.session': (random) => some(random, () => ({ users: ['ann'], storage: random.pick(['disk', 'memory']) })),
  'kafka.topic': (random) => some(random, () => ({ name: random.pick(['telemetry', 'offices']), filter: 'office/#' })),
  'rocketmq.topic': (random) => some(random, () => ({ name: random.pick(['readings', 'offices']), filter: 'office/#' })),
}

export interface KeyGenerator {
  readonly path: string
  /** The key declares no risk. */
  readonly isHarmless: boolean
  /** The resolver or the access check reads the key. */
  readonly isCompared: boolean
  /** Undefined if the key has no generator. */
  readonly draw: ((random: SimRandom) => unknown) | undefined
}

export const KEY_GENERATORS: readonly KeyGenerator[] = [
  ...keysOf(SCHEMA).map(({ path, key }) => {
    const values = isOverridable(path) ? valuesOf(key) : []
    return { path, entry: key, draw: values.length === 0 ? undefined : (random: SimRandom) => random.pick(values) }
  }),
  ...tablesOf(SCHEMA).map(({ path, tables }) => ({ path, entry: tables, draw: LISTS[path] })),
]
  .filter(({ path, entry }) => entry.reload && !(path in UNDRAWN_KEYS))
  .map(({ path, entry: { risk }, draw }) => ({
    path,
    isHarmless: risk === 'none',
    isCompared: risk === 'topics' || risk === 'access',
    draw,
  }))
