// SPDX-License-Identifier: Apache-2.0
// Declares connectors, of which links are a type. Changing one needs the admin role, because it can read any topic and reach any host that
// the node can.
import * as z from 'zod'
import { CONNECTOR_NAME } from '#base/config/section/connector-schema'
import { JSON_VALUE, TIME } from '../http/route.ts'
import { resource } from './resource.ts'

const COUNT = z.number().int()
const TABLE = z.record(z.string(), JSON_VALUE)
/** The routes have no use for `secrets`, and pause a connector with an action. */
const NOT_IN_ROUTES = ['isPaused', 'secrets']
/** The values of `decode` that need no stored schema. */
const WITHOUT_SCHEMA = ['auto', 'cbor', 'sparkplug']

export const CONNECTORS = resource({
  name: 'connectors',
  noun: 'connector',
  id: 'Connector',
  path: '/connectors',
  tag: 'Connectors',
  key: {
    name: z
      .string()
      .regex(CONNECTOR_NAME, 'expected 1 to 64 letters, digits, ".", "_" or "-"')
      .describe('Name of the connector: letters, digits, ".", "_" and "-".'),
  },
  settings: {
    isPaused: z.boolean().default(false).describe('A paused connector forwards nothing; its backlog stays in the logs.'),
    settings: TABLE.describe('Keys of a [[connector]] table. A literal secret is shown as "…", which keeps the stored value.').meta({
      examples: [{ type: 'file', filter: 'plant/#', file: 'plant.jsonl' }],
    }),
    secrets: TABLE.optional().describe('Keys that replace those of `settings`, and that no diff or audit entry shows.'),
  },
  secrets: ['secrets'],
  state: {
    type: z.string(),
    state: z
      .enum(['running', 'retrying', 'blocked', 'paused', 'starting'])
      .describe('retrying: the remote system is unavailable. blocked: the configuration must be fixed. Nothing is lost meanwhile.'),
    node: COUNT.optional().describe('Where it runs.'),
    lastError: z.object({ message: z.string(), at: TIME.optional() }).optional(),
    lag: z
      .object({
        records: COUNT.describe(
          'Backlog in messages, including other topics in the same logs and records behind an open Kafka transaction.',
        ),
        seconds: z.number().describe('Age of the oldest buffered message, or time spent waiting for an open Kafka transaction.'),
      })
      .optional(),
    rate: z.number().optional().describe('Messages forwarded in the last second.'),
    written: COUNT.describe('Messages forwarded so far.'),
    deadLetters: COUNT.describe('Messages that the sink has refused so far, including replayed ones.'),
    waitingDeadLetters: COUNT.optional().describe('Dead letters that can be replayed, up to 100,000. Absent while unknown.'),
    lost: COUNT.describe(
      'Messages that retention removed before they could be forwarded, that were given up with their filter, or that a source could not store.',
    ),
    inputs: z
      .object({
        forwarded: COUNT.describe('All outputs were written.'),
        filtered: COUNT.describe('`where` or `each` left no output, or the message had expired or would have looped.'),
        deadLettered: COUNT.describe('The input or one of its outputs became a dead letter.'),
      })
      .optional()
      .describe('The finished inputs by outcome, without replays. Absent for bridges and links.'),
    whereErrors: COUNT.optional().describe('Failed evaluations of `where`. See `lastError`.'),
  },
  role: 'admin',
  risk: 'data-loss',
  tenancy: 'per-tenant',
  operations: {
    list: { summary: 'List connectors with their state, lag and rate' },
    show: { summary: 'Show a connector' },
    put: {
      summary: 'Create or replace a connector',
      omit: NOT_IN_ROUTES,
      ctl: { example: 'hook type=http filter=plant/# url=https://example.org/in' },
    },
    update: {
      summary: 'Change some keys and keep the others',
      omit: NOT_IN_ROUTES,
      settings: { settings: TABLE.describe('The keys to change; null removes one.').meta({ examples: [{ filter: 'plant/+' }] }) },
      ctl: { example: 'hook filter=plant/+' },
    },
    delete: { summary: 'Delete a connector' },
  },
  dependsOn: ['tenants'],
  references: ({ settings: { decode } }) => {
    // 'reading:3#Alarm' names a version and a Protobuf message.
    const name = typeof decode === 'string' ? decode.replace(/(?<=.)(:\d{1,9})?(#[\w.]+)?$/, '') : 'auto'
    return WITHOUT_SCHEMA.includes(name) || name.includes('${') ? [] : [{ resource: 'schemas', key: { name }, field: 'settings.decode' }]
  },
  ctl: {
    task: 'Pipelines',
    columns: [
      ...['NAME name', 'TYPE type', 'STATE state', 'NODE node number', 'LAG lag.records number', 'BEHIND lag.seconds seconds'],
      ...['RATE rate number', 'CARRIED written number', 'DEAD_LETTERS deadLetters number'],
      ...['REPLAYABLE waitingDeadLetters number', 'LOST lost number', 'LAST_ERROR lastError.message'],
    ],
  },
})
