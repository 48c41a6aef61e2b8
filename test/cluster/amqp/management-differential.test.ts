// SPDX-License-Identifier: Apache-2.0
// The management API answers as that of RabbitMQ 4.2 does, in status codes, errors and the fields that tools read. So does rabbitmqadmin.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { SimRandom } from '../../sim/world/random.ts'
import { until } from '../eventually.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { connectAmqp, openChannel } from './amqp-nodes.ts'
import { type Answer, get, ManagementClient, message, type Row, startManagedNode } from './management-client.ts'
import { findReferenceRabbitmq, launchRabbitmq } from './rabbitmq-server.ts'

const GUEST = '[security]\nallow_anonymous = false\n[[security.users]]\nuser_name = "guest"\npassword = "guest"\ntags = ["administrator"]\n'

const QUEUE = 'name vhost type durable auto_delete exclusive arguments'
const DEPTH = 'name messages messages_ready messages_unacknowledged consumers'
const APPLIED = 'policy effective_policy_definition delivery_limit'
const EXCHANGE = 'name vhost type durable auto_delete internal arguments'
const BINDING = 'source vhost destination destination_type routing_key arguments'
const VHOST = 'name description tags tracing default_queue_type'
const POLICY = 'name vhost pattern apply-to priority definition'
const PERMISSION = 'user vhost configure write read'
const TOPIC_PERMISSION = 'user vhost exchange write read'
const NODE =
  'type running partitions being_drained mem_alarm disk_free_alarm uptime:type processors:type ' +
  'mem_used:type mem_limit:type disk_free:type disk_free_limit:type'
const CHANNEL =
  'number vhost user state confirm transactional consumer_count prefetch_count messages_unacknowledged ' +
  'messages_unconfirmed messages_uncommitted acks_uncommitted name:type connection_details.peer_host'
const CONSUMER =
  'consumer_tag queue ack_required exclusive prefetch_count arguments active activity_status consumer_timeout ' +
  'channel_details.number channel_details.user channel_details.peer_port:type'
const MESSAGE = 'payload_bytes redelivered exchange routing_key message_count properties payload payload_encoding'
const PAGE = 'page page_count page_size item_count filtered_count total_count items'
const ALL = { configure: '.*', write: '.*', read: '.*' }
const PROPERTIES = {
  content_type: 'text/plain',
  content_encoding: 'utf-8',
  headers: { text: 'é', count: 7, share: 0.5, flag: true, list: [1, 'a'], nested: { a: 1 } },
  delivery_mode: 2,
  priority: 3,
  correlation_id: 'c',
  reply_to: 'r',
  expiration: '600000',
  message_id: 'm',
  timestamp: 1_700_000_000,
  type: 't',
  user_id: 'guest',
  app_id: 'a',
}

/** A request, the fields of the answer to compare, and the body. Of 'uptime:type', only the type is compared. */
type Step = readonly [call: string, fields?: string, body?: object | string]

