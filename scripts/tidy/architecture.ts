// SPDX-License-Identifier: Apache-2.0
// The architecture as tables: who may import whom, which package may be used where, and where the outside world may be touched.

export interface Layer {
  readonly rank: number
  /** Layers this one may import. Always of lower rank. */
  readonly mayImport: readonly string[]
}

/** A layer is a folder of src, or roles. */
export const LAYERS: Readonly<Record<string, Layer>> = {
  base: { rank: 0, mayImport: [] },
  contract: { rank: 1, mayImport: ['base'] },
  runtime: { rank: 1, mayImport: ['base'] },
  raft: { rank: 2, mayImport: ['base', 'contract'] },
  server: { rank: 2, mayImport: ['base', 'contract'] },
  meta: { rank: 3, mayImport: ['base', 'contract', 'raft'] },
  engine: { rank: 3, mayImport: ['base', 'contract', 'raft'] },
  backup: { rank: 3, mayImport: ['base', 'contract', 'raft'] },
  storage: { rank: 3, mayImport: ['base', 'contract'] },
  schema: { rank: 3, mayImport: ['base'] },
  messaging: { rank: 4, mayImport: ['base', 'contract'] },
  search: { rank: 4, mayImport: ['base', 'contract', 'schema'] },
  broker: { rank: 5, mayImport: ['base', 'contract', 'schema', 'messaging'] },
  protocol: { rank: 6, mayImport: ['base', 'contract', 'messaging', 'broker'] },
  connector: { rank: 6, mayImport: ['base', 'contract', 'storage', 'schema', 'messaging', 'search'] },
  cli: { rank: 6, mayImport: ['base', 'contract'] },
  // Runs in a browser, and knows the node by its admin API only.
  console: { rank: 6, mayImport: [] },
  roles: {
    rank: 7,
    mayImport: [
      'base',
      'contract',
      'runtime',
      'raft',
      'server',
      'meta',
      'engine',
      'backup',
      'storage',
      'schema',
      'messaging',
      'search',
      'broker',
      'protocol',
      'connector',
      'cli',
    ],
  },
}

/** Imported from other layers file by file (`#base/error`). All others are entered by their index (`#raft`). */
export const LAYERS_ADDRESSED_BY_FILE: readonly string[] = ['base', 'contract']

export interface Part {
  /** A path prefix inside the layer. The longest match wins, and '' is the fallback. */
  readonly part: string
  /** Other parts of the layer that it may import, by their exact `part`. '*' is all. Its own files it may always import. */
  readonly mayImport: readonly string[]
}

/** The parts that every Kafka request handler may import. */
const KAFKA_GROUND = ['kafka/context.ts', 'kafka/audit-entry.ts', 'kafka/service.ts', 'kafka/codec/']

/** The parts of the engine that do not depend on its catalogue of logs. */
const ENGINE_MECHANISMS = [
  'archive/',
  'archive/pack/',
  'cluster/',
  'external/',
  'external/intake-epochs.ts',
  'interest/',
  'log/',
  'queue/',
  'queue/core/',
  'unread/',
]

/** Parts from lowest to highest. Each may import those of lower tiers. */
const tiered = (...tiers: readonly (readonly string[])[]): readonly Part[] =>
  tiers.flatMap((tier, rank) => tier.map((part) => ({ part, mayImport: tiers.slice(0, rank).flat() })))

