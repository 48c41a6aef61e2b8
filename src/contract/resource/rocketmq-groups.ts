// SPDX-License-Identifier: Apache-2.0
// Declares RocketMQ consumer groups.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { resource } from './resource.ts'

/** '.' and '..' could not be addressed in the admin API. */
export const GROUP_NAME = Object.freeze({
  pattern: /^(?!\.+$)[\w%|.-]{1,255}$/,
  expected: '1 to 255 letters, digits, "%", "|", ".", "_" or "-", and not only dots',
})

const COUNT = z.number().int()
const DURATION = z.string().max(64)

const SETTINGS = z.strictObject({
  attemptsMax: COUNT.min(1)
    .max(1000)
    .meta({ 'x-title': 'Maximum attempts' })
    .describe('Deliveries of a message before it becomes a dead letter.'),
  retryDelay: DURATION.meta({ 'x-title': 'First retry delay' }).describe(
    "The delay after a push consumer's first failure. It doubles with each attempt.",
  ),
  retryDelayMax: DURATION.meta({ 'x-title': 'Longest retry delay' }).describe('The longest retry delay.'),
  consumeTimeout: DURATION.describe('How long a connected push consumer may hold a message.'),
})

const LAG = {
  lag: COUNT.describe('Unacknowledged messages, before tag filtering.'),
  isLagEstimated: z.literal(true).optional().describe('Present if the lag was extrapolated, because the backlog is too long to count.'),
  inFlight: COUNT.describe('The part of the lag that is with consumers, awaits a retry, or waits for its message group.'),
}

export const ROCKETMQ_GROUPS = resource({
  name: 'rocketmq-groups',
  noun: 'RocketMQ group',
  id: 'RocketmqGroup',
  path: '/rocketmq/groups',
  tag: 'RocketMQ',
  key: { name: z.string().regex(GROUP_NAME.pattern, `expected ${GROUP_NAME.expected}`).describe('Name of the consumer group.') },
  settings: { settings: SETTINGS.partial().default({}).describe('Retries and timeouts. An omitted one has its default.') },
  state: {
    settings: SETTINGS,
    consumerCount: COUNT,
    topics: z.array(z.string()),
    ...LAG,
    subscriptions: z.array(z.object({ topic: z.string(), filter: z.string().describe('The stored topics behind the name.'), ...LAG })),
    deadLetters: COUNT.describe('Stored dead letters that were not sent back yet.'),
    consumers: z.array(z.object({ clientId: z.string(), type: z.enum(['push', 'simple']), node: COUNT })),
  },
  // An update has the members of `settings` at the top of its body.
  options: SETTINGS.partial().shape,
  role: 'operator',
  risk: 'data-loss',
  tenancy: 'per-tenant',
  failures: [ERROR_CODES.quotaExceeded],
  operations: {
    list: {
      summary: 'List RocketMQ consumer groups and their lag',
      isPaged: true,
      omit: ['settings', 'subscriptions', 'deadLetters', 'consumers'],
    },
    show: { summary: "Show a group's settings, consumers and lag by topic" },
    update: {
      summary: 'Create a group or change its settings',
      risk: 'none',
      isUpsert: true,
      hasNoReply: true,
      omit: ['settings'],
      body: Object.keys(SETTINGS.shape),
      example: { attemptsMax: 5, retryDelay: '10s' },
      ctl: { done: 'the settings of the group {name} are saved' },
    },
    delete: { summary: 'Delete a group without consumers, and its progress', ctl: { done: 'the group {name} is deleted' } },
  },
  ctl: {
    task: 'RocketMQ',
    names: {
      name: 'name GROUP',
      retryDelay: 'retry-delay DURATION',
      retryDelayMax: 'retry-delay-max DURATION',
      consumeTimeout: 'consume-timeout DURATION',
    },
    columns: [
      'GROUP name',
      'CONSUMERS consumerCount number',
      'LAG lag number',
      'IN_FLIGHT inFlight number',
      'TOPICS topics',
      'ESTIMATED isLagEstimated flag',
    ],
  },
})
