// SPDX-License-Identifier: Apache-2.0
// Commands for connectors, their dead letters, and links.
import { CONNECTORS } from '#contract/resource/connectors'
import { CONNECTOR_FILE, type Command, columns, command, itemForm, operand, option, riskyCommand } from '../command.ts'
import { resourceCommand } from '../resource-commands.ts'

const NAME = operand('NAME', 'path.name', 'Name of the connector: letters, digits, ".", "_" and "-"')
const SITE = operand('SITE', 'path.name', 'User name of the site')
const DEAD_LETTER_ID = { ...operand('ID', 'body.id', 'Id of the dead letter (default all)'), isOptional: true }
const DEAD_LETTER_LIST = {
  shows: 'pages' as const,
  columns: columns('ID id', 'REFUSED refusedAt time', 'TOPIC topic', 'PAYLOAD payload', 'REASON reason'),
}
const KEYS = {
  ...operand('KEY=VALUE...', 'body.settings', 'Keys of a [[connector]] table; they override those of --file', 'table'),
  isOptional: true,
}
const FILE = option('file FILE', CONNECTOR_FILE, 'Read the keys from a TOML or JSON file: [[connector]] tables, or the JSON of show')
const ITEM = itemForm(['isPaused', ...Object.keys(CONNECTORS.state ?? {})].join(' '))
const WITH_KEYS = { operands: [NAME, KEYS], omit: ['settings'], item: ITEM }

export const CONNECTOR_COMMANDS: readonly Command[] = [
  resourceCommand(CONNECTORS, 'put', { ...WITH_KEYS, options: [FILE] }),
  resourceCommand(CONNECTORS, 'update', {
    ...WITH_KEYS,
    options: [FILE, option('unset KEY', 'body.settings', 'Remove a key', 'absent')],
    preview: 'asks',
  }),
  command('connectors pause', 'POST /connectors/{name}/pause', 'Pause a connector; its backlog stays in the logs', { operands: [NAME] }),
  command('connectors resume', 'POST /connectors/{name}/resume', 'Resume a connector, or retry immediately', { operands: [NAME] }),
  command('connectors dead-letters', 'GET /connectors/{name}/dead-letters', 'List dead letters, newest first', {
    operands: [NAME],
    ...DEAD_LETTER_LIST,
  }),
  command('connectors redrive', 'POST /connectors/{name}/replay', 'Deliver one dead letter again, or all', {
    operands: [NAME, DEAD_LETTER_ID],
  }),
  riskyCommand('connectors purge', 'DELETE /connectors/{name}/backlog', 'Discard the backlog of a connector or link', {
    operands: [NAME],
    done: 'the backlog of {name} is discarded',
  }),
  command('connectors partitions', 'GET /connectors/{name}/partitions', "List a Kafka mirror's partitions with their lag", {
    operands: [NAME],
    columns: columns(
      'TOPIC topic',
      'PARTITION partition number',
      'STATE state',
      'END end number',
      'SOURCE_END sourceEnd number',
      'LAG lag number',
      'PROBLEM problem',
    ),
  }),
  command('connectors groups', 'GET /connectors/{name}/groups', "List a Kafka mirror's groups with their lag", {
    operands: [NAME],
    columns: columns('GROUP name', 'STATE state', 'LAG lag number', 'CONSUMER_LAG consumerLag number', 'PROBLEM problem'),
  }),
  riskyCommand(
    'connectors promote',
    'POST /connectors/{name}/promote',
    "End the copying of a Kafka mirror's topics, and make them writable",
    {
      operands: [NAME],
      options: [
        option('topic TOPIC', 'body.topic', 'Only this topic'),
        option('force', 'body.force', 'Promote despite lag, active clients or an unreachable source; what is not copied stays behind'),
      ],
      shows: 'report',
      columns: columns('PROMOTED name', 'LAG lag number'),
      isSlow: true,
    },
  ),
  command('connectors preview', 'POST /connector-preview', 'Preview the output for a sample or for stored messages, without sending it', {
    operands: [KEYS],
    item: ITEM,
    options: [
      FILE,
      option('name NAME', 'body.name', 'Preview as an edit of this connector, with hints on its other effects'),
      option('topic TOPIC', 'body.topic', 'Topic of the message (default test)'),
      option('payload TEXT', 'body.payload', 'Payload of the message'),
      option('client-id ID', 'body.clientId', 'Client id of the publisher (default sample-client)'),
      option('publisher USER', 'body.userName', 'User name of the publisher (default sample-user)'),
      option('last N', 'body.last', 'Run on the newest stored messages instead', 'number'),
    ],
  }),
  command('connectors types', 'GET /connector-types', 'List sink and source types', {
    columns: columns('TYPE type', 'SUMMARY summary'),
  }),
  command('links list', 'GET /links', 'List links and sites with their last contact, backlog and losses', {
    shows: 'pages',
    options: [option('name TEXT', 'query.name', 'Only those whose name contains TEXT')],
    columns: columns(
      'NAME name',
      'SIDE side',
      'STATE state',
      'LAST_CONTACT lastContactAt ago',
      'SENT outgoing.messages number',
      'BACKLOG outgoing.backlog number',
      'LOST outgoing.lost number',
      'RECEIVED incoming.messages number',
      'PEER_BACKLOG incoming.backlog number',
      'PEER_LOST incoming.lost number',
      'PROBLEM problem',
    ),
  }),
  command('links dead-letters', 'GET /links/sites/{name}/dead-letters', 'List the messages that a site has refused, newest first', {
    operands: [SITE],
    ...DEAD_LETTER_LIST,
  }),
  command('links redrive', 'POST /links/sites/{name}/replay', 'Send a site one of its dead letters again, or all', {
    operands: [SITE, DEAD_LETTER_ID],
  }),
  riskyCommand('links forget', 'DELETE /links/sites/{name}', 'Forget a site and its backlog', {
    operands: [SITE],
    done: 'the site {name} is forgotten',
  }),
]