/** The import order inside each layer. Unlisted layers are unrestricted. */
export const PARTS: Readonly<Record<string, readonly Part[]>> = {
  raft: [
    { part: 'index.ts', mayImport: ['*'] },
    {
      part: 'host',
      mayImport: [
        'dynamic-groups',
        'location/',
        'lane',
        'group/',
        'peer/',
        '',
        'wire/',
        'core/',
        'core/message.ts',
        'log-store.ts',
        'state-machine.ts',
      ],
    },
    {
      part: 'dynamic-groups',
      mayImport: ['location/', 'lane', 'group/', '', 'core/', 'core/message.ts', 'log-store.ts', 'state-machine.ts'],
    },
    { part: 'location/', mayImport: ['lane', 'group/', '', 'core/message.ts', 'log-store.ts'] },
    { part: 'lane', mayImport: ['group/', '', 'core/message.ts', 'log-store.ts'] },
    { part: 'group/', mayImport: ['peer/', '', 'wire/', 'core/', 'core/message.ts', 'log-store.ts', 'state-machine.ts'] },
    { part: 'peer/', mayImport: ['', 'wire/', 'core/', 'core/message.ts', 'log-store.ts', 'state-machine.ts'] },
    { part: '', mayImport: ['core/', 'core/message.ts', 'log-store.ts', 'state-machine.ts'] },
    { part: 'wire/', mayImport: ['core/message.ts'] },
    { part: 'log/', mayImport: ['core/message.ts', 'log-store.ts'] },
    { part: 'log-store.ts', mayImport: ['core/message.ts'] },
    { part: 'state-machine.ts', mayImport: ['core/message.ts'] },
    { part: 'core/', mayImport: ['core/message.ts'] },
    { part: 'core/message.ts', mayImport: [] },
  ],
  meta: [
    { part: 'index.ts', mayImport: ['*'] },
    { part: 'service/', mayImport: ['controller/', 'machine/state-machine.ts', ''] },
    { part: 'controller/', mayImport: ['machine/state-machine.ts', ''] },
    { part: 'machine/', mayImport: ['machine/state-machine.ts', ''] },
    { part: 'machine/state-machine.ts', mayImport: [''] },
    { part: '', mayImport: [] },
  ],
  engine: [
    { part: 'index.ts', mayImport: ['*'] },
    ...tiered(
      ['catalogue/'],
      ['deduplication/', 'topic/', 'engine-metrics.ts'],
      ['maintenance/'],
      ['read/'],
      ['split/'],
      ['handover/'],
      ['engine-options.ts'],
      ['partition/'],
      ['hosting/', 'tenant/'],
      ['compose/'],
    ).map(({ part, mayImport }) => ({ part, mayImport: [...mayImport, ...ENGINE_MECHANISMS] })),
    { part: 'external/intake-epochs.ts', mayImport: [] },
    { part: 'external/', mayImport: ['external/intake-epochs.ts', 'archive/', 'archive/pack/', 'log/'] },
    { part: 'queue/', mayImport: ['queue/core/', 'queue/protocol.ts', 'log/'] },
    { part: 'queue/core/', mayImport: ['queue/protocol.ts', 'log/'] },
    { part: 'queue/protocol.ts', mayImport: ['log/'] },
    { part: 'archive/', mayImport: ['archive/pack/', 'external/intake-epochs.ts', 'log/'] },
    { part: 'archive/pack/', mayImport: ['log/'] },
    { part: 'cluster/', mayImport: ['interest/', 'log/'] },
    { part: 'admin/', mayImport: [] },
    { part: 'unread/', mayImport: ['log/'] },
    { part: 'interest/', mayImport: ['log/', ''] },
    { part: 'log/', mayImport: [''] },
    { part: '', mayImport: [] },
  ],
  messaging: [
    { part: 'index.ts', mayImport: ['*'] },
    { part: 'compose.ts', mayImport: ['*'] },
    { part: 'share/', mayImport: ['consumer/', 'delivery/', 'directory/'] },
    { part: 'consumer/', mayImport: ['delivery/', 'producer/', 'directory/'] },
    { part: 'delayed/', mayImport: ['nodes/', 'producer/', 'directory/'] },
    { part: 'producer/', mayImport: ['directory/'] },
    { part: 'delivery/', mayImport: [] },
    { part: 'directory/', mayImport: [] },
    { part: 'settings/', mayImport: [] },
    { part: 'nodes/', mayImport: ['directory/'] },
  ],
  connector: [
    { part: 'index.ts', mayImport: ['*'] },
    { part: 'admin/', mayImport: ['*'] },
    { part: 'migration/', mayImport: ['run/', 'definition/', 'sink/'] },
    { part: 'hub/', mayImport: ['run/', 'link/', 'sink/'] },
    { part: 'run/', mayImport: ['definition/', 'link/', 'bridge/', 'source/', 'sink/'] },
    { part: 'definition/', mayImport: ['link/', 'bridge/', 'source/', 'sink/'] },
    { part: 'link/', mayImport: ['sink/'] },
    { part: 'bridge/', mayImport: ['source/', 'sink/'] },
    { part: 'source/', mayImport: ['sink/'] },
    { part: 'sink/', mayImport: [] },
  ],
  broker: [
    { part: 'index.ts', mayImport: ['*'] },
    { part: '', mayImport: ['*'] },
    { part: 'service/', mayImport: ['*'] },
    { part: 'admin/', mayImport: ['diagnosis/', 'connection/', 'topic-tree/', 'trace/', 'system/', 'security/', 'network/', 'metric/'] },
    { part: 'diagnosis/', mayImport: ['connection/', 'security/', 'network/', 'metric/'] },
    { part: 'link/', mayImport: ['connection/', 'client/', 'listener/', 'security/'] },
    { part: 'connection/', mayImport: ['client/', 'listener/', 'metric/', 'service/merged-page.ts'] },
    { part: 'quota/', mayImport: [] },
    { part: 'client/', mayImport: ['alarm/', 'quota/', 'listener/', 'security/', 'telemetry/', 'network/', 'metric/'] },
    { part: 'service/merged-page.ts', mayImport: [] },
    { part: 'system/', mayImport: ['metric/'] },
    { part: 'listener/', mayImport: ['network/', 'metric/'] },
    { part: 'security/', mayImport: ['metric/'] },
    { part: 'registry/', mayImport: ['schema/'] },
    { part: 'schema/', mayImport: ['metric/'] },
    { part: 'trace/', mayImport: [] },
    { part: 'move/', mayImport: [] },
    { part: 'topic-tree/', mayImport: [] },
    { part: 'telemetry/', mayImport: [] },
    { part: 'alarm/', mayImport: [] },
    { part: 'network/', mayImport: ['metric/'] },
    { part: 'metric/', mayImport: [] },
  ],
  protocol: [
    { part: 'index.ts', mayImport: ['*'] },
    { part: 'mqtt/', mayImport: ['*'] },
    {
      part: 'mqtt/connection/',
      mayImport: ['mqtt/connect/', 'mqtt/publish/', 'mqtt/subscribe/', 'mqtt/session/', 'mqtt/context.ts', 'mqtt/codec/'],
    },
    {
      part: 'mqtt/connect/',
      mayImport: [
        'mqtt/subscribe/',
        'mqtt/session/',
        'mqtt/retained/',
        'mqtt/context.ts',
        'mqtt/memory/',
        'mqtt/presence/',
        'mqtt/topic/',
        'mqtt/codec/',
      ],
    },
    { part: 'mqtt/publish/', mayImport: ['mqtt/session/', 'mqtt/context.ts', 'mqtt/topic/', 'mqtt/codec/'] },
    { part: 'mqtt/subscribe/', mayImport: ['mqtt/session/', 'mqtt/context.ts', 'mqtt/retained/', 'mqtt/topic/', 'mqtt/codec/'] },
    {
      part: 'mqtt/session/',
      mayImport: ['mqtt/context.ts', 'mqtt/window/', 'mqtt/memory/', 'mqtt/presence/', 'mqtt/retained/', 'mqtt/topic/', 'mqtt/codec/'],
    },
    { part: 'mqtt/context.ts', mayImport: ['mqtt/memory/', 'mqtt/presence/', 'mqtt/retained/', 'mqtt/topic/', 'mqtt/codec/'] },
    { part: 'mqtt/memory/', mayImport: ['mqtt/presence/'] },
    { part: 'mqtt/window/', mayImport: ['mqtt/codec/'] },
    { part: 'mqtt/presence/', mayImport: [] },
    { part: 'mqtt/retained/', mayImport: [] },
    { part: 'mqtt/topic/', mayImport: [] },
    { part: 'mqtt/codec/', mayImport: [] },
    { part: 'kafka/', mayImport: ['*'] },
    { part: 'kafka/transaction/', mayImport: ['kafka/group/', 'kafka/produce/', 'kafka/topic/', 'kafka/cluster/', ...KAFKA_GROUND] },
    { part: 'kafka/share/', mayImport: ['kafka/group/', 'kafka/fetch/', 'kafka/topic/', 'kafka/record/', ...KAFKA_GROUND] },
    { part: 'kafka/offsets-topic/', mayImport: ['kafka/group/', 'kafka/fetch/', 'kafka/topic/', 'kafka/record/', ...KAFKA_GROUND] },
    {
      part: 'kafka/mirror/',
      mayImport: [
        'kafka/client/',
        'kafka/copy/',
        'kafka/share/',
        'kafka/group/',
        'kafka/fetch/',
        'kafka/topic/',
        'kafka/record/',
        ...KAFKA_GROUND,
      ],
    },
    {
      part: 'kafka/client/',
      mayImport: [
        'kafka/connection/',
        'kafka/security/',
        'kafka/group/',
        'kafka/produce/',
        'kafka/fetch/',
        'kafka/topic/',
        'kafka/record/',
        'kafka/codec/',
      ],
    },
    {
      part: 'kafka/copy/',
      mayImport: ['kafka/transaction/', 'kafka/share/', 'kafka/group/', 'kafka/fetch/', 'kafka/topic/', 'kafka/record/', ...KAFKA_GROUND],
    },
    { part: 'kafka/connection/', mayImport: ['kafka/quota/', 'kafka/security/', 'kafka/cluster/', ...KAFKA_GROUND] },
    { part: 'kafka/group/', mayImport: ['kafka/fetch/', 'kafka/topic/', 'kafka/cluster/', ...KAFKA_GROUND] },
    { part: 'kafka/produce/', mayImport: ['kafka/topic/', 'kafka/record/', ...KAFKA_GROUND] },
    { part: 'kafka/fetch/', mayImport: ['kafka/topic/', 'kafka/cluster/', 'kafka/record/', ...KAFKA_GROUND] },
    { part: 'kafka/quota/', mayImport: ['kafka/security/', 'kafka/topic/', ...KAFKA_GROUND] },
    { part: 'kafka/security/', mayImport: ['kafka/topic/', ...KAFKA_GROUND] },
    { part: 'kafka/topic/', mayImport: ['kafka/cluster/', ...KAFKA_GROUND] },
    { part: 'kafka/cluster/', mayImport: KAFKA_GROUND },
    { part: 'kafka/context.ts', mayImport: [] },
    { part: 'kafka/audit-entry.ts', mayImport: ['kafka/service.ts', 'kafka/codec/'] },
    { part: 'kafka/service.ts', mayImport: ['kafka/codec/'] },
    { part: 'kafka/record/', mayImport: [] },
    { part: 'kafka/codec/', mayImport: [] },
    ...tiered(
      ['amqp/codec/'],
      ['amqp/'],
      ['amqp/topology/'],
      ['amqp/routing/'],
      ['amqp/stream/', 'amqp/delayed/', 'amqp/reply/'],
      ['amqp/topic/'],
      ['amqp/channel/', 'amqp/transfer/'],
      ['amqp/connection/'],
      ['amqp/admin/'],
      ['amqp/management/'],
      ['amqp/compose.ts'],
    ),
    ...tiered(
      ['rocketmq/'],
      ['rocketmq/connection/', 'rocketmq/group/'],
      ['rocketmq/produce/', 'rocketmq/consume/', 'rocketmq/admin/'],
      ['rocketmq/server.ts'],
      ['rocketmq/compose.ts'],
    ),
  ],
}