const SCRIPTS: Readonly<Record<string, readonly Step[]>> = {
  'virtual hosts': [
    ['GET /vhosts/shop'],
    ['PUT /vhosts/shop', '', {}],
    ['GET /vhosts/shop', VHOST],
    ['PUT /vhosts/a%2Fb%20%C3%A9%25', '', { description: 'odd', tags: 'x, y', default_queue_type: 'quorum', tracing: false }],
    ['GET /vhosts/a%2Fb%20%C3%A9%25', VHOST],
    ['PUT /queues/a%2Fb%20%C3%A9%25/q', '', { durable: true }],
    ['GET /queues/a%2Fb%20%C3%A9%25/q', QUEUE],
    ['PUT /vhosts/a%2Fb%20%C3%A9%25', '', { description: 'changed', tags: ['z'], default_queue_type: 'classic' }],
    ['GET /vhosts/a%2Fb%20%C3%A9%25', VHOST],
    ['GET /vhosts', 'name'],
    ['GET /vhost-limits/shop', 'value'],
    ['DELETE /vhosts/a%2Fb%20%C3%A9%25'],
    ['DELETE /vhosts/a%2Fb%20%C3%A9%25'],
    ['GET /queues/a%2Fb%20%C3%A9%25'],
    ['GET /nothing'],
    ['PATCH /queues'],
  ],
  queues: [
    ['PUT /queues/shop/plain', '', {}],
    ['PUT /queues/shop/plain'],
    ['PUT /queues/shop/plain', '', { durable: true }],
    ['PUT /queues/shop/Quorum', '', { durable: 'true', auto_delete: 'false', arguments: { 'x-queue-type': 'quorum' } }],
    ['PUT /queues/shop/stream', '', { durable: true, arguments: { 'x-queue-type': 'stream' } }],
    ['PUT /queues/shop/a%2Fb%20c%2B%2525%3F%23', '', { type: '', durable: true, arguments: { 'x-message-ttl': 60_000, own: [1] } }],
    ['PUT /queues/shop/bad', '', { arguments: { 'x-message-ttl': 'soon' } }],
    ['PUT /queues/shop/bad', '', '{"durable": tru'],
    ['PUT /queues/shop/amq.mine', '', {}],
    ['PUT /queues/nowhere/q', '', {}],
    ['GET /queues/shop/', QUEUE],
    ['GET /queues?unknown=1', QUEUE],
    ['GET /queues/shop/a%2Fb%20c%2B%2525%3F%23/', QUEUE],
    ['GET /queues/shop/missing'],
    ['GET /queues/shop?sort=name&sort_reverse=true&columns=name,type', QUEUE],
    ['GET /queues/shop?page=1&page_size=3&columns=name', PAGE],
    ['GET /queues/shop?page=2&page_size=3&columns=name', PAGE],
    ['GET /queues/shop?page=2&page_size=4&columns=name', PAGE],
    ['GET /queues/shop?page=3&page_size=3'],
    ['GET /queues/shop?page=0'],
    ['GET /queues/shop?page=1&page_size=501'],
    ['GET /queues/shop?page=1&name=UOR&columns=name', PAGE],
    ['GET /queues/shop?page=1&use_regex=true&pagination=false&name=%5E(q%7Cp)&page_size=100&columns=name', PAGE],
    ['GET /queues/shop?page=1&use_regex=true&name=%5E(%3F!plain).*m%24&columns=name', PAGE],
    ['GET /queues/shop?page=1&name=nothing', PAGE],
    ['DELETE /queues/shop/stream'],
    ['DELETE /queues/shop/stream'],
  ],
  'exchanges and bindings': [
    ['PUT /exchanges/shop/events', '', { type: 'topic', durable: true }],
    ['PUT /exchanges/shop/events', '', { type: 'topic', durable: true }],
    ['PUT /exchanges/shop/events', '', { type: 'fanout', durable: true }],
    ['PUT /exchanges/shop/inner', '', { internal: true, arguments: { 'alternate-exchange': 'events' } }],
    ['PUT /exchanges/shop/bad', '', { type: 'unknown' }],
    ['PUT /exchanges/shop/amq.mine', '', { type: 'direct' }],
    ['PUT /exchanges/shop/amq.default', '', { type: 'direct' }],
    ['GET /exchanges/shop', EXCHANGE],
    ['GET /exchanges/shop/amq.default', EXCHANGE],
    ['GET /exchanges/shop/missing'],
    ['POST /bindings/shop/e/events/q/plain', '', { routing_key: 'a b/c~#*.é_-!' }],
    ['POST /bindings/shop/e/events/q/plain', '', { routing_key: 'order.*' }],
    ['POST /bindings/shop/e/events/q/plain', '', {}],
    ['POST /bindings/shop/e/events/e/inner', '', { routing_key: '#' }],
    ['POST /bindings/shop/e/missing/q/plain', '', {}],
    ['POST /bindings/shop/e/events/q/missing', '', {}],
    ['POST /bindings/shop/e/amq.default/q/plain', '', {}],
    ['GET /bindings/shop', `${BINDING} properties_key`],
    ['GET /bindings/shop/e/events/q/plain', `${BINDING} properties_key`],
    ['GET /bindings/shop/e/events/q/missing', BINDING],
    ['GET /bindings/shop/e/events/q/plain/~', BINDING],
    ['GET /queues/shop/plain/bindings', BINDING],
    ['GET /exchanges/shop/inner/bindings/destination', BINDING],
    ['GET /exchanges/shop/events/bindings/source', BINDING],
    ['DELETE /bindings/shop/e/events/q/plain/a%2Bb%252Fc%257E%2523%252A.%25C3%25A9_-%2521'],
    ['DELETE /bindings/shop/e/events/q/plain/~'],
    ['DELETE /bindings/shop/e/events/q/plain/~'],
    ['DELETE /bindings/shop/e/amq.default/q/plain/plain'],
    ['DELETE /exchanges/shop/events?if-unused=true'],
    ['DELETE /bindings/shop/e/events/e/inner/%23'],
    ['DELETE /exchanges/shop/amq.direct'],
    ['DELETE /exchanges/shop/missing'],
    ['GET /bindings', BINDING],
  ],
  messages: [
    ['POST /exchanges/shop/events/publish', 'routed', message('order.new', 'héllo', PROPERTIES)],
    ['POST /exchanges/shop/amq.default/publish', 'routed', { ...message('plain', '/wAB'), payload_encoding: 'base64' }],
    ['POST /exchanges/shop/amq.default/publish', 'routed', message('plain', '')],
    ['POST /exchanges/shop/events/publish', 'routed', message('nobody')],
    ['POST /exchanges/%2F/amq.topic/publish', 'routed', message('nobody')],
    ['POST /exchanges/shop/inner/publish', '', message('k')],
    ['POST /exchanges/shop/missing/publish', '', message('k')],
    ['POST /exchanges/shop/events/publish', '', message('k', 'x', { user_id: 'other' })],
    ['POST /exchanges/shop/events/publish', '', message('k', 'x', { expiration: 'soon' })],
    ['POST /exchanges/shop/events/publish', '', { routing_key: 'k', payload: 'x' }],
    ['POST /exchanges/shop/events/publish', '', { ...message('k'), payload: { a: 1 } }],
    ['POST /exchanges/shop/events/publish', '', { ...message('k', '!!'), payload_encoding: 'base64' }],
    ['DELETE /queues/shop/plain?if-empty=true'],
    ['POST /queues/shop/plain/get', MESSAGE, get('ack_requeue_true')],
    ['POST /queues/shop/plain/get', MESSAGE, { count: '2', ackmode: 'reject_requeue_true', encoding: 'base64', truncate: 2 }],
    ['POST /queues/shop/plain/get', MESSAGE, get('ack_requeue_false', 1)],
    ['POST /queues/shop/plain/get', '', { count: 1 }],
    ['POST /queues/shop/missing/get', '', get('ack_requeue_true')],
    ['DELETE /queues/shop/plain/contents'],
    ['DELETE /queues/shop/missing/contents'],
    ['POST /queues/shop/plain/get', MESSAGE, get('ack_requeue_false')],
    [
      'PUT /queues/shop/full',
      '',
      {
        arguments: {
          'x-max-length': 1,
          'x-overflow': 'reject-publish',
          'x-dead-letter-exchange': '',
          'x-dead-letter-routing-key': 'plain',
        },
      },
    ],
    ['POST /exchanges/shop/amq.default/publish', 'routed', message('full', 'first')],
    ['POST /exchanges/shop/amq.default/publish', 'routed', message('full', 'second')],
    ['POST /queues/shop/full/get', MESSAGE, get('reject_requeue_false')],
    ['GET /queues/shop/plain', DEPTH],
    ['POST /queues/shop/plain/get', 'payload routing_key', get('ack_requeue_false')],
  ],
  'the start of an NServiceBus endpoint': [
    ['GET /overview', 'disable_stats'],
    ['GET /queues/shop/Quorum', APPLIED],
    [
      'PUT /policies/shop/nsb',
      '',
      { pattern: '^Quorum$', 'apply-to': 'quorum_queues', priority: 0, definition: { 'delivery-limit': 100_000 } },
    ],
    ['GET /queues/shop/Quorum', APPLIED],
    ['PUT /policies/shop/nsb', '', { pattern: '^Quorum$', 'apply-to': 'quorum_queues', definition: { 'delivery-limit': -1 } }],
    ['GET /queues/shop/Quorum', APPLIED],
    ['GET /queues/shop/plain', APPLIED],
    ['GET /health/checks/alarms', 'status'],
  ],
  policies: [
    ['PUT /policies/shop/short', '', { pattern: '^pl', priority: 2, definition: { 'max-length': 2 } }],
    ['PUT /policies/shop/bad', '', { pattern: '^pl', definition: {} }],
    ['PUT /policies/shop/bad', '', { pattern: '(', definition: { 'max-length': 2 } }],
    ['PUT /policies/shop/bad', '', { pattern: '^pl', definition: { 'max-length': 'two' } }],
    ['PUT /policies/nowhere/p', '', { pattern: '^pl', definition: { 'max-length': 2 } }],
    ['PUT /operator-policies/shop/cap', '', { pattern: '^pl', 'apply-to': 'queues', definition: { 'max-length': 1 } }],
    ['GET /policies', POLICY],
    ['GET /operator-policies/shop', POLICY],
    ['GET /policies/shop/short', POLICY],
    ['GET /queues/shop/plain', `${APPLIED} operator_policy`],
    ['DELETE /operator-policies/shop/cap'],
    ['DELETE /policies/shop/short'],
    ['DELETE /policies/shop/short'],
    ['GET /policies/shop/short'],
    ['GET /queues/shop/plain', APPLIED],
  ],
  'users and permissions': [
    ['PUT /users/ann', '', { password: 'pw', tags: 'management, own' }],
    ['PUT /users/ann', '', { password: 'pw', tags: ['monitoring'] }],
    ['PUT /users/bob', '', { password: 'pw' }],
    ['GET /users/ann', 'name tags'],
    ['GET /users', 'name tags'],
    ['PUT /permissions/shop/ann', '', ALL],
    ['PUT /permissions/shop/ann', '', { configure: '', write: '^(amq\\.gen.*|a|b)$', read: 'spring\\.gen.*' }],
    ['PUT /permissions/shop/ann', '', { ...ALL, read: '(' }],
    ['PUT /permissions/shop/ann', '', { read: '.*' }],
    ['PUT /permissions/shop/bob', '', ALL],
    ['PUT /permissions/nowhere/ann', '', ALL],
    ['GET /permissions/shop/ann', PERMISSION],
    ['GET /users/ann/permissions', PERMISSION],
    ['DELETE /permissions/shop/ann'],
    ['DELETE /permissions/shop/ann'],
    ['GET /permissions/shop/ann'],
    ['DELETE /users/ann'],
    ['DELETE /users/ann'],
    ['GET /users/ann'],
  ],
  'topic permissions': [
    ['PUT /users/tom', '', { password: 'pw', tags: '' }],
    ['GET /topic-permissions/shop/tom'],
    ['DELETE /topic-permissions/shop/tom'],
    ...['a', 'a', 'b/c', 'd'].map(
      (exchange): Step => ['PUT /topic-permissions/shop/tom', '', { exchange, write: '^{username}', read: '' }],
    ),
    ['PUT /topic-permissions/%2F/tom', '', { exchange: 'amq.topic', ...ALL }],
    ['PUT /topic-permissions/shop/tom', '', { exchange: 'a', write: '(', read: '' }],
    ['PUT /topic-permissions/shop/tom', '', ALL],
    ['PUT /topic-permissions/shop/nobody', '', { exchange: 'a', ...ALL }],
    ['PUT /topic-permissions/nowhere/tom', '', { exchange: 'a', ...ALL }],
    ['GET /topic-permissions?sort=exchange', TOPIC_PERMISSION],
    ['GET /vhosts/%2F/topic-permissions', TOPIC_PERMISSION],
    ['GET /users/nobody/topic-permissions'],
    ['DELETE /topic-permissions/shop/tom/b%2Fc'],
    ['DELETE /topic-permissions/shop/tom/b%2Fc'],
    ['GET /topic-permissions/shop/tom', TOPIC_PERMISSION],
    ['DELETE /topic-permissions/shop/tom'],
    ['GET /users/tom/topic-permissions', TOPIC_PERMISSION],
    ['GET /users/without-permissions', 'name'],
    ['POST /users/bulk-delete', '', { users: ['tom', 'nobody'] }],
    ['GET /topic-permissions', TOPIC_PERMISSION],
    ['GET /users', 'name'],
  ],
  'health checks': [
    'local-alarms',
    'virtual-hosts',
    'is-in-service',
    'below-node-connection-limit',
    'ready-to-serve-clients',
    'node-is-quorum-critical',
    'metadata-store/initialized',
    'metadata-store/initialized/with-data',
    'port-listener/1',
    'port-listener/x',
    'protocol-listener/AMQP091,http',
    'protocol-listener/amqp,stomp,amqps,mqtts',
    'certificate-expiration/1/months',
    'certificate-expiration/1/ages',
    'certificate-expiration/x/days',
    'quorum-queues-without-elected-leaders/all-vhosts',
    'quorum-queues-without-elected-leaders/vhost/shop/pattern/%5EQ',
  ].map((check) => [`GET /health/checks/${check}`, 'status reason missing']),
  'what monitors and Terraform ask for': [
    ['GET /aliveness-test/%2F', 'status'],
    ['GET /aliveness-test/nowhere'],
    ['GET /healthchecks/node', 'status'],
    ['GET /healthchecks/node/nobody'],
    ['GET /nodes', NODE],
    ['GET /nodes/nobody'],
    ['GET /cluster-name', 'name:type'],
    ['GET /queues/detailed', QUEUE],
    ['GET /user-limits', 'value'],
    ['GET /user-limits/nobody'],
    ['DELETE /vhost-limits/shop/max-queues'],
    ['GET /parameters/shovel/shop', 'name'],
    ['GET /parameters/shovel/shop/s'],
    ['PUT /parameters/shovel/shop/s', '', { value: {} }],
    ['PUT /policies/shop/float', '', '{"pattern": "^z", "priority": 1.0, "definition": {"max-length": 1}}'],
    ['GET /policies/shop/float', POLICY],
    ['DELETE /policies/shop/float'],
  ],
  definitions: [
    ['POST /definitions/shop', '', { queues: [{ vhost: 'other', name: 'imported', durable: true, auto_delete: false, arguments: {} }] }],
    ['GET /queues/shop/imported', QUEUE],
    [
      'POST /definitions',
      '',
      {
        vhosts: [{ name: 'new' }],
        exchanges: [{ vhost: 'new', name: 'e', type: 'fanout', durable: true, auto_delete: false, arguments: {} }],
      },
    ],
    ['GET /exchanges/new/e', EXCHANGE],
    ['POST /definitions', '', '{"queues": ['],
    ['POST /definitions/nowhere', '', {}],
    ['GET /definitions/nowhere'],
    ['DELETE /vhosts/new'],
  ],
}

