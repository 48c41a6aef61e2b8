// SPDX-License-Identifier: Apache-2.0
// Commands for clients, sessions, subscriptions and messages.
import { AGGREGATES } from '#contract/client/search-client'
import type { Option } from '../../options.ts'
import { type Column, type Command, columns, command, operand, option, riskyCommand, UPLOAD } from '../command.ts'

const CLIENT = operand('CLIENT-ID', 'path.clientId', 'Id of the client')
export const NODE = option('node NODE', 'query.node', 'Only this node', 'number')
const OF_CLIENT = option('client-id ID', 'query.clientId', 'Only this client')
const FROM_ADDRESS = option('address HOST', 'query.address', 'Only clients that connect from HOST')
const RETAINED_TOPIC = operand('TOPIC', 'path.topic', 'Topic')
export const PAYLOAD = option('payload FORM', 'query.payload', 'How payloads are shown', ['auto', 'text', 'json', 'hex', 'base64'])

export const MESSAGE = operand('MESSAGE', 'body.payload', 'Payload')
export const ENCODING = option('encoding FORM', 'body.payloadEncoding', 'hex or base64 for a payload that is not text', [
  'plain',
  'text',
  'hex',
  'base64',
])

const TOPICS = operand('TOPIC', 'query.topic', 'Topic or filter')
const TIMES = '2026-01-31T09:30:00Z, 2026-01-31 or now-1h'
const START = option('from START', 'query.from', `newest (default), earliest, an offset, or a time as ${TIMES}`)
const END = option('to TIME', 'query.to', 'Only messages that were stored before TIME')
const MESSAGE_COLUMNS: readonly Column[] = [
  ...columns(
    'TOPIC topic',
    'OFFSET offset number',
    'STORED storedAt time',
    'QOS qos number',
    'BYTES payloadBytes bytes',
    'ID id',
    'PAYLOAD payload',
  ),
  { heading: 'KEY', path: 'kafka.key', form: 'text', isOptional: true },
]

const clientIdWith = (help: string): Option => option('client-id TEXT', 'query.clientId', help)
const seconds = (help: string): Option => option('seconds SECONDS', 'query.seconds', `${help} (default 1, at most 60)`, 'number')

const CLIENT_FILTERS = [
  clientIdWith('Only clients whose id contains TEXT'),
  option('username NAME', 'query.username', 'Only clients of this user'),
  FROM_ADDRESS,
  option('listener NAME', 'query.listener', 'Only clients of this listener: tcp, tls, ws, wss, quic'),
]
const DRY_RUN = option('dry-run', 'query.dryRun', 'Show what would be affected without changing anything')
const SESSION_FILTERS = [
  clientIdWith('Only sessions whose client id contains TEXT'),
  option('away', 'query.connected', 'Only offline sessions', 'no'),
]

const PAYLOAD_TYPE = option('payload-type TYPE', 'query.payloadType', 'How expressions read the payload: json, text or bytes')
const DECODE = option('decode SCHEMA', 'query.decode', 'An Avro or Protobuf schema, auto, cbor or sparkplug')