/** Folders whose sub-folders are alternatives: they never import each other, only what their parent folder holds. */
export const FOLDERS_OF_ALTERNATIVES: readonly string[] = [
  'src/raft/log',
  'src/storage',
  'src/protocol',
  'src/broker/security',
  'src/schema',
  'src/connector/sink',
  'src/connector/source',
]

/**
 * Where a third-party package may be imported in src and roles: path prefixes, or '*' and a suffix. A new one needs a reason in
 * docs/decisions.
 */
export const PACKAGES: Readonly<Record<string, readonly string[]>> = {
  rocksdb: ['src/runtime/rocksdb/'],
  'level-rocksdb': ['src/runtime/rocksdb/'],
  'smol-toml': ['src/runtime/', 'roles/'],
  'prom-client': ['src/runtime/', 'src/server/'],
  ws: ['src/runtime/'],
  hono: ['src/server/', 'src/protocol/amqp/management/app.ts'],
  '@hono/node-server': ['src/server/', 'roles/wiring/admin.ts'],
  zod: [
    'src/contract/http/',
    'src/contract/resource/',
    'src/cli/admin/resource-commands.ts',
    'src/server/admin/',
    'src/server/audit/',
    'src/connector/',
    'src/protocol/amqp/management/',
    '*-admin.ts',
  ],
  '@asteasolutions/zod-to-openapi': ['src/server/admin/api-document.ts'],
  '@grpc/grpc-js': ['src/server/grpc/'],
  'mqtt-packet': [
    'src/protocol/mqtt/codec/',
    'src/connector/source/mqtt/',
    'src/connector/bridge/',
    'roles/command/mqtt-user-properties.ts',
    'src/runtime/web-socket/connect-gate.ts',
  ],
  mqtt: ['src/console/', 'roles/command/mqtt-', 'src/connector/sink/mqtt/'],
  pg: ['src/runtime/sql/'],
  mysql2: ['src/runtime/sql/'],
  redis: ['src/runtime/source/', 'src/runtime/backend/', 'src/connector/sink/redis/'],
  amqplib: ['src/connector/sink/rabbitmq/'],
  mongodb: ['src/connector/sink/mongodb/'],
  'hyparquet-writer': ['src/connector/sink/files/'],
  '@aws-sdk/credential-provider-http': ['src/runtime/backend/aws-role.ts'],
  '@smithy/credential-provider-imds': ['src/runtime/backend/aws-role.ts'],
  ldapts: ['src/runtime/source/'],
  '@node-rs/bcrypt': ['src/runtime/node-hashing.ts'],
  '@node-rs/argon2': ['src/runtime/node-hashing.ts'],
  '@marcbachmann/cel-js': ['src/search/expression.ts', 'src/search/cel-', 'src/search/function/functions.ts'],
  cborg: ['src/schema/format/cbor.ts'],
  'lossless-json': ['src/base/value/', 'src/console/'],
  jose: ['src/base/token/'],
  'openid-client': ['src/server/admin/sso/issuer-client.ts'],
  re2js: ['src/base/text/'],
  protobufjs: ['src/contract/proto/', 'src/schema/protobuf/'],
  preact: ['src/console/'],
}