/** What each tag may do, for a user whose permissions in 'shop' cover the names that start with 'own'. */
const TAGGED_STEPS: readonly Step[] = [
  ['GET /whoami', 'name tags'],
  ['GET /vhosts', 'name'],
  ['GET /vhosts/shop', 'name'],
  ['GET /queues', 'vhost name'],
  ['GET /queues/%2F', 'name'],
  ['GET /queues/shop/plain', QUEUE],
  ['GET /bindings/shop', BINDING],
  ['GET /policies', POLICY],
  ['PUT /policies/shop/own', '', { pattern: '^own', definition: { 'max-length': 5 } }],
  ['DELETE /policies/shop/own'],
  ['PUT /queues/shop/own', '', {}],
  ['PUT /queues/shop/foreign', '', {}],
  ['PUT /queues/shop/own-dead', '', { arguments: { 'x-dead-letter-exchange': 'events' } }],
  ['POST /bindings/shop/e/events/q/own', '', {}],
  ['POST /exchanges/shop/events/publish', '', message('k')],
  ['POST /queues/shop/own/get', MESSAGE, get('ack_requeue_true')],
  ['POST /queues/shop/plain/get', '', get('ack_requeue_true')],
  ['DELETE /queues/shop/plain/contents'],
  ['DELETE /queues/shop/plain'],
  ['DELETE /exchanges/shop/events'],
  ['DELETE /queues/shop/own'],
  ['GET /connections', 'user'],
  ['GET /connections/username/guest', 'user'],
  ['DELETE /connections/username/nobody'],
  ['GET /channels', 'number'],
  ['GET /consumers?sort=consumer_tag', 'consumer_tag'],
  ['GET /consumers/%2F', 'consumer_tag'],
  ['GET /queues/shop/imported?columns=consumer_details.consumer_tag', 'consumer_details'],
  ['GET /nodes', 'running'],
  ['GET /aliveness-test/shop', 'status'],
  ['GET /topic-permissions'],
  ['GET /parameters'],
  ['GET /users/guest', 'name tags'],
  ['GET /definitions/shop'],
]

