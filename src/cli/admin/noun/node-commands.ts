// SPDX-License-Identifier: Apache-2.0
// Commands about the node that answers, where messages are stored, and who may use the admin API.

import { type Command, columns, command, operand, option } from '../command.ts'
import { NODE } from './client-commands.ts'

const OTHER_NODE = option('node NODE', 'query.node', 'Of this node, in place of the one that answers', 'number')
const TOPIC = operand('TOPIC', 'path.topic', 'Topic')
const TOPIC_COLUMNS = columns('TOPIC topic', 'STORAGE storage', 'MODEL model', 'LOG log number', 'LAST_OFFSET lastOffset number')
const SETTINGS_NAME = operand('NAME', 'path.name', 'Name of the settings: letters, digits, ".", "_" and "-"')

export const STORAGE_COMMANDS: readonly Command[] = [
  command('topics list', 'GET /topics', 'List the topics of stored messages', {
    shows: 'pages',
    options: [option('filter FILTER', 'query.filter', 'Only topics that match')],
    columns: TOPIC_COLUMNS,
  }),
  command('topics show', 'GET /topics/{topic}', 'Show where the messages of a topic are, and how many', {
    operands: [TOPIC],
    columns: [...TOPIC_COLUMNS, ...columns('MESSAGES stored.messages number', 'SIZE stored.bytes bytes', 'MORE stored.isMore flag')],
  }),
  command('topics delete', 'DELETE /topics/{topic}', 'Delete all stored messages of a topic', {
    operands: [TOPIC],
    done: 'the messages of {topic} are deleted',
  }),
  command('topic-settings list', 'GET /topic-settings', 'List settings of topics that were made at run time', {
    columns: columns('NAME name', 'ORDER order number', 'SETTINGS settings'),
  }),
  command(
    'topic-settings set',
    'PUT /topic-settings/{name}',
    'Set how long messages are kept and where: topic-settings set s filter=sensors/# max_age=1h',
    {
      operands: [
        SETTINGS_NAME,
        operand(
          'KEY=VALUE...',
          'body.settings',
          'Keys of a [[topic]] table, such as archive or keep_local; filter says for which topics',
          'table',
        ),
      ],
      options: [option('order NUMBER', 'body.order', 'Of several settings that match a topic, the lowest decides (default 0)', 'number')],
    },
  ),
  command('topic-settings delete', 'DELETE /topic-settings/{name}', 'Remove settings of topics', {
    operands: [SETTINGS_NAME],
    done: 'the settings {name} are removed',
  }),
  command('logs list', 'GET /logs', 'List the logs of all nodes, and damage in them', {
    options: [NODE],
    columns: columns(
      'NODE node number',
      'LOG log number',
      'STORAGE storage',
      'MODEL model',
      'SIZE bytes bytes',
      'TOPICS topics number',
      'FIRST firstOffset number',
      'END endOffset number',
      'DAMAGED damaged',
      'BLOCKED blocked',
      'TOPIC topic',
    ),
  }),
  command('logs remove-damaged', 'DELETE /logs/{log}/damaged', 'Give up damaged messages, so that those who wait for them go on', {
    operands: [
      operand('LOG', 'path.log', 'As `logs list` shows it', 'number'),
      operand('FROM', 'query.from', 'First damaged offset', 'number'),
      operand('TO', 'query.to', 'Offset after the last damaged one', 'number'),
    ],
    options: [OTHER_NODE],
  }),
]

const SETTING_COLUMNS = columns('KEY path', 'VALUE value', 'SOURCE source', 'AFTER_RESTART next')
const ROLE = ['viewer', 'operator', 'admin']
const ROLE_TEXT = 'viewer looks; operator also acts on clients and messages; admin also changes who may do what'
const OPERATOR = operand('USERNAME', 'path.username', 'Name of the operator')
const KEY_NAME = 'Name of the key'