export const CLIENT_COMMANDS: readonly Command[] = [
  command('clients list', 'GET /clients', 'List connected MQTT clients; `connections list` covers all protocols', {
    shows: 'pages',
    options: CLIENT_FILTERS,
    columns: columns(
      'CLIENT clientId',
      'USER username',
      'ADDRESS address',
      'CONNECTED connectedAt ago',
      'PROTOCOL protocol',
      'SUBS subscriptions number',
      'IN messages.received number',
      'IN/S messages.receivedRate number',
      'OUT messages.sent number',
      'OUT/S messages.sentRate number',
      'UNACKED inFlight.out number',
      'LISTENER listener',
      'NODE node number',
    ),
  }),
  command('clients show', 'GET /clients/{clientId}', 'Show a connected client', { operands: [CLIENT] }),
  command('clients disconnect', 'DELETE /clients/{clientId}', 'Disconnect a client; its session stays, and it may connect again', {
    operands: [CLIENT],
    done: 'client {clientId} is disconnected',
  }),
  command('clients disconnect-many', 'DELETE /clients', 'Disconnect the clients that match all given filters', {
    shows: 'bulk',
    options: [
      ...CLIENT_FILTERS,
      option('node NUMBER', 'query.node', 'Only clients of this node', 'number'),
      option('all', 'query.all', 'Every client; required when there is no filter'),
      DRY_RUN,
    ],
    done: 'disconnected',
  }),
  command('connections list', 'GET /connections', 'List the connections of all protocols', {
    shows: 'pages',
    options: [
      option('protocol NAME', 'query.protocol', 'Only connections of this protocol'),
      clientIdWith('Only clients whose id contains TEXT'),
      option('username NAME', 'query.username', 'Only clients of this user'),
      FROM_ADDRESS,
      option('listener NAME', 'query.listener', 'Only clients of this listener'),
    ],
    columns: columns(
      'ID id',
      'PROTOCOL protocol',
      'CLIENT clientId',
      'USER username',
      'ADDRESS address',
      'CONNECTED connectedAt ago',
      'IN messages.received number',
      'OUT messages.sent number',
      'PAUSED paused',
    ),
  }),
  command('connections show', 'GET /connections/{id}', 'Show a connection and what it consumes', {
    operands: [operand('ID', 'path.id', 'As shown in the list')],
  }),
  command('connections count', 'GET /stats/connections', 'Count open connections by protocol', {
    shows: 'one',
    options: [option('node NUMBER', 'query.node', 'Only connections to this node', 'number')],
  }),
  command('connections disconnect', 'DELETE /connections/{id}', 'Close a connection; the client may reconnect', {
    operands: [operand('ID', 'path.id', 'As shown in the list')],
    done: 'the connection {id} is closed',
  }),
  command('sessions list', 'GET /sessions', 'List sessions, including those of offline clients', {
    shows: 'pages',
    options: SESSION_FILTERS,
    columns: columns(
      'CLIENT clientId',
      'CONNECTED connected flag',
      'AWAY disconnectedAt ago',
      'EXPIRES expiresAt time',
      'WILL hasWill flag',
      'NODE node number',
    ),
  }),
  command('sessions show', 'GET /sessions/{clientId}', 'Show a session with its subscriptions and backlog', { operands: [CLIENT] }),
  command('sessions backlogs', 'GET /session-backlogs', 'List sessions with the size of their backlog', {
    shows: 'pages',
    options: SESSION_FILTERS,
    columns: columns(
      'CLIENT clientId',
      'CONNECTED connected flag',
      'BACKLOG waiting.messages number',
      'MORE waiting.isMore flag',
      'ESTIMATE waiting.estimate number',
    ),
  }),
  command('sessions messages', 'GET /sessions/{clientId}/messages', 'List the messages queued for a session, without consuming them', {
    shows: 'pages',
    operands: [CLIENT],
    options: [PAYLOAD],
    columns: MESSAGE_COLUMNS,
  }),
  riskyCommand('sessions delete', 'DELETE /sessions/{clientId}', 'Delete a session and its queued messages', {
    operands: [CLIENT],
    done: 'the session of {clientId} is ended',
  }),
]

export const DIAGNOSIS_COMMANDS: readonly Command[] = [
  command('diagnose', 'GET /diagnosis', 'Find out why a client gets no messages of a topic or queue', {
    shows: 'lines',
    operands: [
      operand('CLIENT-ID', 'query.clientId', 'Id of the client or of its connection'),
      operand('TOPIC', 'query.topic', 'Topic or AMQP queue'),
    ],
    options: [
      seconds('How long to listen for messages of the topic'),
      option('protocol NAME', 'query.protocol', 'For an id that several protocols use'),
      option('vhost NAME', 'query.vhost', "Virtual host of the queue (default the client's)"),
    ],
    columns: columns('_ kind', '_ since ago', '_ text', '_ advice'),
  }),
]

export const SUBSCRIPTION_COMMANDS: readonly Command[] = [
  command('subscriptions list', 'GET /subscriptions', 'List subscriptions, including those of offline clients', {
    shows: 'pages',
    options: [
      OF_CLIENT,
      option(
        'filter FILTER',
        'query.filter',
        'Only with exactly this filter; $share/GROUP/FILTER shows the members of a shared subscription',
      ),
      option('topic TOPIC', 'query.topic', 'Only subscriptions that match this topic'),
    ],
    columns: columns(
      'CLIENT clientId',
      'FILTER filter',
      'QOS qos number',
      'NO_LOCAL noLocal flag',
      'RETAIN_AS_PUBLISHED retainAsPublished flag',
      'NODE node number',
    ),
  }),
  command('shared-subscriptions list', 'GET /shared-groups', 'List shared subscriptions and their backlog', {
    shows: 'pages',
    columns: columns(
      'GROUP group',
      'FILTER filter',
      'CONNECTED members.connected number',
      'AWAY members.away number',
      'UNACKED inFlight number',
      'WAITING waiting.messages number',
      'MORE waiting.isMore flag',
      'ESTIMATE waiting.estimate number',
    ),
  }),
  riskyCommand('shared-subscriptions delete', 'DELETE /shared-groups/{name}', 'Delete a shared subscription and its backlog', {
    operands: [operand('NAME', 'path.name', 'The full name: $share/GROUP/FILTER')],
    done: 'the shared subscription {name} is deleted',
  }),
  command('slow-subscriptions list', 'GET /slow-subscriptions', 'List the subscribers with the highest delivery latency', {
    shows: 'pages',
    columns: columns(
      'CLIENT clientId',
      'TOPIC topic',
      'MS delayMs number',
      'ACKNOWLEDGED acknowledged flag',
      'MEASURED measuredAt ago',
      'NODE node number',
    ),
  }),
]