/** A write that is repeated at once finds its own object. */
const withRepetition = (step: Step): readonly Step[] => (/^(PUT|POST \/(bindings|definitions))/.test(step[0]) ? [step, step] : [step])

function hashOf(password: string): object {
  const salt = Buffer.from('salt')
  const digest = createHash('sha256').update(salt).update(password).digest()
  return { password_hash: Buffer.concat([salt, digest]).toString('base64'), hashing_algorithm: 'rabbit_password_hashing_sha256' }
}

const DURABLE = { durable: true, auto_delete: false, arguments: {} }

const EXISTING: readonly Step[] = [
  ['PUT /vhosts/NAME', '', { description: 'first', tags: ['one'] }],
  ['PUT /users/NAME', '', { password: 'first', tags: 'monitoring' }],
  ['PUT /permissions/NAME/NAME', '', ALL],
  ['PUT /permissions/shop/NAME', '', ALL],
  ['PUT /topic-permissions/NAME/NAME', '', { exchange: 'e', write: '^a', read: '^a' }],
  ['PUT /queues/NAME/q', '', DURABLE],
  ['PUT /exchanges/NAME/e', '', { type: 'topic', ...DURABLE }],
  ['POST /bindings/NAME/e/e/q/q', '', { routing_key: 'a' }],
  ['PUT /policies/NAME/p', '', { pattern: '^q', definition: { 'max-length': 5 } }],
  ['POST /exchanges/NAME/e/publish', 'routed', message('a', 'kept')],
]

