// SPDX-License-Identifier: Apache-2.0
// The configuration keys that can delete stored data, and that the nodes of a cluster therefore agree on.
import { must } from '#base/assert'
import type { ArchiveRow } from '#base/config/check/archive-check'
import { isKafkaOn } from '#base/config/listener'
import { type Config, keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import { ARCHIVE_DEFAULTS } from '#base/config/section/archive-schema'

interface AgreedKey {
  readonly path: string
  /** The name of its votes and agreed value. It changes with the default, so that releases with different defaults do not disagree. */
  readonly storedName?: string
  /** Whether a node with this configuration has a vote. Other nodes follow. */
  readonly isVoter: (config: Config) => boolean
}

/** A number, or a choice as its rank. The higher value keeps more data, and 0 is no limit. */
export interface LimitKey extends AgreedKey {
  readonly kind: 'limit'
  readonly default: number
  readonly read: (config: Config) => number
  /** The inverse of `read`. */
  readonly toSetting: (value: number) => unknown
  readonly format: (value: number) => string
}

/** A list of tables. Two lists are either equal or incomparable. */
export interface ListKey extends AgreedKey {
  readonly kind: 'list'
  /** Returns the part of the list that must be equal, as JSON values. */
  readonly read: (config: Config) => readonly object[]
}

export const storedNameOf = ({ path, storedName }: AgreedKey): string => storedName ?? path

const NAMES: ReadonlyMap<string, readonly string[]> = new Map(
  [...keysOf(SCHEMA), ...tablesOf(SCHEMA)].map(({ path, names }) => [path, names]),
)

export const valueAt = (config: Config, path: string): unknown =>
  NAMES.get(path)?.reduce<unknown>((section, name) => Reflect.get(section as object, name), config)

export const isEngine = ({ roles }: Config): boolean => roles.includes('engine')
export const isBroker = ({ roles }: Config): boolean => roles.includes('broker')
const servesKafka = (config: Config): boolean => isBroker(config) && isKafkaOn(config)
const servesRocketmq = (config: Config): boolean => isBroker(config) && (config.rocketmq.port > 0 || config.rocketmq.tlsPort > 0)

/** `ranking` lists the values of a key that is no number, from the one that keeps the least. */
function limit(path: string, isVoter: AgreedKey['isVoter'], ranking?: readonly unknown[]): LimitKey {
  const { key } = must(
    keysOf(SCHEMA).find((known) => known.path === path),
    'an agreed key is in the schema',
  )
  const toNumber = (setting: unknown): number => (ranking ? ranking.indexOf(setting) + 1 : (setting as number))
  const toSetting = (value: number): unknown => (ranking ? ranking[value - 1] : value)
  const read = (config: Config): number => toNumber(valueAt(config, path))
  return { kind: 'limit', path, isVoter, default: toNumber(key.default), read, toSetting, format: (value) => key.format(toSetting(value)) }
}

/** What identifies an archive and limits its contents. Paths, endpoints and credentials may differ between nodes. */
export function archiveTerms(row: ArchiveRow) {
  const { name, type, bucket, prefix, table, maxAge, deleteAfter } = { ...ARCHIVE_DEFAULTS, ...row }
  return { name, type, bucket, prefix, table, maxAge: String(maxAge), deleteAfter }
}

export const TOPICS: ListKey = { kind: 'list', path: 'topic', isVoter: isEngine, read: ({ topic }) => topic }

export const ARCHIVES: ListKey = {
  kind: 'list',
  path: 'archive',
  isVoter: isEngine,
  read: ({ archive }) => archive.map(archiveTerms).sort((a, b) => (a.name < b.name ? -1 : 1)),
}

export const dropsOldest = ({ onFull }: Config['tenant'][number]): boolean => onFull === 'drop-oldest'

export const TENANTS: ListKey = {
  kind: 'list',
  path: 'tenant',
  isVoter: isEngine,
  read: ({ tenant }) =>
    tenant
      .filter(dropsOldest)
      .map(({ name, storedBytes = 0 }) => ({ name, storedBytes }))
      .sort((a, b) => (a.name < b.name ? -1 : 1)),
}

export const AGREED_KEYS: readonly (LimitKey | ListKey)[] = [
  limit('engine.retention.max_age', isEngine),
  limit('engine.retention.max_bytes', isEngine),
  limit('engine.retention.unread', isEngine, ['delete', 'keep']),
  limit('engine.default_replicas', isEngine),
  limit('engine.default_copies', isEngine),
  limit('audit.max_age', isEngine),
  limit('audit.max_bytes', isEngine),
  limit('backup.keep', isEngine),
  TOPICS,
  ARCHIVES,
  TENANTS,
  limit('mqtt.session_expiry_max', isBroker),
  limit('mqtt.shared_persistent', isBroker, [false, true]),
  limit('mqtt_offline_message.store_qos0', isBroker, [false, true]),
  limit('mqtt_offline_message.max_age', isBroker),
  limit('mqtt_offline_message.max_messages', isBroker),
  { ...limit('kafka.offsets_retention', servesKafka), storedName: 'kafka.offsets_retention@13' },
  limit('kafka.transactional_id_expiry', servesKafka),
  limit('rocketmq.transaction_timeout', servesRocketmq),
]