export const TRAFFIC_COMMANDS: readonly Command[] = [
  command('topic-metrics list', 'GET /topic-metrics', 'Measure which topics get the most messages now', {
    shows: 'pages',
    operands: [{ ...operand('FILTER', 'query.topic', 'Only topics that match (default all)'), isOptional: true }],
    options: [seconds('How long to measure'), NODE],
    columns: columns(
      'TOPIC topic',
      'MESSAGES/S messages.receivedRate number',
      'SIZE/S bytes.receivedRate bytes',
      'MESSAGES messages.received number',
      'SIZE bytes.received bytes',
    ),
  }),
]

export const EVENT_COMMANDS: readonly Command[] = [
  command('events', 'GET /events', 'Stream client and session events until Ctrl-C', {
    shows: 'events',
    options: [
      OF_CLIENT,
      option('kind KIND,...', 'query.kind', 'Only these kinds: client_connected, client_disconnected, refused, message_dropped and others'),
      NODE,
    ],
    columns: columns('_ time time', 'node node', '_ kind', '_ clientId', '_ details'),
  }),
  command('trace', 'GET /trace', 'Stream the packets of a client, an address or a topic', {
    shows: 'events',
    options: [
      OF_CLIENT,
      FROM_ADDRESS,
      option('topic FILTER', 'query.topic', 'Only messages whose topic, routing key, exchange or queue matches'),
      option('protocol NAME', 'query.protocol', 'Only clients of this protocol'),
      option('minutes MINUTES', 'query.minutes', 'Duration of the trace (default 5, at most 60)', 'number'),
      NODE,
    ],
    columns: columns(
      '_ time',
      'lost lost',
      'no_answer_from_node silentNode',
      'node node',
      '_ protocol',
      '_ direction',
      '_ clientId',
      '_ packet',
      '_ topic',
      '_ filters',
      '_ detail',
      'qos qos',
      'id packetId',
      'code reasonCode',
      'codes reasonCodes',
      'bytes bytes',
      'payload payload',
    ),
  }),
]