/** Writes to the objects of `EXISTING`. */
const REWRITES: readonly (readonly [call: string, body: object])[] = [
  ['PUT /vhosts/NAME', { description: 'second', tags: ['two'] }],
  ['PUT /users/NAME', { password: 'first', tags: '' }],
  ['PUT /users/NAME', { password: 'second', tags: 'monitoring' }],
  ['PUT /users/NAME', { ...hashOf('second'), tags: '' }],
  ['PUT /users/NAME', { password_hash: '', tags: '' }],
  ['PUT /users/NAME', { tags: 'management' }],
  ['PUT /permissions/NAME/NAME', ALL],
  ['PUT /topic-permissions/NAME/NAME', { exchange: 'e', write: '^b', read: '' }],
  ['PUT /queues/NAME/q', DURABLE],
  ['PUT /exchanges/NAME/e', { type: 'topic', ...DURABLE }],
  ['PUT /policies/NAME/p', { pattern: '^q', definition: { 'max-length-bytes': 1000 } }],
  ['POST /definitions', { users: [{ name: 'NAME', ...hashOf('second'), tags: ['management'] }] }],
  ['POST /definitions', { users: [{ name: 'NAME', password_hash: '', tags: [] }] }],
  [
    'POST /definitions',
    { users: [{ name: 'NAME', ...hashOf('first'), tags: [] }], permissions: [{ user: 'NAME', vhost: 'NAME', ...ALL }] },
  ],
  [
    'POST /definitions/NAME',
    { queues: [{ name: 'q', ...DURABLE }], policies: [{ name: 'p', pattern: '^q', definition: { 'max-length': 9 } }] },
  ],
]

