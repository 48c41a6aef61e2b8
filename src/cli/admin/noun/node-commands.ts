// SPDX-License-Identifier: Apache-2.0
// Commands for storage, nodes, configuration, operators and API keys.

import { RUNTIME_SETTINGS } from '#contract/resource/runtime-settings'
import { TOPIC_SETTINGS } from '#contract/resource/topic-settings'
import { type Command, columns, command, itemForm, operand, option, riskyCommand } from '../command.ts'
import { resourceCommand } from '../resource-commands.ts'
import { NODE } from './client-commands.ts'

const OTHER_NODE = option('node NODE', 'query.node', 'Target node (default: the node that receives the request)', 'number')
const TOPIC = operand('TOPIC', 'path.topic', 'Topic')
const TOPIC_COLUMNS = columns('TOPIC topic', 'STORAGE storage', 'MODEL model', 'LOG log number', 'LAST_OFFSET lastOffset number')

export const STORAGE_COMMANDS: readonly Command[] = [
  command('topics list', 'GET /topics', 'List the topics of stored messages', {
    shows: 'pages',
    options: [option('filter FILTER', 'query.filter', 'Only topics that match')],
    columns: [...TOPIC_COLUMNS, ...columns('GROUP group number')],
  }),
  command('topics tree', 'GET /topic-tree', 'List one level of topics with last values; --watch adds rates and QoS 0 topics', {
    shows: 'pages',
    operands: [{ ...operand('PREFIX', 'query.prefix', 'Such as plant/ for the level below plant'), isOptional: true }],
    columns: columns(
      'TOPIC topic',
      'SUBTOPICS hasChildren flag',
      'MESSAGES/S subtreeRate number',
      'AGE last.receivedAt ago',
      'PAYLOAD last.payload',
    ),
  }),
  command('topics show', 'GET /topics/{topic}', 'Show the storage and message count of a topic, or the size of a filter', {
    operands: [TOPIC],
    columns: [
      ...TOPIC_COLUMNS,
      ...columns('MESSAGES stored.messages number', 'SIZE stored.bytes bytes', 'MORE stored.isMore flag', 'GROUP group number'),
    ],
  }),
  command('topics sizes', 'GET /topic-sizes', "Show how much is stored, and the largest topics: topics sizes 'camera/#'", {
    shows: 'sizes',
    operands: [{ ...operand('FILTER', 'query.filter', 'Topic filter (default all topics)'), isOptional: true }],
    options: [option('limit NUMBER', 'query.limit', 'Maximum number of rows (default 20, at most 100)', 'number')],
    columns: columns('TOPIC topic', 'MESSAGES messages number', 'SIZE bytes bytes', 'ESTIMATED isEstimate flag'),
  }),
  command('topics explain', 'GET /topics/{topic}/explain', 'Show the settings and limits of a topic, and where each comes from', {
    operands: [TOPIC],
    shows: 'explanation',
  }),
  riskyCommand('topics delete', 'DELETE /topics/{topic}', 'Delete all stored messages of a topic', {
    operands: [TOPIC],
    done: 'the messages of {topic} are deleted',
  }),
  command('topics handovers', 'GET /handovers', 'List storage changes that wait, or whose earlier messages are still stored', {
    columns: columns('FILTERS filters', 'STATE state', 'COMPLETED completedAt ago', 'FORMER_LOGS logs', 'REASON reason'),
  }),
  riskyCommand('topics force-handover', 'POST /handovers/force', 'Give up the order of topics whose previous storage is down', {
    operands: [operand('FILTER', 'body.filter', 'Topic filter')],
    preview: 'asks',
  }),
  resourceCommand(TOPIC_SETTINGS, 'update', { options: [option('unset KEY', 'body.settings', 'Remove a key', 'absent')], preview: 'asks' }),
  command('message-logs list', 'GET /logs', 'List the message logs of all nodes and any corrupt ranges', {
    options: [NODE],
    columns: columns(
      'NODE node number',
      'LOG log number',
      'STORAGE storage',
      'MODEL model',
      'SIZE bytes bytes',
      'INDEX indexBytes bytes',
      'TOPICS topics number',
      'FIRST firstOffset number',
      'END endOffset number',
      'DAMAGED damaged',
      'BLOCKED blocked',
      'TOPIC topic',
      'GROUP group number',
    ),
  }),
  riskyCommand('message-logs remove-damaged', 'DELETE /logs/{log}/damaged', 'Discard corrupt messages to unblock their consumers', {
    operands: [
      operand('LOG', 'path.log', 'As `message-logs list` shows it', 'number'),
      operand('FROM', 'query.from', 'First corrupt offset', 'number'),
      operand('TO', 'query.to', 'Offset after the last corrupt one', 'number'),
    ],
    options: [
      OTHER_NODE,
      option('relocate', 'query.relocate', 'Copy all earlier messages to RocksDB, for new replicas and backups', 'flag'),
    ],
  }),
]

