// SPDX-License-Identifier: Apache-2.0
// Draws requests for the admin routes that change something, and says why the others are left out.
import type { AdminRequest } from '../operation/admin-client.ts'
import type { SimRandom } from '../world/random.ts'
import { PASSWORD, TENANT } from './installation.ts'
import { drawColumns, drawRule, drawTopicTable, FILTERS } from './key-generators.ts'
import { SHARED_SUBSCRIPTION, TOPICS, USERS } from './tenant-state.ts'

type Draw = (random: SimRandom) => AdminRequest

const named =
  (names: readonly string[], body?: (random: SimRandom) => object, param = 'name'): Draw =>
  (random) => ({ params: { [param]: random.pick(names) }, ...(body && { body: body(random) }) })
const ofUser = (body?: (random: SimRandom) => object): Draw => named(USERS, body, 'username')
const withBody =
  (body: (random: SimRandom) => object): Draw =>
  (random) => ({ body: body(random) })
const bare: Draw = () => ({})

const ENTRIES = ['a', 'b']
const QUEUES = ['work', 'graveyard', 'unrouted', 'cache']
const POLICIES = ['letters', 'alternate', 'extra']
const KAFKA_TOPICS = ['orders', 'ledger', 'ticks']
const PATTERNS = ['.*', '.*', '', '^probe$']
const BINDINGS = [
  { source: 'dead', destination: 'graveyard' },
  { source: 'fallback', destination: 'unrouted' },
]
const BAN = { kind: 'username', value: 'bob' }

const drawEntry = (random: SimRandom) => ({ order: random.pick([1, 100]), settings: drawTopicTable(random) })
const drawQuotas = (random: SimRandom) => ({
  settings: drawColumns(random, 'tenant', ['storedBytes', 'onFull', 'countAllBytes']),
})
const drawPatterns = (random: SimRandom) => ({ configure: '', write: random.pick(PATTERNS), read: random.pick(PATTERNS) })
const drawPolicy = (random: SimRandom) => ({
  pattern: random.pick(['^work$', '^(work|jobs)$', '^events$', '^(work|jobs|events)$']),
  priority: random.pick([0, 5]),
  definition: {
    ...random.pick([{}, { 'dead-letter-exchange': 'dead' }, { 'dead-letter-exchange': 'daed' }, { 'alternate-exchange': 'events' }]),
    ...random.pick([
      { 'max-length': 3 },
      { 'max-length': 3 },
      { 'max-length-bytes': 12 },
      { 'message-ttl': 2_000 },
      { 'max-length': 1_000_000 },
    ]),
  },
})
const drawKafkaSettings = (random: SimRandom) =>
  random.pick([
    { 'retention.ms': 2_000 },
    { 'retention.ms': null },
    { 'retention.ms': -1 },
    { 'retention.bytes': 100 },
    { 'cleanup.policy': 'compact' },
  ])
const ofTopicPermission =
  (body?: object): Draw =>
  (random) => ({ params: { username: random.pick(USERS), exchange: 'amq.topic' }, ...(body && { body }) })

