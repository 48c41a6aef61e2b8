// SPDX-License-Identifier: Apache-2.0
// The configuration schema: the single definition of each key's name, type, default, range and description. `npm run config` generates
// the reference from it.

import { isValidFilter } from '../topic-filter.ts'
import {
  boolean,
  choice,
  duration,
  integer,
  integers,
  type Key,
  list,
  optional,
  type Section,
  section,
  size,
  type Tables,
  tables,
  text,
  type ValueOf,
} from './key.ts'
import { whenChanged, whenLimitLowered, whenLowered, whenRaised, whenSetTo } from './key-risk.ts'
import { ADMIN } from './section/admin-schema.ts'
import { AMQP } from './section/amqp-schema.ts'
import { ARCHIVES, explainStorage, TOPIC_ARCHIVE } from './section/archive-schema.ts'
import { AUDIT } from './section/audit-schema.ts'
import { AUTHENTICATION } from './section/authentication-schema.ts'
import { BACKUP } from './section/backup-schema.ts'
import { CLUSTER, CLUSTER_NODE, META_TIMING } from './section/cluster-schema.ts'
import { CONNECTORS, LINKS } from './section/connector-schema.ts'
import { KAFKA } from './section/kafka-schema.ts'
import { LISTENERS, SIMPLE_LISTENERS, TLS } from './section/listener-schema.ts'
import { AUTO_SUBSCRIBE, REWRITE } from './section/message-schema.ts'
import { ALARM, TRACING } from './section/monitoring-schema.ts'
import { BROKER, LIMITS, MQTT_OPERATION } from './section/operation-schema.ts'
import { PAYLOAD_SCHEMA } from './section/payload-schema.ts'
import { ROCKETMQ } from './section/rocketmq-schema.ts'
import { DEFAULT_USER, SECURITY } from './section/security-schema.ts'
import { SESSION_RULES, SESSION_STORAGE } from './section/session-schema.ts'
import { SHARED } from './section/shared-schema.ts'
import { TENANTS } from './section/tenant-schema.ts'
import { DIRECTORY, HOST } from './text/path-and-host.ts'

/** The storage type names of the Rust RobustMQ. */
const STORAGE_NAMES = { EngineSegment: 'segment', EngineRocksDB: 'rocksdb', EngineMemory: 'memory' } as const