export const MESSAGE_COMMANDS: readonly Command[] = [
  command('publish', 'POST /publish', 'Publish a message', {
    operands: [operand('TOPIC', 'body.topic', 'Topic'), MESSAGE],
    options: [
      option('qos QOS', 'body.qos', '0, 1 or 2 (default 0)', 'number'),
      option('retain', 'body.retain', 'Retain the message; an empty payload clears the retained message'),
      option('expiry SECONDS', 'body.expiry', 'Message Expiry Interval', 'number'),
      ENCODING,
      option('content-type TYPE', 'body.properties.contentType', 'Content Type'),
      option('response-topic TOPIC', 'body.properties.responseTopic', 'Response Topic'),
      option('correlation-data BASE64', 'body.properties.correlationData', 'Correlation Data'),
      option('user-property NAME=VALUE', 'body.properties.userProperties', 'User Property; may be repeated', 'pairs'),
    ],
    done: 'published to {topic}',
  }),
  command('publish-many', 'POST /publish/bulk', 'Publish the messages of a JSON file', {
    shows: 'bulk',
    operands: [
      operand('FILE', UPLOAD, 'An array of messages such as {"topic": "a/b", "payload": "on", "qos": 1}, or one per line', 'file'),
    ],
    options: [DRY_RUN],
    done: 'published',
  }),
  command('messages list', 'GET /messages', 'List stored messages', {
    shows: 'pages',
    isEndless: true,
    isImplied: true,
    operands: [TOPICS],
    options: [START, DECODE, PAYLOAD],
    columns: MESSAGE_COLUMNS,
  }),
  command('messages search', 'GET /messages', 'Find stored messages by time and content', {
    shows: 'pages',
    operands: [TOPICS, operand('CONDITION', 'query.where', "Such as 'payload.temp > 30'; true for all messages")],
    options: [
      START,
      END,
      option('order FIRST', 'query.order', 'Sort order (default newest, with --from oldest)', ['newest', 'oldest']),
      DECODE,
      PAYLOAD_TYPE,
      PAYLOAD,
    ],
    columns: MESSAGE_COLUMNS,
  }),
  command('messages export', 'GET /messages/export', 'Write the whole messages of topics or a queue as NDJSON, without consuming them', {
    shows: 'export',
    operands: [{ ...TOPICS, help: 'MQTT topic or filter, or the name of a Kafka topic', isOptional: true }],
    options: [
      option('queue NAME', 'local.queue', 'Export this AMQP queue or stream instead'),
      option('vhost NAME', 'query.vhost', 'Virtual host of the queue (default /)'),
      option('from TIME', 'query.from', `Only messages since TIME, such as ${TIMES}`),
      option('to TIME', 'query.to', 'Only messages before TIME'),
      option('file FILE', 'local.file', 'Write this new file instead of standard output'),
    ],
  }),
  command('messages import', 'POST /messages/import', 'Publish exported messages, in order, to the topics or queue that they came from', {
    shows: 'import',
    operands: [operand('FILE', 'local.file', 'NDJSON as `messages export` or `kcat -J` writes it, or - for standard input')],
    options: [
      option('queue NAME', 'query.queue', "Import a queue's messages into this queue instead"),
      option('vhost NAME', 'query.vhost', "Import a queue's messages into this virtual host instead"),
      option('kafka-topic NAME', 'query.topic', 'Import Kafka records into this topic instead'),
      option('overwrite', 'query.overwrite', 'Replace retained messages and compacted keys that have a newer value', 'flag'),
      option('from-line NUMBER', 'local.fromLine', 'Skip the lines before this one', 'number'),
    ],
  }),
  command('messages status', 'GET /message-status/{id}', 'Show who has got a stored message', {
    shows: 'pages',
    operands: [operand('ID', 'path.id', 'Id of the message, as `messages list` shows it')],
    options: [
      option('kind KIND', 'query.kind', 'Only session, shared-subscription, kafka-group, rocketmq-group, amqp-queue, connector or site'),
    ],
    columns: columns('KIND kind', 'NAME name', 'VIA via', 'STATE state'),
  }),
  command('messages series', 'GET /series', 'Count stored messages, or aggregate a value, by interval', {
    shows: 'series',
    operands: [TOPICS],
    options: [
      option('from TIME', 'query.from', `As ${TIMES} (default an hour before --to)`),
      END,
      option('every DURATION', 'query.every', 'Length of the intervals, such as 30s or 1d; all for one'),
      option('where CONDITION', 'query.where', "Only messages that match: 'payload.temp > 30'"),
      option('value EXPRESSION', 'query.value', 'Numeric value to aggregate: payload.temp'),
      option('fn FUNCTION', 'query.fn', 'Aggregate function (default avg, without --value count)', AGGREGATES),
      option('by EXPRESSION', 'query.by', 'A series for each topic, or each value: payload.site; up to three', 'list'),
      option('top N', 'query.top', 'Only the groups with the highest values', 'number'),
      DECODE,
      PAYLOAD_TYPE,
    ],
    columns: columns('TIME time time', 'TOPIC topic', 'GROUP group', 'VALUE value number', 'MESSAGES count number'),
  }),
  command('retained list', 'GET /retained', 'List retained messages', {
    shows: 'pages',
    options: [option('topic FILTER', 'query.topic', 'Only topics that match'), PAYLOAD],
    columns: columns('TOPIC topic', 'STORED storedAt ago', 'QOS qos number', 'BYTES payloadBytes bytes', 'PAYLOAD payload'),
  }),
  command('retained show', 'GET /retained/{topic}', 'Show the retained message of a topic', {
    operands: [RETAINED_TOPIC],
    options: [PAYLOAD],
  }),
  riskyCommand('retained delete', 'DELETE /retained/{topic}', 'Remove the retained message of a topic', {
    operands: [RETAINED_TOPIC],
    done: 'the retained message of {topic} is removed',
  }),
  riskyCommand('retained delete-many', 'DELETE /retained', 'Remove the retained messages that match a filter', {
    shows: 'bulk',
    operands: [operand('FILTER', 'query.topic', "Topic filter, such as 'plant/#'")],
    options: [DRY_RUN],
    done: 'removed',
  }),
  command('delayed list', 'GET /delayed', 'List delayed messages', {
    shows: 'pages',
    columns: columns('ID id', 'TOPIC topic', 'DUE dueAt time', 'CLIENT clientId', 'QOS qos number', 'BYTES bytes bytes'),
  }),
  riskyCommand('delayed cancel', 'DELETE /delayed/{id}', 'Cancel a delayed message', {
    operands: [operand('ID', 'path.id', 'As `delayed list` shows it')],
    done: 'message {id} will not be published',
  }),
]