/** These are sent in `default` or in the tenant. */
export const TENANT_ROUTES: Readonly<Record<string, Draw>> = {
  'DELETE /retained': (random) => ({ query: { topic: random.pick(FILTERS) } }),
  'DELETE /retained/{topic}': named(['state/1'], undefined, 'topic'),
  'POST /users': withBody((random) => ({
    username: random.pick(USERS),
    password: PASSWORD,
    superuser: random.chance(0.2),
    allowAnonymous: random.chance(0.3),
  })),
  'PUT /users/{username}': ofUser((random) => ({ superuser: random.chance(0.5) })),
  'DELETE /users/{username}': ofUser(),
  'PUT /rules/{name}': named(['first', 'second', 'third'], (random) => ({ order: random.pick([1, 60]), ...drawRule(random) })),
  'DELETE /rules/{name}': named(['first', 'second']),
  'PUT /anonymous-access': bare,
  'DELETE /anonymous-access': bare,
  'POST /bans': withBody(() => BAN),
  'DELETE /bans/{kind}/{value}': () => ({ params: BAN }),
  'DELETE /sessions/{clientId}': named(['erp'], undefined, 'clientId'),
  'DELETE /shared-groups/{name}': named([SHARED_SUBSCRIPTION]),
  'DELETE /clients/{clientId}': named(['erp'], undefined, 'clientId'),
  'DELETE /clients': () => ({ query: { username: 'ann' } }),
  'POST /amqp/vhosts': withBody(() => ({ name: 'staging' })),
  'PUT /amqp/vhosts/{name}': named(['/', 'staging'], (random) => ({ description: String(random.uint32()) })),
  'DELETE /amqp/vhosts/{name}': named(['/', 'staging']),
  'PUT /amqp/policies/{name}': named(POLICIES, drawPolicy),
  'DELETE /amqp/policies/{name}': named(POLICIES),
  'POST /amqp/queues': withBody((random) => ({ name: random.pick(QUEUES), arguments: { 'x-max-length': 1 } })),
  'DELETE /amqp/queues/{name}': named(QUEUES),
  'DELETE /amqp/queues/{name}/messages': named(QUEUES),
  'DELETE /amqp/queues/{name}/dead-letters': named(QUEUES),
  'POST /amqp/queues/{name}/move': named(['work'], () => ({ to: 'graveyard', count: 2 })),
  'POST /amqp/exchanges': withBody(() => ({ name: 'daed', type: 'direct' })),
  'DELETE /amqp/exchanges/{name}': named(['dead', 'fallback', 'events']),
  'POST /amqp/bindings': withBody(() => ({ source: 'events', destination: 'work', routingKey: 'new' })),
  'POST /amqp/bindings/delete': withBody((random) => random.pick(BINDINGS)),
  'PUT /amqp/permissions/{username}': ofUser(drawPatterns),
  'DELETE /amqp/permissions/{username}': ofUser(),
  'POST /amqp/permissions/{username}/lift': ofUser(),
  'PUT /amqp/topic-permissions/{username}/{exchange}': ofTopicPermission({ write: '^plant\\.', read: '^office\\.' }),
  'DELETE /amqp/topic-permissions/{username}/{exchange}': ofTopicPermission(),
  'POST /amqp/definitions': withBody((random) =>
    random.chance(0.5)
      ? { policies: [{ name: random.pick(POLICIES), ...drawPolicy(random) }] }
      : { permissions: [{ user: random.pick(USERS), ...drawPatterns(random) }] },
  ),
  'POST /resources': withBody((random) => ({
    items: random.pick([
      [{ resource: 'policies', item: { name: random.pick(POLICIES), ...drawPolicy(random) } }],
      [{ resource: 'topic-settings', item: { name: random.pick(ENTRIES), ...drawEntry(random) } }],
      [{ resource: 'permissions', item: { username: random.pick(USERS), ...drawPatterns(random) } }],
      ['first', 'second'].map((name) => ({ resource: 'acl-rules', item: { name, order: random.pick([1, 60]), ...drawRule(random) } })),
    ]),
  })),
  'POST /rocketmq/topics': withBody((random) => ({ name: 'readings', filter: random.pick(FILTERS) })),
  'DELETE /rocketmq/topics/{name}': named(['readings']),
  'PATCH /rocketmq/groups/{name}': named(['billing'], () => ({ attemptsMax: 1 })),
  'DELETE /rocketmq/groups/{name}': named(['billing']),
  'POST /rocketmq/groups/{name}/reset': named(['billing'], (random) => ({ to: random.pick(['earliest', 'latest']) })),
  'POST /kafka/topics': withBody((random) => ({
    name: random.pick(['orders', 'invoices']),
    partitions: 1,
    settings: { 'retention.ms': 2_000 },
  })),
  'PATCH /kafka/topics/{name}': named(KAFKA_TOPICS, (random) =>
    random.chance(0.2) ? { partitions: 2 } : { settings: drawKafkaSettings(random) },
  ),
  'DELETE /kafka/topics/{name}': named(KAFKA_TOPICS),
  'POST /kafka/views': withBody((random) => ({ name: random.pick(['telemetry', 'offices']), filter: random.pick(FILTERS) })),
  'DELETE /kafka/views/{name}': named(['telemetry']),
  'PUT /kafka/quotas/{entity}': () => ({ params: { entity: 'client-id=idle' }, body: { producerByteRate: 1000 } }),
  'DELETE /kafka/quotas/{entity}': () => ({ params: { entity: 'client-id=idle' } }),
  'PUT /kafka/group-settings/{group}': () => ({ params: { group: 'audit' }, body: { settings: { 'share.delivery.count.limit': 3 } } }),
  'DELETE /kafka/group-settings/{group}': () => ({ params: { group: 'audit' } }),
  'POST /kafka/acls': withBody((random) => ({
    resourceType: 'topic',
    name: 'probe',
    principal: random.pick(USERS),
    operation: random.pick(['read', 'write', 'all']),
    permission: random.pick(['allow', 'deny']),
  })),
  'DELETE /kafka/acls': (random) => ({ query: { principal: random.pick(USERS) } }),
  'DELETE /kafka/groups/{name}': named(['audit']),
  'POST /kafka/groups/{name}/reset': named(['audit'], (random) => ({ to: random.pick(['earliest', 'latest', 3, '2099-01-01T00:00:00Z']) })),
  'DELETE /topics/{topic}': named(TOPICS, undefined, 'topic'),
  'PUT /topic-settings/{name}': named(ENTRIES, drawEntry),
  'PATCH /topic-settings/{name}': named(ENTRIES, drawEntry),
  'DELETE /topic-settings/{name}': named(ENTRIES),
  'POST /handovers/force': withBody(() => ({ filter: '#' })),
}

