// SPDX-License-Identifier: Apache-2.0
// Commands for users, ACL rules and bans.
import { type Command, columns, command, operand, option } from '../command.ts'

const USER = operand('USERNAME', 'path.username', 'Name of the user')
const HASH = option('password-hash HASH', 'body.passwordHash', 'Use a hash from robustmq --hash-password instead of a password')
const KIND = ['client-id', 'username', 'address']

export const ACCESS_COMMANDS: readonly Command[] = [
  command('users list', 'GET /users', 'List MQTT users', {
    options: [option('username TEXT', 'query.username', 'Only users whose name contains TEXT')],
    columns: columns('USERNAME username', 'SUPERUSER superuser flag', 'SOURCE source'),
  }),
  command('users create', 'POST /users', 'Create an MQTT user; prompts for the password', {
    operands: [{ ...USER, key: 'body.username' }],
    options: [
      option('superuser', 'body.superuser', 'Exempt the user from ACL rules'),
      HASH,
      option('allow-anonymous', 'body.allowAnonymous', 'With the first user: keep accepting anonymous clients'),
      option('refuse-anonymous', 'body.allowAnonymous', 'With the first user: refuse and disconnect anonymous clients', 'no'),
    ],
    secrets: [{ to: 'body.password', prompt: 'Password of the new user', isNew: true, unless: 'body.passwordHash' }],
  }),
  command('users update', 'PUT /users/{username}', 'Change the password or role of an MQTT user', {
    operands: [USER],
    options: [
      option('password', 'body.password', 'Prompt for a new password', 'secret'),
      HASH,
      option('superuser', 'body.superuser', 'Exempt the user from ACL rules'),
      option('no-superuser', 'body.superuser', 'Apply ACL rules to the user', 'no'),
    ],
  }),
  command('users delete', 'DELETE /users/{username}', 'Delete an MQTT user; its clients are disconnected', {
    operands: [USER],
    done: 'user {username} is deleted',
  }),
  command('rules list', 'GET /rules', 'List ACL rules in evaluation order; the first match decides', {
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
      'USER-REGEX userRegex',
      'CLIENT-REGEX clientIdRegex',
      'EXACT-FILTERS exactFilters',
    ),
  }),
  command('rules set', 'PUT /rules/{name}', 'Set or change an ACL rule: rules set r1 deny publish "plant/#" --user ann', {
    operands: [
      operand('NAME', 'path.name', 'Name of the rule: letters, digits, ".", "_" and "-"'),
      operand('allow|deny', 'body.permission', 'Permission', ['allow', 'deny']),
      operand('ACTION', 'body.action', 'publish, subscribe or all', ['publish', 'subscribe', 'all']),
      {
        ...operand('TOPIC...', 'body.topics', 'Topic filters; %u is the user name, %c the client id. All topics when left out', 'list'),
        isOptional: true,
      },
    ],
    options: [
      option('order NUMBER', 'body.order', 'Lower numbers are evaluated first (default 0)', 'number'),
      option('user NAME', 'body.users', 'Only for this user; may be repeated', 'list'),
      option('client-id ID', 'body.clientIds', 'Only for this client; may be repeated', 'list'),
      option('ip NETWORK', 'body.ip', 'Only from this address or network; may be repeated', 'list'),
      option('qos QOS', 'body.qos', 'Only with this QoS; may be repeated', 'numbers'),
      option('retain', 'body.retain', 'Only retained messages'),
      option('no-retain', 'body.retain', 'Only messages that are not retained', 'no'),
    ],
    done: 'rule {name} is in effect',
  }),
  command('rules delete', 'DELETE /rules/{name}', 'Delete an ACL rule', {
    operands: [operand('NAME', 'path.name', 'Name of the rule')],
    done: 'rule {name} is deleted',
  }),
  command('bans list', 'GET /bans', 'List bans', {
    columns: columns('KIND kind', 'VALUE value', 'UNTIL until time', 'REASON reason', 'BY by', 'CREATED createdAt time'),
  }),
  command('bans create', 'POST /bans', 'Ban clients and disconnect them', {
    operands: [
      operand('KIND', 'body.kind', 'client-id, username or address', KIND),
      operand('VALUE', 'body.value', 'Client id, user name, address, or network as 192.0.2.0/24'),
    ],
    options: [
      option('reason TEXT', 'body.reason', 'Reason for the ban'),
      option('until TIME', 'body.until', 'Expiry, such as 2026-12-31T00:00:00Z (default never)'),
    ],
  }),
  command('bans delete', 'DELETE /bans/{kind}/{value}', 'Lift a ban', {
    operands: [
      operand('KIND', 'path.kind', 'client-id, username or address', KIND),
      operand('VALUE', 'path.value', 'As `bans list` shows it'),
    ],
    done: 'the ban of {kind} {value} is ended',
  }),
]