const EFFECTS: readonly Step[] = [
  ['GET /vhosts/NAME', VHOST],
  ['GET /users/NAME', 'name tags'],
  ['GET /permissions/NAME/NAME', PERMISSION],
  ['GET /permissions/shop/NAME', PERMISSION],
  ['GET /topic-permissions/NAME/NAME', TOPIC_PERMISSION],
  ['GET /policies/NAME', POLICY],
  ['GET /bindings/NAME', BINDING],
  ['POST /exchanges/NAME/e/publish', 'routed', message('a', 'added')],
  ['POST /queues/NAME/q/get', 'payload', get('ack_requeue_true')],
]

const succeeds = (work: () => Promise<unknown>): Promise<boolean> =>
  work().then(
    () => true,
    () => false,
  )

/** We lack the exchanges of RabbitMQ's tracer and log. */
const isComparable = ({ name }: Row): boolean => !String(name).startsWith('amq.rabbitmq.')

/** The reasons of a 400 that are fixed texts. Many others are Erlang terms. */
const FIXED_REASON = /^inequivalent|^invalid arg|^40[35] |^Page out|_not_found$|in use$|not empty$/

function fieldOf(row: Row, field: string): unknown {
  const [path = '', aspect] = field.split(':')
  const value = path.split('.').reduce<unknown>((parent, name) => (parent as Row | undefined)?.[name], row)
  return aspect === 'type' ? typeof value : value
}

function summaryOf({ status, headers, body }: Answer, fields: string): object {
  if ([400, 401, 404].includes(status)) {
    const { error, reason } = body as Row
    return { status, error, reason: status !== 400 || FIXED_REASON.test(String(reason)) ? reason : undefined }
  }
  const pick = (row: Row): Row => Object.fromEntries(fields.split(' ').map((field) => [field, fieldOf(row, field)]))
  const hasFields = fields !== '' && [200, 503].includes(status)
  const picked = hasFields && (Array.isArray(body) ? body.filter(isComparable).map(pick) : pick(body as Row))
  return { status, key: headers.get('location')?.split('/').at(-1), picked }
}

/** RabbitMQ's statistics lag behind, so a GET is repeated until the answers agree. */
async function compare(clients: readonly ManagementClient[], [call, fields = '', body]: Step): Promise<void> {
  let summaries: object[] = []
  const agree = async (): Promise<boolean> => {
    summaries = await Promise.all(clients.map(async (client) => summaryOf(await client.send(call, body), fields)))
    return !call.startsWith('GET') || isDeepStrictEqual(summaries[0], summaries[1])
  }
  await until(agree, { timeoutMs: 30_000, intervalMs: 250 }).catch(() => {})
  assert.deepEqual({ call, body, ...summaries[1] }, { call, body, ...summaries[0] })
}

function randomStep(random: SimRandom): Step {
  const pick = (text: string): string => random.pick(text.split(' '))
  const [queue, exchange, key] = [pick('q1 q2 q%203'), pick('e1 e2'), pick('a a.b # *.b')]
  const destination = pick(`q/${queue} q/${queue} e/${pick('e1 e2')}`)
  return random.pick<Step>([
    [`PUT /queues/random/${queue}`, '', { durable: true, arguments: { 'x-max-length': random.pick([3, 3, 3, 4]) } }],
    [`PUT /exchanges/random/${exchange}`, '', { type: pick('topic topic direct fanout') }],
    [`POST /bindings/random/e/${exchange}/${destination}`, '', { routing_key: key }],
    [`DELETE /bindings/random/e/${exchange}/${destination}/${encodeURIComponent(key)}`],
    [`POST /exchanges/random/${exchange}/publish`, 'routed', message(pick('a a.b c'), pick('one two three'))],
    ['POST /exchanges/random/amq.default/publish', 'routed', message(decodeURIComponent(queue), pick('one two three'))],
    [
      `POST /queues/random/${queue}/get`,
      MESSAGE,
      get(pick('ack_requeue_true ack_requeue_false reject_requeue_true reject_requeue_false'), 2),
    ],
    [pick(`DELETE:/queues/random/${queue}?if-empty=true DELETE:/exchanges/random/${exchange}?if-unused=true`).replace(':', ' ')],
    ['GET /bindings/random', `${BINDING} properties_key`],
  ])
}

