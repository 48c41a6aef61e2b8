// SPDX-License-Identifier: Apache-2.0
// The configuration of the soak's nodes. Retention is short and caches are small, so that resource use can level off within the run.

export const RETENTION_MINUTES = 8
export const TENANTS = ['default', 'acme'] as const
export type Tenant = (typeof TENANTS)[number]

export const USER = { username: 'app', password: 'password of the application' }
const SITE = { username: 'site', password: 'password of the site' }
const MAX_AGE = `${RETENTION_MINUTES}m`

/** The topic settings of every tenant. Other topics have `segment` storage. */
export const LOCAL_TOPICS = [
  { filter: 'rocksdb/#', storage: 'rocksdb' },
  { filter: 'memory/#', storage: 'memory' },
  { filter: 'independent/#', model: 'independent' },
  { filter: 'one-copy/#', replicas: 1, copies: 1 },
]

/** A runtime entry that overrides a much shorter `max_age` in the file. Without it, messages are gone after `expiryMs`. */
export const KEPT = { name: 'kept', settings: { filter: 'kept/#', max_age: MAX_AGE }, expiryMs: 25_000 }

export const COMPACTED = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '60000' }

/** Kafka and RocketMQ consumers read these MQTT topics under one name. */
export const VIEW = { name: 'telemetry', filter: '+/1' }

export const RULE = { type: 'republish', filter: ['segment/+', 'external/+'], topic: 'derived/${topic}', start: 'earliest' }
export const SINK_FILTERS = ['derived/#', 'site/#', 'one-copy/#', 'moving/#', 'orders', 'devices', 'payments', 'amqp/#']

export const BACKUP_KEEP_MINUTES = 5
export const BACKUP = { archive: 'vault', interval: '15s', keep: `${BACKUP_KEEP_MINUTES}m` }

const ENGINE = {
  stripes: 1,
  wal_bytes: '16MiB',
  segment_bytes: '1MiB',
  tail_bytes: '2MiB',
  memory_bytes: '1MiB',
  archive_cache_bytes: '4MiB',
  intake_epoch: '30s',
  retention: { max_age: MAX_AGE, check_interval: '15s' },
}

const userTable = ({ username, password }: typeof USER) => ({ user_name: username, password })

/** The sink's URL comes from the environment, so that a restored copy does not write to it. */
export function clusterConfig(archivePath: string, vaultPath: string, storeUrl: string) {
  const packs = { pack_age: '30s', delete_after: '1m', snapshot_interval: '3m', max_age: MAX_AGE }
  const views = TENANTS.map((tenant) => ({ ...VIEW, ...(tenant !== 'default' && { tenant }) }))
  return {
    // A dozen processes share the machine, and would spend much of it on the default heartbeats.
    meta: { heartbeat_interval: '300ms', election_timeout: '3s' },
    engine: ENGINE,
    security: { users: [userTable(USER), { ...userTable(SITE), link: true }] },
    kafka: { initial_rebalance_delay: '0s', topic: views },
    rocketmq: { topic: views },
    archive: [
      { name: 'cold', type: 'directory', path: archivePath, ...packs },
      { name: 'lake', type: 'postgresql', url: storeUrl, ...packs },
      { name: BACKUP.archive, type: 'directory', path: vaultPath },
    ],
    topic: [
      ...LOCAL_TOPICS,
      { filter: KEPT.settings.filter, max_age: '5s' },
      { filter: 'archived/#', archive: 'cold', keep_local: '1m' },
      { filter: 'external/#', storage: 'external', archive: 'lake' },
      { filter: 'logs', storage: 'external', archive: 'lake' },
    ],
    connector: [{ name: 'sink', type: 'postgresql', filter: SINK_FILTERS, url: '${env:CONNECTOR_SINK}', start: 'earliest' }],
  }
}

export const edgeConfig = (hubPort: number) => ({
  engine: ENGINE,
  security: { users: [userTable(USER)] },
  link: [
    {
      name: 'hub',
      url: `ws://127.0.0.1:${hubPort}/link`,
      ...SITE,
      up: [{ filter: 'plant/#', prefix: 'site/' }],
      down: [{ filter: 'derived/#' }],
    },
  ],
})