/** Browser entry points. They run on import, and no other module imports them. */
export const PAGES: readonly string[] = ['src/console/console.tsx', 'src/console/api-docs.tsx']

/** Where Node's modules and the globals below may be used: everything else runs unchanged in the simulator. */
export const EFFECTS_ALLOWED: readonly string[] = [
  'src/runtime/',
  'src/server/grpc/',
  'src/console/',
  // Uses Date and Intl only with an explicit time, zone and locale, except to name the machine's zone in the migration.
  'src/search/function/time-zone.ts',
  // Calls zlib synchronously, which is deterministic. The search thread runs it too, and has no ports.
  'src/schema/format/sparkplug-compression.ts',
  'roles/embed/',
  'roles/main.ts',
  'roles/config-thread.ts',
  'roles/search-thread.ts',
  'roles/ports.ts',
  'roles/run-node.ts',
  'roles/robustmq.cts',
]

/** Globals with side effects or nondeterministic results, and their replacements. */
export const BANNED_GLOBALS: ReadonlyMap<string, string> = new Map([
  ['Date', 'the Clock port'],
  ['performance', 'the Clock port'],
  ['setTimeout', 'Clock.after'],
  ['setInterval', 'Clock.after'],
  ['setImmediate', 'Clock.endOfTurn'],
  ['clearTimeout', 'Timer.cancel'],
  ['clearInterval', 'Timer.cancel'],
  ['clearImmediate', 'Timer.cancel'],
  ['crypto', 'the Random port'],
  ['process', 'a port or an argument'],
  ['console', 'the Logger port'],
  ['fetch', 'a port'],
  ['WebSocket', 'the Network port'],
  ['WeakRef', 'an owner that lets go'],
  ['FinalizationRegistry', 'an owner that lets go'],
  ['Intl', 'comparison by code unit'],
  ['globalThis', 'an argument'],
  ['global', 'an argument'],
])