export const CLUSTER_ROUTES: Readonly<Record<string, Draw>> = {
  'POST /config/rollback': withBody((random) => ({ version: random.pick([0, 0, 1, 2]) })),
  'POST /tenants': withBody((random) => ({ name: TENANT, ...drawQuotas(random) })),
  'PUT /tenants/{name}': named([TENANT], drawQuotas),
  'PATCH /tenants/{name}': named([TENANT], drawQuotas),
  'DELETE /tenants/{name}': () => ({ params: { name: TENANT }, query: { confirm: TENANT } }),
  'PUT /tenants/{name}/suspend': named([TENANT]),
  'DELETE /tenants/{name}/suspend': named([TENANT]),
  'POST /splits': withBody((random) => ({
    kind: random.pick(['stripes', 'stripes', 'data-groups']),
    to: random.pick([2, 4]),
    force: true,
  })),
  'DELETE /splits': bare,
  'POST /cluster/finalize': bare,
  'PUT /log-level': withBody(() => ({ level: 'info' })),
}

/** The run itself sends these: the first with the drawn keys, the others while a change is held. */
export const OTHER_DRAWN_ROUTES = ['PATCH /config', 'POST /changes/{id}/confirm', 'POST /changes/{id}/undo']

export const UNDRAWN_ROUTES: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/ \/(login|logout|me|operators|api-keys|sso|sso-sessions)\b/, 'concerns operators, not clients or messages'],
  [/^POST \/(publish|ingest)|^POST .*\/messages$|\/(redrive|replay)$|^POST \/(messages|kafka|amqp)\/import$/, 'only adds messages'],
  [/^POST \/(connector-preview|schemas\/\{name\}\/check)$/, 'changes nothing'],
  [/connections\/\{id\}$/, 'names an open connection, which loses nothing that was acknowledged'],
  [/ \/nodes\//, 'needs a cluster; sim/operation drains and removes nodes under a ledger'],
  [/ \/(connectors|links)\//, 'needs a target outside the node; the tests of connectors cover its holds'],
  [/ \/archives\//, 'needs an archive; sim/archive and sim/retention have those'],
  [/^POST \/backups\/points$/, 'needs an archive, and only adds a recovery point; sim/points has those'],
  [/ \/backups\/rescues\b/, 'needs a backup, and only adds an object or messages; cluster/backups has those'],
  [/^DELETE \/trial$/, 'needs a restored copy, and starts its work on targets outside the node'],
  [/ \/(schemas\/|schema-registry$)/, 'decides which new messages are accepted, and touches no stored one'],
  [/ \/(delayed|moves)\/\{id\}$|\/transactions\/\{id\}\/abort$/, 'cancels one named operation whose messages cannot be read yet'],
  [/ \/logs\/\{log\}\/damaged$/, 'needs corrupt files; cluster/disk/damage has those'],
]