export const SCHEMA = section('', {
  clusterName: text({
    default: 'robustmq',
    pattern: /^[a-z0-9][a-z0-9_-]{0,62}$/,
    expected: 'up to 63 lower-case letters, digits, "-" or "_", the first a letter or digit',
    fixed: true,
    risk: 'none',
    text: 'Cluster name, shown in metrics. Nodes with a different name are refused.',
  }),
  nodeId: integer({
    default: 1,
    min: 1,
    max: 65535,
    fixed: true,
    risk: 'none',
    text: 'Node id, unique in the cluster. If unset, an engine without the meta role is assigned one.',
  }),
  roles: list({
    default: ['meta', 'broker', 'engine'],
    values: ['meta', 'broker', 'engine'],
    risk: 'none',
    text: 'Roles of this node: meta (metadata), broker (client connections), engine (message storage). A standalone node needs all three; cluster nodes may have any combination. A broker-only node stores no data and joins automatically.',
  }),
  dataPath: text({
    default: './data',
    ...DIRECTORY,
    risk: whenChanged('data-loss', 'the node starts without its data'),
    text: 'Data directory. Only one process can use it at a time.',
  }),
  ...CLUSTER_NODE,
  httpHost: text({
    default: '127.0.0.1',
    ...HOST,
    risk: whenChanged('access-widens', 'other machines may reach the admin port'),
    text: 'Bind address of the admin HTTP server. /health/live, /health/ready and by default /metrics need no authentication.',
  }),
  httpPort: integer({ default: 58080, min: 0, max: 65535, risk: 'none', text: 'Port of the admin HTTP server; 0 turns it off.' }),
  ...DEFAULT_USER,
  admin: ADMIN,
  audit: AUDIT,
  backup: BACKUP,
  log: section('Log lines go to standard error.', {
    level: choice({
      default: 'info',
      values: ['debug', 'info', 'warn', 'error'],
      aliases: { warning: 'warn' },
      reload: true,
      risk: 'none',
      text: 'Minimum log level.',
    }),
    format: choice({ default: 'text', values: ['text', 'json'], risk: 'none', text: 'Log line format.' }),
  }),
  prometheus: section('Metrics.', {
    enable: boolean({
      default: true,
      risk: whenSetTo(true, 'access-widens', 'the admin port serves metrics'),
      text: 'Serve /metrics on the admin HTTP server.',
    }),
    requireLogin: boolean({
      default: false,
      risk: whenSetTo(false, 'access-widens', 'anyone who reaches the admin port can read the metrics'),
      text: 'Refuse scrapes without an API key or operator of the cluster. Otherwise they get the series that name no tenant, queue, group or topic.',
    }),
  }),
  alarm: ALARM,
  tracing: TRACING,
  cluster: CLUSTER,
  meta: section('Cluster coordination: sessions, subscriptions, cursors, retained messages.', {
    offsetGroups: integer({
      default: 1,
      min: 1,
      max: 64,
      fixed: true,
      risk: 'none',
      text: 'Initial Raft groups for cursors and Kafka offsets.',
    }),
    dataGroups: integer({
      default: 1,
      min: 1,
      max: 64,
      fixed: true,
      risk: 'none',
      text: 'Initial Raft groups for sessions and retained messages.',
    }),
    replicas: integer({
      default: 0,
      min: 0,
      max: 64,
      risk: whenLimitLowered('fewer-copies', 'sessions and cursors have fewer replicas'),
      text: 'Most meta nodes that store each data and offset group: at least 3, or 0 for all voters. The highest setting among the voters applies.',
    }),
    ...META_TIMING,
  }),
  engine: section('Storage of messages.', {
    defaultStorage: choice({
      default: 'segment',
      values: ['segment', 'rocksdb', 'memory'],
      aliases: STORAGE_NAMES,
      explain: explainStorage,
      risk: 'topics',
      text: 'Default storage type: "segment" (append-only files), "rocksdb", or "memory" (lost on restart).',
    }),
    defaultModel: choice({
      default: 'shared',
      values: ['shared', 'independent'],
      risk: 'topics',
      text: '"shared" stores many topics in each log and suits any number of topics. "independent" gives each topic its own log, for high traffic or per-topic limits.',
    }),
    defaultReplicas: integer({
      default: 3,
      min: 1,
      max: 5,
      isOdd: true,
      risk: 'topics',
      text: 'Replication factor in a cluster. A message is acknowledged once a quorum of replicas has it on disk, so 3 tolerates one failure and 5 tolerates two. Further copies do not vote.',
    }),
    defaultCopies: integer({
      default: 3,
      min: 1,
      max: 3,
      isOdd: true,
      risk: 'topics',
      text: 'Engines that store a topic with one replica: 3, or 1 to store it once, so that it is lost with that disk. 1 needs default_replicas = 1, and never applies to AMQP queues or streams.',
    }),
    keepAll: boolean({
      default: false,
      risk: whenSetTo(false, 'fewer-copies', 'this node drops the replicas that it has in addition'),
      text: 'Keep a full replica of every log even when the cluster has more engines than replicas.',
    }),
    independentLogsMax: integer({
      default: 1024,
      min: 0,
      max: 4096,
      reload: true,
      risk: 'none',
      text: 'Maximum number of independent logs across all storage types; further topics use shared logs. Each takes 50 to 100 KiB of memory; a "segment" log also takes a file descriptor and a few milliseconds at startup and shutdown.',
    }),
    stripes: integer({
      default: 4,
      min: 1,
      max: 64,
      fixed: true,
      risk: 'none',
      text: 'Initial number of shared logs per storage type. If omitted, existing data keeps its number, and a new standalone node without a [[kafka.topic]] view has 1.',
    }),
    memoryBytes: size({
      default: '64MiB',
      min: '1MiB',
      max: '64GiB',
      risk: whenLowered('data-loss', 'in-memory logs drop their messages sooner'),
      text: 'Total size of the in-memory logs; the oldest messages are dropped beyond it. Memory queues get the same amount again, and spill to disk beyond it.',
    }),
    tailBytes: size({
      default: '8MiB',
      min: '1MiB',
      max: '64GiB',
      risk: 'none',
      text: 'Size of the cache of recent records. Consumers that lag behind it read from the log.',
    }),
    topicCacheBytes: size({
      default: '32MiB',
      min: '1KiB',
      max: '2GiB',
      risk: 'none',
      text: 'Size of the cache of recently written topics, which take 250 to 550 bytes each. Other topics are looked up on disk.',
    }),
    segmentBytes: size({
      default: 'auto',
      min: '1MiB',
      max: '1GiB',
      auto: true,
      risk: 'none',
      text: 'Segment file size, capped at 64MiB for independent logs. Retention deletes whole files. "auto": 1/64 of the disk, from 4MiB to 256MiB.',
    }),
    archiveCacheBytes: size({
      default: 'auto',
      min: '0B',
      max: '1024GiB',
      auto: true,
      risk: 'none',
      text: 'Size of the local disk cache for archive reads, filled on demand; 0 turns it off. "auto": 1/16 of the disk, at most 1GiB.',
    }),
    fsync: choice({
      default: 'always',
      values: ['always'],
      risk: 'none',
      text: 'Fsync policy. The only policy, "always", syncs stored messages before they are acknowledged.',
    }),
    qos0BatchTime: duration({
      default: '0s',
      min: '0s',
      max: '1m',
      risk: whenRaised('data-loss', 'a crash loses more QoS 0 messages'),
      text: 'How long stored QoS 0 messages may wait to share one disk write, which spares flash storage. Subscribers get them that much later, and a crash loses those that wait. Above 0, the chart history is also saved only hourly.',
    }),
    walBytes: size({
      default: 'auto',
      min: '16MiB',
      max: '64GiB',
      auto: true,
      risk: 'none',
      text: 'Size at which the oldest part of the write-ahead log is reclaimed. "auto": 1/16 of the disk, from 16MiB to 256MiB.',
    }),
    intakeEpoch: duration({
      default: '5m',
      min: '100ms',
      max: '1d',
      risk: 'none',
      text: 'Length of an epoch of external storage, whose intake objects are deleted together once they are packed. A message that takes longer than this from its upload to its log is refused as retriable.',
    }),
    moveRate: size({
      default: '32MiB',
      min: '1MiB',
      max: '1GiB',
      reload: true,
      risk: 'none',
      text: 'Most bytes per second that a node receives to fill new replicas, from all senders together. Messages published to those logs meanwhile are not counted.',
    }),
    scrubRate: size({
      default: '1MiB',
      min: '0B',
      max: '1GiB',
      reload: true,
      risk: whenSetTo(0, 'validation-ends', 'stored data is no longer verified'),
      text: 'Bytes per second of messages, logs and metadata verified in the background to detect corruption early. A small message counts as up to 2 KiB, which bounds the CPU time. 0 turns it off.',
    }),
    retention: section(
      'Default limits of stored messages; the first one reached applies. Like low disk space (limits.disk_free_min), they delete no unread message unless unread is "delete".',
      {
        maxAge: duration({ default: '7d', min: '1s', max: '36500d', reload: true, risk: 'topics', text: 'Older messages are deleted.' }),
        maxBytes: size({
          default: '10GiB',
          min: '1MiB',
          max: '1024TiB',
          unlimited: true,
          reload: true,
          risk: 'topics',
          text: 'Maximum size per on-disk storage type and per independent log; the oldest messages are deleted. "segment" counts whole files and may keep one extra. Messages kept for a longer max_age may take as much again.',
        }),
        unread: choice({
          default: 'keep',
          values: ['keep', 'delete'],
          reload: true,
          risk: 'topics',
          text: 'Whether max_age, max_bytes and low disk space delete messages that a persistent session, group or connector has yet to read. With "keep", publishes to their topics are refused once the disk is nearly full.',
        }),
        checkInterval: duration({
          default: '1m',
          min: '1s',
          max: '1d',
          reload: true,
          risk: 'none',
          text: 'Interval between retention checks.',
        }),
      },
    ),
  }),
  broker: BROKER,
  mqtt: section('MQTT listeners and limits.', {
    bind: text({
      default: '127.0.0.1',
      ...HOST,
      risk: 'access',
      text: 'Bind address of the MQTT listeners. A non-loopback address requires users, an authentication source or an explicit security.allow_anonymous.',
    }),
    ...SIMPLE_LISTENERS,
    maxPacketSize: size({
      default: '16MiB',
      min: '1KiB',
      max: '256MiB',
      risk: 'none',
      text: 'Maximum Packet Size, advertised to MQTT 5 clients. "256MiB" means the protocol maximum of 268435455 bytes. CONNECT is limited to 1 MiB.',
    }),
    maxQos: integer({
      default: 2,
      min: 0,
      max: 2,
      risk: whenSetTo(0, 'backlog-loss', 'new subscriptions keep no backlog'),
      text: 'Maximum QoS, advertised to MQTT 5 clients.',
    }),
    keepAliveMax: duration({
      default: '65535s',
      seconds: true,
      min: '1s',
      max: '65535s',
      reload: true,
      risk: 'none',
      text: 'Maximum Keep Alive. MQTT 5 clients that request more are assigned this value.',
    }),
    sessionExpiryMax: duration({
      default: 'never',
      min: '1s',
      max: '36500d',
      never: true,
      seconds: true,
      reload: true,
      risk: whenLowered('backlog-loss', 'offline sessions expire sooner, with their backlogs'),
      text: 'Maximum Session Expiry Interval. Clients that request more are assigned this value.',
    }),
    ...SESSION_STORAGE,
    serverReference: text({
      default: '',
      pattern: /^[^\s\p{C}]{0,1024}$/u,
      expected: 'a comma-separated list of host:port; "" for none',
      reload: true,
      risk: 'none',
      text: 'Server Reference sent to MQTT 5 clients when a cluster node redirects them, typically a load balancer: "mqtt.example:1883".',
    }),
    receiveMaximum: integer({
      default: 65535,
      min: 1,
      max: 65535,
      risk: 'none',
      text: 'Receive Maximum: unacknowledged QoS 1 and 2 publishes per client. Some MQTT 5 clients, such as MQTT.js, ignore the limit and are disconnected when they exceed it.',
    }),
    inflightMax: integer({
      default: 1024,
      min: 1,
      max: 65535,
      reload: true,
      risk: 'none',
      text: 'Maximum in-flight messages to one client. The client may request fewer.',
    }),
    topicAliasMaximum: integer({
      default: 32,
      min: 0,
      max: 65535,
      risk: 'none',
      text: 'Topic Alias Maximum for MQTT 5 clients; 0 turns aliases off.',
    }),
    topicLevelsMax: integer({ default: 256, min: 1, max: 1024, risk: 'none', text: 'Maximum levels in a topic or filter.' }),
    clientIdBytesMax: integer({
      default: 1024,
      min: 23,
      max: 65535,
      reload: true,
      risk: 'none',
      text: 'Maximum client id length in bytes.',
    }),
    retainAvailable: boolean({
      default: true,
      risk: whenSetTo(false, 'data-loss', 'subscribers no longer get retained messages'),
      text: 'Enable retained messages. Advertised to MQTT 5 clients.',
    }),
    retainedMaxMessages: integer({
      default: 10_000_000,
      min: 0,
      max: 1_000_000_000,
      reload: true,
      risk: whenLowered('data-loss', 'messages beyond it are not retained'),
      text: 'Maximum number of retained messages. At the limit, a retained publish to a new topic is rejected, or at QoS 0 delivered without being retained.',
    }),
    retainedMaxBytes: size({
      default: '16GiB',
      min: '0B',
      max: '1024TiB',
      unlimited: true,
      reload: true,
      risk: whenLowered('data-loss', 'messages beyond it are not retained'),
      text: 'Maximum total size of retained messages; enforced like retained_max_messages.',
    }),
    retainedMaxPayload: size({
      default: '256MiB',
      min: '1B',
      max: '256MiB',
      reload: true,
      risk: whenLowered('data-loss', 'larger messages are not retained'),
      text: 'Maximum payload size of a retained message; enforced like retained_max_messages.',
    }),
    connectTimeout: duration({
      default: '15s',
      min: '100ms',
      max: '10m',
      reload: true,
      risk: 'none',
      text: 'Time allowed for a new connection to send a complete CONNECT packet.',
    }),
    writeQueueBytes: size({
      default: '8MiB',
      min: '64KiB',
      max: '1GiB',
      reload: true,
      risk: 'none',
      text: 'Write queue limit per connection. QoS 0 messages beyond it are dropped.',
    }),
    writeQueueTotal: size({
      default: 'auto',
      min: '1MiB',
      max: '1024TiB',
      auto: true,
      reload: true,
      risk: 'none',
      text: 'Limit on all write queues together. Per-connection limits shrink as it nears, so the slowest consumers lose QoS 0 messages first. "auto": 1/8 of limits.memory_high.',
    }),
    subscriptionsMax: integer({
      default: 100_000,
      min: 1,
      max: 1_000_000,
      reload: true,
      risk: 'none',
      text: 'Maximum subscriptions per session.',
    }),
    fanOutTurn: integer({
      default: 256,
      min: 1,
      max: 1_000_000,
      reload: true,
      risk: 'none',
      text: 'Maximum subscribers served per event-loop turn. A larger fan-out yields to other clients in between.',
    }),
    connectionsMax: integer({ default: 100_000, min: 1, max: 10_000_000, risk: 'none', text: 'Maximum MQTT connections on this node.' }),
    ...SHARED,
    exclusiveAvailable: boolean({
      default: true,
      reload: true,
      risk: 'none',
      text: 'Enable exclusive subscriptions ($exclusive/FILTER), which only one session can hold at a time.',
    }),
    delayedMax: duration({
      default: '30d',
      seconds: true,
      min: '0s',
      max: '4294967s',
      reload: true,
      risk: 'none',
      text: 'Maximum delay of a message published to $delayed/SECONDS/TOPIC.',
    }),
    delayedMessagesMax: integer({
      default: 100_000,
      min: 0,
      max: 10_000_000,
      reload: true,
      risk: 'none',
      text: 'Maximum pending delayed messages; more are rejected. They are stored on disk and take no memory.',
    }),
    ...MQTT_OPERATION,
    rewrite: REWRITE,
    autoSubscribe: AUTO_SUBSCRIBE,
    session: SESSION_RULES,
  }),
  limits: LIMITS,
  tls: TLS,
  listener: LISTENERS,
  mqttOfflineMessage: section('Messages for offline persistent sessions.', {
    enable: boolean({
      default: true,
      risk: 'topics',
      text: 'Store QoS 1 and 2 messages durably. If false, messages without an online subscriber are dropped.',
    }),
    storeQos0: boolean({ default: false, risk: 'topics', text: 'Store QoS 0 messages too.' }),
    maxAge: duration({
      default: 'never',
      min: '1s',
      max: '36500d',
      never: true,
      reload: true,
      risk: 'topics',
      text: 'Maximum age of the offline messages delivered on reconnect; "never" for no limit.',
    }),
    maxMessages: integer({
      default: 0,
      min: 0,
      max: 1_000_000,
      reload: true,
      risk: 'topics',
      text: 'Maximum number of offline messages delivered on reconnect, keeping the newest; 0 for no limit.',
    }),
  }),
  topic: tables(
    'Per-topic settings. The first table whose filter matches applies. Omitted keys use the global settings, unless the table inherits them.',
    {
      filter: text({
        example: 'sensors/+/raw',
        pattern: { test: isValidFilter },
        expected: 'a topic filter: "+" and "#" alone in their level, "#" in the last',
        text: 'Topics that these settings apply to.',
      }),
      inherit: optional(
        boolean({
          example: false,
          text: 'Take omitted keys from the next matching table. storage, archive and keep_local are inherited together, as are replicas and copies.',
        }),
      ),
      storage: optional(
        choice({
          example: 'memory',
          values: ['rocksdb', 'segment', 'memory', 'external'],
          aliases: STORAGE_NAMES,
          explain: explainStorage,
          text: 'Overrides engine.default_storage. "external" writes payloads directly to the topic\'s archive, and to no node\'s disk.',
        }),
      ),
      model: optional(
        choice({
          example: 'independent',
          values: ['shared', 'independent'],
          text: 'Overrides engine.default_model.',
        }),
      ),
      replicas: optional(
        integer({
          example: 1,
          min: 1,
          max: 5,
          isOdd: true,
          text: 'Overrides engine.default_replicas.',
        }),
      ),
      copies: optional(
        integer({
          example: 1,
          min: 1,
          max: 3,
          isOdd: true,
          text: 'Overrides engine.default_copies. 1 needs replicas = 1.',
        }),
      ),
      orderBy: optional(
        integers({
          example: [2, 4],
          min: 1,
          max: 32,
          mayBeEmpty: true,
          text: 'Topics that agree in these levels, counted from 1, share a log and keep the order of each publisher; [] joins all matching topics. The default for spBv1.0/# is [2, 4].',
        }),
      ),
      offline: optional(
        boolean({
          example: false,
          text: 'Overrides mqtt_offline_message.enable.',
        }),
      ),
      storeQos0: optional(
        boolean({
          example: false,
          text: 'Whether QoS 0 messages are stored too, for replay and search. Offline sessions get them only with mqtt_offline_message.store_qos0.',
        }),
      ),
      maxQos: optional(
        integer({
          example: 0,
          min: 0,
          max: 2,
          text: 'Messages with a higher QoS are acknowledged as usual, but stored and delivered with this one. Those from Kafka, AMQP, RocketMQ and source connectors keep QoS 1.',
        }),
      ),
      messageExpiry: optional(
        duration({
          example: '1d',
          min: '1s',
          max: '36500d',
          seconds: true,
          text: 'Default and maximum Message Expiry Interval.',
        }),
      ),
      unread: optional(
        choice({
          example: 'delete',
          values: ['keep', 'delete'],
          text: "Overrides engine.retention.unread. The topic's own max_age and max_bytes delete unread messages either way.",
        }),
      ),
      maxAge: optional(
        duration({
          example: '1h',
          min: '1s',
          max: '36500d',
          text: 'Maximum message age, instead of engine.retention.max_age and in addition to mqtt_offline_message.max_age. Older messages are deleted and not delivered on reconnect. "segment" frees the space when the whole file is deleted.',
        }),
      ),
      maxBytes: optional(
        size({
          example: '16MiB',
          min: '1KiB',
          max: '1024TiB',
          unlimited: true,
          text: 'Maximum stored size per topic, in addition to engine.retention; the oldest messages are deleted. "segment" frees the space when the whole file is deleted.',
        }),
      ),
      maxMessages: optional(
        integer({
          example: 100,
          min: 1,
          max: 1_000_000,
          text: 'Maximum offline messages per topic delivered on reconnect, keeping the newest; in addition to mqtt_offline_message.max_messages.',
        }),
      ),
      ...TOPIC_ARCHIVE,
      ...PAYLOAD_SCHEMA,
    },
    { reload: true, risk: 'topics' },
  ),
  archive: ARCHIVES,
  kafka: KAFKA,
  amqp: AMQP,
  rocketmq: ROCKETMQ,
  connector: CONNECTORS,
  link: LINKS,
  tenant: TENANTS,
  security: SECURITY,
  authentication: AUTHENTICATION,
})