const RABBITMQADMIN_LINES = [
  'declare vhost name=cli',
  'declare user name=cli password=pw tags=management',
  'declare permission vhost=cli user=cli configure=.* write=.* read=.*',
  '-V cli declare exchange name=events type=topic',
  '-V cli declare queue name=jobs',
  '-V cli declare queue name=safe queue_type=quorum',
  '-V cli declare queue name=jobs durable=false',
  '-V cli declare binding source=events destination=jobs routing_key=job.*',
  '-V cli declare policy name=short pattern=^jobs definition={"max-length":9} priority=1',
  '-V cli -u cli -p pw publish exchange=events routing_key=job.new payload=hello properties={"headers":{"a":1}}',
  '-V cli publish routing_key=jobs payload=second',
  '-V cli publish routing_key=nobody payload=lost',
  '-V cli list queues',
  '-V cli list bindings',
  '-V cli list queues name type --sort=name --sort-reverse',
  '-V cli -u cli -p wrong list queues',
  '-V cli get queue=jobs count=2',
  'list policies',
  'list users name tags',
  'list connections user channels client_properties.connection_name',
  'list channels number user',
  'list nodes type running',
  '-V cli export FILE',
  'declare vhost name=copy',
  '-V copy import FILE',
  '-V copy list bindings',
  '-V cli purge queue name=jobs',
  '-V cli get queue=jobs',
  '-V cli delete binding source=events destination_type=queue destination=jobs properties_key=job.*',
  '-V cli delete queue name=jobs',
  '-V cli delete queue name=jobs',
  'delete vhost name=copy',
  'list vhosts name',
  'export FILE',
  'delete vhost name=cli',
  'import FILE',
  '-V cli -u cli -p pw list queues name type',
  'list policies',
]