const REPLICA_COLUMNS = columns(
  'GROUP group number',
  'LEADER leader number',
  'VOTERS voters',
  'LEARNERS learners',
  'JOINING joining',
  'LEAVING leaving',
  'SIZE bytes bytes',
  'CONTENT content',
)
const NODE_ID = operand('NODE', 'path.id', 'Node id', 'number')

const SETTING_COLUMNS = columns('KEY path', 'VALUE value', 'SOURCE source', 'AFTER_RESTART next')
const ROLE = ['viewer', 'operator', 'admin']
const ROLE_TEXT = 'viewer is read-only; operator also manages clients and messages; admin also manages permissions'
const OPERATOR = operand('USERNAME', 'path.username', 'Name of the operator')
const OPERATOR_ITEM = itemForm('createdAt', { identity: ['username'] })
const KEY_NAME = 'Name of the key'

export const NODE_COMMANDS: readonly Command[] = [
  command('nodes list', 'GET /nodes', 'List all nodes of the cluster: readiness, clients, warnings', {
    columns: columns(
      'NODE nodeId number',
      'ANSWERS answers flag',
      'READY ready flag',
      'VERSION version',
      'STARTED startedAt ago',
      'CONNECTIONS connections number',
      'LEADS groupsLed number',
      'GROUPS groups number',
      'ROLES roles',
      'REASONS reasons',
      'WARNINGS warnings',
      'ALL_CONNECTIONS totalConnections number',
      'ZONE zone',
      'STATE state',
      'DRAINED drained',
      'COMMIT commit',
      'BUILD build',
      'VOTES votes number',
    ),
  }),
  command('nodes drain', 'PUT /nodes/{id}/drain', "Start moving a node's replicas and leaderships to other nodes", { operands: [NODE_ID] }),
  command('nodes undrain', 'DELETE /nodes/{id}/drain', 'Cancel a drain, or return a drained node to service', { operands: [NODE_ID] }),
  riskyCommand('nodes remove', 'DELETE /nodes/{id}', 'Drain a node and remove it from the cluster', {
    operands: [NODE_ID],
    isSlow: true,
    options: [
      option('lose-messages', 'query.loseMessages', 'Discard the logs that only this node, which is down, had', 'flag'),
      option('wait SECONDS', 'query.wait', 'How long to wait for the removal (default 25)', 'number'),
    ],
  }),
  command('locate', 'GET /locations/{protocol}/{name}', 'Show which nodes hold and lead a topic, its partitions, or a queue', {
    shows: 'pages',
    operands: [
      operand('PROTOCOL', 'path.protocol', 'mqtt, kafka, amqp or rocketmq', ['mqtt', 'kafka', 'amqp', 'rocketmq']),
      operand('NAME', 'path.name', 'Topic, MQTT topic filter, or queue'),
    ],
    options: [
      option('partition NUMBER', 'query.partition', 'Only this partition of a Kafka topic', 'number'),
      option('vhost NAME', 'query.vhost', 'Virtual host of the queue (default /)'),
    ],
    columns: [...columns('PARTITION partition number', 'CURRENT current flag'), ...REPLICA_COLUMNS],
  }),
  command('raft-groups list', 'GET /groups', 'List the Raft groups with their leaders, replicas and sizes', {
    shows: 'pages',
    options: [option('host NODE', 'query.host', 'Only groups with a replica on this node', 'number')],
    columns: REPLICA_COLUMNS,
  }),
  command('raft-groups show', 'GET /groups/{group}', 'Show the leader, replicas and size of a Raft group', {
    operands: [operand('GROUP', 'path.group', 'Group id', 'number')],
  }),
  command('replica-moves list', 'GET /replica-moves', 'List the replicas that are being moved; engine.move_rate limits their rate', {
    shows: 'pages',
    columns: columns(
      'GROUP group number',
      'SOURCE source number',
      'TARGET target number',
      'PHASE phase',
      'COPIED copiedBytes bytes',
      'SIZE totalBytes bytes',
      'RATE/S bytesPerSecond bytes',
      'LEFT secondsLeft seconds',
      'CONTENT content',
    ),
  }),
  command('nodes resources', 'GET /nodes', 'List the CPU, memory and disk usage of all nodes', {
    columns: columns(
      'NODE nodeId number',
      'CPU% resources.cpuPercent number',
      'CORES resources.cpuCores number',
      'MEMORY resources.memoryBytes bytes',
      'MEMORY_TOTAL resources.memoryTotalBytes bytes',
      'DISK resources.diskUsedBytes bytes',
      'DISK_TOTAL resources.diskTotalBytes bytes',
      'LOGS logBytes bytes',
      'INDEXES indexBytes bytes',
    ),
  }),
  command('nodes history', 'GET /history', 'Show past traffic and resource usage, summed over all nodes; ALL covers every protocol', {
    options: [option('range RANGE', 'query.range', 'How far back to go (default 1h)', ['5m', '1h', '24h']), NODE],
    columns: columns(
      'TIME time time',
      'CLIENTS clients number',
      'IN/S messagesIn number',
      'OUT/S messagesOut number',
      'DROPPED/S messagesDropped number',
      'CPU% cpuPercent number',
      'MEMORY memoryBytes bytes',
      'DISK diskUsedBytes bytes',
      'ALL_CONNECTIONS total.connections number',
      'ALL_IN/S total.messagesIn number',
      'ALL_OUT/S total.messagesOut number',
    ),
  }),
  command('nodes show', 'GET /node', 'Show one node: version, health, warnings, addresses, Raft groups', {
    operands: [{ ...operand('NODE', 'query.node', 'The same as --node', 'number'), isOptional: true }],
    options: [OTHER_NODE],
  }),
  command('nodes stats', 'GET /stats', 'Count clients, sessions, messages and bytes of all nodes', {
    options: [NODE],
  }),
  command('alarms list', 'GET /alarms', 'List the active alarms of all nodes', {
    options: [option('cleared', 'query.cleared', 'List recently cleared alarms instead', 'flag'), NODE],
    columns: columns(
      'ALARM name',
      'NODE node number',
      'SEVERITY severity',
      'RAISED raisedAt ago',
      'CLEARED clearedAt ago',
      'MESSAGE message',
    ),
  }),
  command('config list', 'GET /config', 'Show the configuration in effect, and where each value comes from', {
    options: [OTHER_NODE],
    columns: SETTING_COLUMNS,
  }),
  command('config show', 'GET /config', 'Show one key, or those of a section', {
    operands: [operand('KEY', 'query.key', 'mqtt.max_packet_size, or mqtt')],
    options: [OTHER_NODE],
    columns: SETTING_COLUMNS,
  }),
  command('config diff', 'GET /config/differences', 'List the settings that differ between nodes', {
    columns: columns('KEY path', 'VALUE value', 'NODES nodes', 'AGREED agreed'),
  }),
  riskyCommand('config set', 'PATCH /config', 'Set keys on all nodes at runtime: config set mqtt.max_packet_size=2MiB', {
    operands: [operand('KEY=VALUE...', 'body.values', 'Keys and values that override the configuration file', 'table')],
  }),
  riskyCommand('config unset', 'PATCH /config', 'Remove runtime overrides', {
    operands: [operand('KEY...', 'body.values', 'Keys that were set by `config set`', 'absent')],
  }),
  resourceCommand(RUNTIME_SETTINGS, 'show', { words: 'config overrides' }),
  command('config history', 'GET /config/history', 'List the last 100 runtime changes, with author and time', {
    columns: columns('VERSION version number', 'CHANGED changedAt time', 'BY changedBy', 'FROM address', 'SET values'),
  }),
  riskyCommand('config rollback', 'POST /config/rollback', 'Roll the runtime settings back to a version; 0 removes all overrides', {
    operands: [operand('VERSION', 'body.version', 'As `config history` shows it', 'number')],
  }),
  command('backup', 'GET /backup', 'Back up the whole cluster into one file, while it runs; robustmq restore reads it', {
    shows: 'backup',
    operands: [operand('FILE', 'local.file', 'Local file to create, or a directory for it')],
    options: [
      option('as-it-is', 'query.asItIs', 'Back up the local data of the node after a loss of quorum, or without its corrupt parts'),
      option('skip-unavailable', 'query.skipUnavailable', 'Leave out the logs that have no leader, and name them'),
    ],
  }),
  command(
    'support-bundle',
    'GET /nodes',
    'Print versions, alarms, masked settings and the workload as JSON: support-bundle > bundle.json',
    {
      shows: 'bundle',
    },
  ),
  command('log-level show', 'GET /log-level', 'Show the log level', { options: [OTHER_NODE] }),
  command('log-level set', 'PUT /log-level', 'Change the log level until the next reload or start', {
    item: itemForm(),
    operands: [operand('LEVEL', 'body.level', 'debug, info, warn or error', ['debug', 'info', 'warn', 'error'])],
    options: [OTHER_NODE],
  }),
]