/** The whole configuration. Durations in milliseconds ("never" is Infinity), sizes in bytes. */
export type Config = ValueOf<typeof SCHEMA>

/** A key with its path in the file and in `Config`. */
export interface SchemaKey {
  /** 'mqtt.max_qos'. */
  readonly path: string
  /** 'mqtt', 'maxQos'. */
  readonly names: readonly string[]
  readonly key: Key<unknown>
}

/** A list of tables with its path in the file and in `Config`. */
export interface SchemaTables {
  readonly path: string
  readonly names: readonly string[]
  readonly tables: Tables
}

export const snakeCase = (name: string): string => name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)

/** The path of a table in a list: 'topic[0]'. */
export const rowPath = (path: string, index: number): string => `${path}[${index}]`

/** Flattened once, because dozens of modules list its keys at every start. */
const SCHEMA_PLACES = flatten(SCHEMA, [])
const placesOf = (parent: Section): readonly (SchemaKey | SchemaTables)[] => (parent === SCHEMA ? SCHEMA_PLACES : flatten(parent, []))

/** All keys under a section in schema order, excluding table columns. */
export const keysOf = (parent: Section): readonly SchemaKey[] => placesOf(parent).filter((place) => 'key' in place)

/** All lists of tables under a section in schema order. */
export const tablesOf = (parent: Section): readonly SchemaTables[] => placesOf(parent).filter((place) => 'tables' in place)

