// SPDX-License-Identifier: Apache-2.0
// Commands about who may connect by MQTT, and what they may do.
import { type Command, columns, command, operand, option } from '../command.ts'

const USER = operand('USERNAME', 'path.username', 'Name of the user')
const HASH = option('password-hash HASH', 'body.passwordHash', 'In place of a password, as robustmq --hash-password writes it')
const KIND = ['client-id', 'username', 'address']

export const ACCESS_COMMANDS: readonly Command[] = [
  command('users list', 'GET /users', 'List users of MQTT', {
    options: [option('username TEXT', 'query.username', 'Only users whose name contains TEXT')],
    columns: columns('USERNAME username', 'SUPERUSER superuser flag', 'SOURCE source'),
  }),
  command('users create', 'POST /users', 'Create a user of MQTT; the password is asked for', {
    operands: [{ ...USER, key: 'body.username' }],
    options: [
      option('superuser', 'body.superuser', 'No rule concerns a superuser'),
      HASH,
      option('allow-anonymous', 'body.allowAnonymous', 'With the first user: clients without a user name are let in as before'),
      option(
        'refuse-anonymous',
        'body.allowAnonymous',
        'With the first user: clients without a user name are refused, and disconnected',
        'no',
      ),
    ],
    secrets: [{ to: 'body.password', prompt: 'Password of the new user', isNew: true, unless: 'body.passwordHash' }],
  }),
  command('users update', 'PUT /users/{username}', 'Change the password or role of a user of MQTT', {
    operands: [USER],
    options: [
      option('password', 'body.password', 'Ask for a new password', 'secret'),
      HASH,
      option('superuser', 'body.superuser', 'No rule concerns this user any more'),
      option('no-superuser', 'body.superuser', 'Rules concern this user', 'no'),
    ],
  }),
  command('users delete', 'DELETE /users/{username}', 'Delete a user of MQTT; its clients are disconnected', {
    operands: [USER],
    done: 'user {username} is deleted',
  }),
  command('rules list', 'GET /rules', 'List access rules in the order in which they are looked at; the first that matches decides', {
    columns: columns(
      'NAME name',
      'ORDER order number',
      'DOES permission',
      'ACTION action',
      'TOPICS topics',
      'USERS users',
      'CLIENTS clientIds',
      'ADDRESSES ip',
      'QOS qos',
      'RETAIN retain',
      'SOURCE source',
    ),
  }),
  command('rules set', 'PUT /rules/{name}', 'Set or change an access rule: rules set r1 deny publish "plant/#" --user ann', {
    operands: [
      operand('NAME', 'path.name', 'Name of the rule: letters, digits, ".", "_" and "-"'),
      operand('allow|deny', 'body.permission', 'What it does', ['allow', 'deny']),
      operand('ACTION', 'body.action', 'publish, subscribe or all', ['publish', 'subscribe', 'all']),
      {
        ...operand('TOPIC...', 'body.topics', 'Topic filters; %u is the user name, %c the client id. All topics when left out', 'list'),
        isOptional: true,
      },
    ],
    options: [
      option('order NUMBER', 'body.order', 'Lower ones are looked at first (default 0)', 'number'),
      option('user NAME', 'body.users', 'Only for this user; may be repeated', 'list'),
      option('client-id ID', 'body.clientIds', 'Only for this client; may be repeated', 'list'),
      option('ip NETWORK', 'body.ip', 'Only from this address or network; may be repeated', 'list'),
      option('qos QOS', 'body.qos', 'Only with this QoS; may be repeated', 'numbers'),
      option('retain', 'body.retain', 'Only retained messages'),
      option('no-retain', 'body.retain', 'Only messages that are not retained', 'no'),
    ],
    done: 'rule {name} is in force',
  }),
  command('rules delete', 'DELETE /rules/{name}', 'Delete an access rule', {
    operands: [operand('NAME', 'path.name', 'Name of the rule')],
    done: 'rule {name} is deleted',
  }),
  command('bans list', 'GET /bans', 'List who is kept out', {
    columns: columns('KIND kind', 'VALUE value', 'UNTIL until time', 'REASON reason', 'BY by', 'CREATED createdAt time'),
  }),
  command('bans create', 'POST /bans', 'Keep clients out; those that are connected are disconnected', {
    operands: [
      operand('KIND', 'body.kind', 'client-id, username or address', KIND),
      operand('VALUE', 'body.value', 'Client id, user name, address, or network as 192.0.2.0/24'),
    ],
    options: [
      option('reason TEXT', 'body.reason', 'Why'),
      option('until TIME', 'body.until', 'Its end, as 2026-12-31T00:00:00Z; without it there is none'),
    ],
  }),
  command('bans delete', 'DELETE /bans/{kind}/{value}', 'End a ban', {
    operands: [
      operand('KIND', 'path.kind', 'client-id, username or address', KIND),
      operand('VALUE', 'path.value', 'As `bans list` shows it'),
    ],
    done: 'the ban of {kind} {value} is ended',
  }),
]