export const NODE_COMMANDS: readonly Command[] = [
  command('nodes list', 'GET /nodes', 'List all nodes of the cluster: whether they are ready, clients, warnings', {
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
    ),
  }),
  command('node show', 'GET /node', 'Show one node: version, health, warnings, addresses, Raft groups', { options: [OTHER_NODE] }),
  command('node stats', 'GET /stats', 'Count clients, sessions, messages and bytes of all nodes; --watch shows them grow', {
    options: [NODE],
  }),
  command('alarms list', 'GET /alarms', 'List the alarms of all nodes: what is wrong, and since when', {
    options: [option('cleared', 'query.cleared', 'The last ones that are over, in place of those that last', 'flag'), NODE],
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
  command('config get', 'GET /config', 'Show one key, or those of a section', {
    operands: [operand('KEY', 'query.key', 'mqtt.max_packet_size, or mqtt')],
    options: [OTHER_NODE],
    columns: SETTING_COLUMNS,
  }),
  command('config set', 'PATCH /config', 'Set keys for all nodes, at once: config set mqtt.max_packet_size=2MiB', {
    operands: [operand('KEY=VALUE...', 'body.values', 'As in the configuration file, which it comes before', 'table')],
  }),
  command('config unset', 'PATCH /config', 'Let the configuration of each node decide again', {
    operands: [operand('KEY...', 'body.values', 'Keys that were set by `config set`', 'absent')],
  }),
  command('config history', 'GET /config/history', 'List what was set by `config set`, by whom and when; the last 100 changes', {
    columns: columns('VERSION version number', 'CHANGED changedAt time', 'BY changedBy', 'FROM address', 'SET values'),
  }),
  command('config rollback', 'POST /config/rollback', 'Set everything as it was in a version of the history; 0 is before the first', {
    operands: [operand('VERSION', 'body.version', 'As `config history` shows it', 'number')],
  }),
  command('backup', 'GET /backup', 'Back up the whole cluster into one file, while it runs; robustmq restore reads it', {
    shows: 'backup',
    operands: [operand('FILE', 'local.file', 'A new file here, or a directory for it')],
    options: [option('as-it-is', 'query.asItIs', 'Take what the node has when a majority of the nodes is lost')],
  }),
  command('log-level show', 'GET /log-level', 'Show which log lines are written', { options: [OTHER_NODE] }),
  command('log-level set', 'PUT /log-level', 'Change which log lines are written, until the next reload or start', {
    operands: [operand('LEVEL', 'body.level', 'debug, info, warn or error', ['debug', 'info', 'warn', 'error'])],
    options: [OTHER_NODE],
  }),
]

export const OPERATOR_COMMANDS: readonly Command[] = [
  command('operators list', 'GET /operators', 'List who may use the admin API; these are no users of MQTT', {
    columns: columns('USERNAME username', 'ROLE role', 'CREATED createdAt time'),
  }),
  command('operators create', 'POST /operators', 'Create an operator; the password is asked for', {
    operands: [operand('USERNAME', 'body.username', 'Name of the operator'), operand('ROLE', 'body.role', ROLE_TEXT, ROLE)],
    secrets: [{ to: 'body.password', prompt: 'Password of the new operator', isNew: true }],
  }),
  command('operators update', 'PUT /operators/{username}', 'Change the role or password of an operator', {
    operands: [OPERATOR],
    options: [option('role ROLE', 'body.role', ROLE_TEXT, ROLE), option('password', 'body.password', 'Ask for a new password', 'secret')],
  }),
  command('operators delete', 'DELETE /operators/{username}', 'Delete an operator', {
    operands: [OPERATOR],
    done: 'operator {username} is deleted',
  }),
  command('api-keys list', 'GET /api-keys', 'List API keys, by which programs use the admin API', {
    columns: columns('NAME name', 'ROLE role', 'CREATED createdAt time', 'EXPIRES expiresAt time', 'DESCRIPTION description'),
  }),
  command('api-keys create', 'POST /api-keys', 'Create an API key; its secret is shown once', {
    operands: [
      operand('NAME', 'body.name', KEY_NAME),
      operand('ROLE', 'body.role', `${ROLE_TEXT}; ingest only sends messages by HTTP`, [...ROLE, 'ingest']),
    ],
    options: [
      option('description TEXT', 'body.description', 'What it is for'),
      option('expires-at TIME', 'body.expiresAt', 'Its end, as 2026-12-31T00:00:00Z; without it there is none'),
    ],
  }),
  command('api-keys delete', 'DELETE /api-keys/{name}', 'Delete an API key', {
    operands: [operand('NAME', 'path.name', KEY_NAME)],
    done: 'API key {name} is deleted',
  }),
  command('me show', 'GET /me', 'Show who you are logged in as'),
  command('me password', 'PUT /me/password', 'Change your own password', {
    secrets: [
      { to: 'body.oldPassword', prompt: 'Old password', isNew: false },
      { to: 'body.newPassword', prompt: 'New password', isNew: true },
    ],
    done: 'the password is changed; log in again with it: robustmq ctl login',
  }),
]