function flatten(parent: Section, above: readonly string[]): readonly (SchemaKey | SchemaTables)[] {
  return Object.entries(parent.entries).flatMap(([name, entry]): readonly (SchemaKey | SchemaTables)[] => {
    const names = [...above, name]
    const path = names.map(snakeCase).join('.')
    if ('entries' in entry) return flatten(entry, names)
    return 'columns' in entry ? [{ path, names, tables: entry }] : [{ path, names, key: entry }]
  })
}

/** Builds a frozen `Config` by walking the schema, which guarantees the shape that the cast asserts. */
export function buildConfig(valueAt: (path: string) => unknown): Config {
  const build = (parent: Section, above: string): Readonly<Record<string, unknown>> =>
    Object.freeze(
      Object.fromEntries(
        Object.entries(parent.entries).map(([name, entry]) => {
          const path = above + snakeCase(name)
          return [name, 'entries' in entry ? build(entry, `${path}.`) : valueAt(path)]
        }),
      ),
    )
  return withDefaultUser(build(SCHEMA, '') as Config)
}

/** Idempotent, because a `Config` is also built from the values of another. */
function withDefaultUser(config: Config): Config {
  const { defaultUser: userName, defaultPassword: password, security } = config
  if (userName === '' || password === '' || security.users.some((user) => user.userName === userName)) return config
  const users = Object.freeze([...security.users, { userName, password, tags: ['administrator'] }])
  return Object.freeze({ ...config, security: Object.freeze({ ...security, users }) })
}