test('the management API answers as that of RabbitMQ', async (context) => {
  const program = findReferenceRabbitmq()
  if (program === undefined) return context.skip("it needs conda-forge's rabbitmq-server 4.2 on PATH")
  const port = await freePort()
  const settings = [`management.tcp.port = ${port}`, 'management.tcp.ip = 127.0.0.1', 'collect_statistics_interval = 250']
  const [rabbitmq, { node, api }] = await Promise.all([
    launchRabbitmq(context, program, settings, ['rabbitmq_management']),
    startManagedNode(context, { config: GUEST, settings: ['amqp.consumer_timeout=30m', 'amqp.management_requires_tag=true'] }),
  ])
  const clientsOf = (credentials: string) => [port, api.port].map((one) => new ManagementClient(one, credentials))
  const guests = clientsOf('guest:guest')
  const run = async (steps: readonly Step[], clients = guests): Promise<void> => {
    for (const step of steps) await compare(clients, step)
  }
  await until(async () => (await guests[0]?.status('GET /overview').catch(() => 0)) === 200)
  const connect = () =>
    Promise.all([rabbitmq.port, node.amqpPort].map((one) => connectAmqp({ url: `amqp://127.0.0.1:${one}/shop` }, 'worker')))

  for (const [name, steps] of Object.entries(SCRIPTS)) await context.test(name, () => run(steps.flatMap(withRepetition)))

  for (const [index, [call, body]] of REWRITES.entries())
    await context.test(`the effects of ${call} ${JSON.stringify(body)}`, async () => {
      const name = `again${index}`
      const named = (step: Step): Step => JSON.parse(JSON.stringify(step).replaceAll('NAME', name))
      await run(EXISTING.map(named))
      const ports = [rabbitmq.port, node.amqpPort]
      const clients = await Promise.all(ports.map((one) => connectAmqp({ url: `amqp://${name}:first@127.0.0.1:${one}/${name}` })))
      const channels = await Promise.all(clients.map((client) => openChannel(client)))
      await run([named([call, '', body]), ...EFFECTS.map(named)])
      // Long enough for a broker to reauthorize its clients.
      await new Promise((resolve) => setTimeout(resolve, 1_200))
      const [theirs, ours] = await Promise.all(
        ports.map(async (one, at) => ({
          isConnected: await succeeds(async () => await channels[at]?.checkQueue('q')),
          logins: await Promise.all(
            [`first@127.0.0.1:${one}/${name}`, `second@127.0.0.1:${one}/${name}`, `first@127.0.0.1:${one}/shop`].map((rest) =>
              succeeds(async () => (await connectAmqp({ url: `amqp://${name}:${rest}` })).close()),
            ),
          ),
        })),
      )
      // Unlike RabbitMQ, we disconnect the clients of a replaced password. A hash cannot be compared with ours, so it replaces it.
      const isReplaced = !theirs?.logins[0] || JSON.stringify(body).includes('password_hash')
      assert.deepEqual(ours, { ...theirs, isConnected: theirs?.isConnected && !isReplaced })
      await Promise.all(clients.map((client) => succeeds(() => client.close())))
      await run([named(['DELETE /users/NAME']), named(['DELETE /vhosts/NAME'])])
    })

  const connections = await connect()
  await context.test('depths, exclusive queues and connections', async () => {
    for (const connection of connections) {
      const channel = await openChannel(connection)
      await channel.assertQueue('mine', { exclusive: true })
      for (let count = 0; count < 5; count++) channel.sendToQueue('imported', Buffer.from('x'))
      await channel.waitForConfirms()
      await channel.prefetch(2)
      await channel.consume('imported', () => {}, { consumerTag: 'first', priority: 3 })
      await (await connection.createChannel()).consume('mine', () => {}, { consumerTag: 'second', noAck: true, exclusive: true })
    }
    await run([
      ['GET /queues/shop', `${QUEUE} ${DEPTH}`],
      ['GET /queues/shop/imported?columns=message_stats.publish,message_stats.deliver_get', 'message_stats'],
      ['GET /queues/shop?sort=messages&sort_reverse=true&page=1&page_size=1&columns=name,messages', PAGE],
      [
        'GET /overview',
        'queue_totals.messages object_totals.queues object_totals.consumers object_totals.connections object_totals.channels',
      ],
      ['GET /connections', 'user vhost channels client_properties.connection_name'],
      ['DELETE /queues/shop/imported?if-unused=true'],
      ['DELETE /queues/shop/mine/contents'],
      ['POST /queues/shop/mine/get', '', get('ack_requeue_true')],
      ['DELETE /queues/shop/mine'],
      ['DELETE /connections/nobody'],
    ])
  })

  await context.test('channels, consumers, and objects whose names differ', async () => {
    await run([
      ['GET /channels', CHANNEL],
      ['GET /vhosts/%2F/channels', CHANNEL],
      ['GET /channels?page=2&page_size=1&columns=number', PAGE],
      ['GET /channels/nobody'],
      ['GET /consumers/shop?sort=consumer_tag', CONSUMER],
      ['GET /consumers/nowhere'],
    ])
    for (const [kind, rest, fields] of [
      ['nodes', '', NODE],
      ['nodes', '/memory', 'memory.total.rss:type'],
      ['connections', '/channels?sort=number', CHANNEL],
      ['channels', '', `${CHANNEL} consumer_details.length consumer_details.0.consumer_tag`],
    ] as const) {
      const summaries = guests.map(async (client) => {
        const [name] = await client.names(`/${kind}`)
        return summaryOf(await client.send(`GET /${kind}/${encodeURIComponent(String(name))}${rest}`), fields)
      })
      const [expected, actual] = await Promise.all(summaries)
      assert.deepEqual(actual, expected)
    }
  })

  await context.test('a user without a tag, and a wrong password', async () => {
    await run([['PUT /users/plain', '', { password: 'pw', tags: '' }]])
    for (const login of ['plain:pw', 'plain:wrong']) await run([['GET /overview']], clientsOf(login))
  })

  for (const tag of ['management', 'policymaker', 'monitoring', 'administrator'])
    await context.test(`the tag ${tag}`, async () => {
      await run([
        [`PUT /users/${tag}`, '', { password: 'pw', tags: tag }],
        [`PUT /permissions/shop/${tag}`, '', { configure: '^own', write: '^own', read: '^own' }],
      ])
      await run(TAGGED_STEPS, clientsOf(`${tag}:pw`))
    })

  await context.test('rabbitmqadmin prints the same', async () => {
    const plugins = join(program, '../../lib/rabbitmq/plugins')
    const plugin = readdirSync(plugins).find((name) => name.startsWith('rabbitmq_management-4'))
    const script = join(plugins, `${plugin}/priv/www/cli/rabbitmqadmin`)
    const directory = temporaryDirectory(context)
    const output = (client: ManagementClient, line: string) =>
      new Promise<object>((resolve) =>
        execFile(
          'python3',
          [
            script,
            '-H',
            '127.0.0.1',
            '-P',
            String(client.port),
            ...line.replace('FILE', join(directory, `${client.port}.json`)).split(' '),
          ],
          (error, stdout) => resolve({ line, exitCode: error?.code ?? 0, stdout: stdout.replace(`${client.port}.json`, '') }),
        ),
      )
    const [theirs, ours] = guests as [ManagementClient, ManagementClient]
    for (const line of RABBITMQADMIN_LINES) {
      let expected = await output(theirs, line)
      const actual = await output(ours, line)
      const hasCaughtUp = async (): Promise<boolean> => {
        expected = await output(theirs, line)
        return isDeepStrictEqual(actual, expected)
      }
      if (line.includes('list ') && !isDeepStrictEqual(actual, expected)) await until(hasCaughtUp, { timeoutMs: 30_000 }).catch(() => {})
      assert.deepEqual(actual, expected)
    }
    assert.match(JSON.stringify(await output(ours, '-f tsv show overview')), /4\.2\.\d+\\t[^\\]+\\t5\\t\d+/)
  })

  await context.test('a closed connection is told the reason', async () => {
    const reasons = connections.map(async (connection, at) => {
      const client = guests[at]?.as('guest:guest', { 'x-reason': 'maintenance' }) as ManagementClient
      const closed = once(connection, 'close')
      const [name] = await client.names('/connections')
      assert.equal(await client.status(`DELETE /connections/${encodeURIComponent(String(name))}`), 204)
      return String((await closed)[0])
    })
    const [expected, actual] = await Promise.all(reasons)
    assert.equal(actual, expected)
  })

  for (let seed = 1; seed <= 5; seed++)
    await context.test(`seed ${seed}`, async () => {
      const random = new SimRandom(seed)
      await run([['PUT /vhosts/random'], ...Array.from({ length: 150 }, () => randomStep(random)), ['DELETE /vhosts/random']])
    })
})
