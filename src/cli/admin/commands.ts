// SPDX-License-Identifier: Apache-2.0
// The table of all `robustmq ctl` commands that use the admin API.

import { operationsOf } from '#contract/resource/operation-fields'
import { RESOURCES } from '#contract/resource/resources'
import { type Command, command, operand, option } from './command.ts'
import { ACCESS_COMMANDS } from './noun/access-commands.ts'
import { AMQP_COMMANDS } from './noun/amqp-commands.ts'
import { ARCHIVE_COMMANDS } from './noun/archive-commands.ts'
import { AUDIT_COMMANDS } from './noun/audit-commands.ts'
import { BACKLOG_COMMANDS } from './noun/backlog-commands.ts'
import { CHANGE_COMMANDS } from './noun/change-commands.ts'
import {
  CLIENT_COMMANDS,
  DIAGNOSIS_COMMANDS,
  EVENT_COMMANDS,
  MESSAGE_COMMANDS,
  SUBSCRIPTION_COMMANDS,
  TRAFFIC_COMMANDS,
} from './noun/client-commands.ts'
import { CONNECTOR_COMMANDS } from './noun/connector-commands.ts'
import { CONTEXT_COMMANDS } from './noun/context-commands.ts'
import { KAFKA_COMMANDS } from './noun/kafka-commands.ts'
import { MOVE_COMMANDS } from './noun/move-commands.ts'
import { NODE_COMMANDS, OPERATOR_COMMANDS, STORAGE_COMMANDS } from './noun/node-commands.ts'
import { RESOURCE_FILE_COMMANDS } from './noun/resource-file-commands.ts'
import { ROCKETMQ_COMMANDS } from './noun/rocketmq-commands.ts'
import { SCHEMA_COMMANDS } from './noun/schema-commands.ts'
import { SPLIT_COMMANDS } from './noun/split-commands.ts'
import { TENANT_COMMANDS } from './noun/tenant-commands.ts'
import { UPGRADE_COMMANDS } from './noun/upgrade-commands.ts'
import { resourceCommand } from './resource-commands.ts'

const SHELLS = ['bash', 'zsh', 'fish'] as const

const LOGIN_COMMANDS: readonly Command[] = [
  command('login', 'POST /login', 'Log in and save the token for later commands', {
    operands: [{ ...operand('USERNAME', 'body.username', 'Name of the operator (default admin)'), isOptional: true }],
    options: [option('sso', 'local.sso', 'Log in through the OpenID Connect issuer, with a browser on any machine')],
    secrets: [{ to: 'body.password', prompt: 'Password', isNew: false }],
  }),
  command('logout', 'POST /logout', 'End the saved login on every node, and delete its token'),
  command('completion', '', 'Print a shell completion script: source <(robustmq ctl completion bash)', {
    operands: [operand('SHELL', 'path.shell', 'bash, zsh or fish', SHELLS)],
  }),
]

const WRITTEN_COMMANDS: readonly Command[] = [
  ...CLIENT_COMMANDS,
  ...DIAGNOSIS_COMMANDS,
  ...SUBSCRIPTION_COMMANDS,
  ...EVENT_COMMANDS,
  ...ACCESS_COMMANDS,
  ...MESSAGE_COMMANDS,
  ...STORAGE_COMMANDS,
  ...CHANGE_COMMANDS,
  ...ARCHIVE_COMMANDS,
  ...TRAFFIC_COMMANDS,
  ...KAFKA_COMMANDS,
  ...AMQP_COMMANDS,
  ...ROCKETMQ_COMMANDS,
  ...MOVE_COMMANDS,
  ...SCHEMA_COMMANDS,
  ...CONNECTOR_COMMANDS,
  ...NODE_COMMANDS,
  ...SPLIT_COMMANDS,
  ...UPGRADE_COMMANDS,
  ...TENANT_COMMANDS,
  ...OPERATOR_COMMANDS,
  ...AUDIT_COMMANDS,
  ...BACKLOG_COMMANDS,
  ...RESOURCE_FILE_COMMANDS,
  ...LOGIN_COMMANDS,
  ...CONTEXT_COMMANDS,
]

/** A written command takes the place of the derived one for the same route. */
const RESOURCE_COMMANDS = RESOURCES.flatMap((resource) =>
  operationsOf(resource).map(([operation]) => {
    const derived = resourceCommand(resource, operation)
    return WRITTEN_COMMANDS.find(({ call }) => call === derived.call) ?? derived
  }),
)

export const COMMANDS: readonly Command[] = [...new Set([...RESOURCE_COMMANDS, ...WRITTEN_COMMANDS])]

export const findCommand = (words: string): Command | undefined => COMMANDS.find((command) => command.words === words)

export const commandsOf = (noun: string): readonly Command[] => COMMANDS.filter(({ words }) => words.split(' ')[0] === noun)