/** Members banned on whatever object: their result depends on the locale of the machine. */
export const BANNED_MEMBERS: readonly string[] = [
  'localeCompare',
  'toLocaleString',
  'toLocaleDateString',
  'toLocaleTimeString',
  'toLocaleLowerCase',
  'toLocaleUpperCase',
]

/** Names that src/protocol may not use, with the method of `ClientScope` that applies their rule to every protocol. */
export const BANNED_IN_PROTOCOLS: readonly (readonly [names: RegExp, instead: string])[] = [
  [/^(disk|memory)Alarm$|^RateLimit$/i, 'charge or gate'],
  [/^(PayloadGuard|SchemaGuards|guards?|guardOf|onInvalid|retainedQuota)$/, 'admit or validate'],
  [/^(flapping|banOf)$/i, 'ClientScopes.open'],
  [/^areDenialsCacheable$/, 'may'],
]

/** Files whose consumer requires a default export. */
export const DEFAULT_EXPORT_DEMANDED: readonly string[] = ['scripts/run-tests/reporter.mjs']

/** Words that name no responsibility. A file or folder may not end in one. */
export const EMPTY_NAMES: readonly string[] = ['util', 'helper', 'common', 'misc', 'manager', 'data', 'info', 'handle2']

/** Maximum lines of code in a file, by path prefix. Generous, because a long cohesive file reads better than fragments that only call each other. */
export const FILE_LINES_MAX: readonly (readonly [string, number])[] = [
  ['src/', 800],
  ['roles/', 800],
  ['scripts/', 800],
  ['test/', 1000],
]

export const FUNCTION_LINES_MAX = 70

/** Functions here construct components in order. They have no length limit, because they read best as one list. */
export const WIRING = 'roles/compose/'

/** The resolver's inputs, Kafka's broker defaults, and the estimate of a node's open files. */
export const RETENTION_DEFAULTS_ALLOWED = [
  'src/contract/topic/policy-inputs.ts',
  'src/protocol/kafka/topic/setting/',
  'roles/compose/node.ts',
]