export const OPERATOR_COMMANDS: readonly Command[] = [
  command('operators list', 'GET /operators', 'List admin API operators, which are separate from MQTT users', {
    columns: columns('USERNAME username', 'ROLE role', 'CREATED createdAt time'),
  }),
  riskyCommand('operators create', 'POST /operators', 'Create an operator; prompts for the password', {
    item: OPERATOR_ITEM,
    operands: [operand('USERNAME', 'body.username', 'Name of the operator'), operand('ROLE', 'body.role', ROLE_TEXT, ROLE)],
    secrets: [{ to: 'body.password', prompt: 'Password of the new operator', isNew: true }],
  }),
  riskyCommand('operators update', 'PUT /operators/{username}', 'Change the role or password of an operator', {
    item: OPERATOR_ITEM,
    operands: [OPERATOR],
    options: [
      option('role ROLE', 'body.role', ROLE_TEXT, ROLE),
      option('password', 'body.password', 'Prompt for a new password', 'secret'),
    ],
  }),
  command('operators delete', 'DELETE /operators/{username}', 'Delete an operator', {
    operands: [OPERATOR],
    done: 'operator {username} is deleted',
  }),
  command('api-keys list', 'GET /api-keys', 'List API keys', {
    columns: columns('NAME name', 'ROLE role', 'CREATED createdAt time', 'EXPIRES expiresAt time', 'DESCRIPTION description'),
  }),
  riskyCommand('api-keys create', 'POST /api-keys', 'Create an API key; its secret is shown once', {
    item: itemForm('createdAt secret'),
    operands: [
      operand('NAME', 'body.name', KEY_NAME),
      operand('ROLE', 'body.role', `${ROLE_TEXT}; ingest only sends messages by HTTP; registry only reads and registers schemas`, [
        ...ROLE,
        'ingest',
        'registry',
      ]),
    ],
    options: [
      option('description TEXT', 'body.description', 'Purpose of the key'),
      option('expires-at TIME', 'body.expiresAt', 'Expiry, such as 2026-12-31 or now+7d (default never)'),
    ],
  }),
  command('api-keys delete', 'DELETE /api-keys/{name}', 'Delete an API key', {
    operands: [operand('NAME', 'path.name', KEY_NAME)],
    done: 'API key {name} is deleted',
  }),
  command('sso-sessions list', 'GET /sso-sessions', 'List the logins by single sign-on', {
    columns: columns(
      'ID id',
      'NAME name',
      'ROLE role',
      'SUBJECT subject',
      'FROM address',
      'CREATED createdAt time',
      'EXPIRES expiresAt time',
      'TENANTS tenants',
    ),
  }),
  command('sso-sessions delete', 'DELETE /sso-sessions/{session}', 'Revoke an SSO session, or all sessions of a person', {
    operands: [operand('SESSION', 'path.session', 'Id of a session, or the name or subject of a person')],
    done: 'access by {session} is revoked',
  }),
  command('me show', 'GET /me', 'Show who you are logged in as'),
  command('me set-password', 'PUT /me/password', 'Change your own password', {
    secrets: [
      { to: 'body.oldPassword', prompt: 'Old password', isNew: false },
      { to: 'body.newPassword', prompt: 'New password', isNew: true },
    ],
    done: 'the password is changed; log in again with it: robustmq ctl login',
  }),
]
