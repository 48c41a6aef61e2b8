// SPDX-License-Identifier: Apache-2.0
// The field schemas and properties that AMQP's resources share.
import * as z from 'zod'
import { JSON_VALUE } from '../http/route.ts'
import type { Reference } from './resource.ts'

export const QUEUE_TYPES = ['classic', 'quorum', 'stream'] as const
export const QUEUE_STORAGES = ['segment', 'memory'] as const
export const EXCHANGE_TYPES: readonly string[] = ['direct', 'fanout', 'topic', 'headers', 'x-consistent-hash', 'x-delayed-message']
export const APPLY_TO = ['all', 'exchanges', 'queues', 'classic_queues', 'quorum_queues', 'streams'] as const

export const SHORT_STRING = z
  .string()
  .refine((text) => Buffer.byteLength(text) <= 255 && !/\p{Cs}/u.test(text), 'expected at most 255 bytes of UTF-8')
/** Channels strip line breaks from names, so no client could use such a name. */
export const NAME = SHORT_STRING.min(1).refine((name) => !/[\r\n]/.test(name), 'must not contain a line break')
export const TABLE = z.record(SHORT_STRING, JSON_VALUE)
export const DESTINATION_TYPE = z.enum(['queue', 'exchange'])

export const VHOST_SCOPE = { vhost: z.string().default('/').meta({ 'x-title': 'Virtual host', description: 'Virtual host.' }) }
export const VHOST_FILTERS = { vhost: z.string().optional().describe('Only this virtual host.') }
export const NAME_FILTERS = { ...VHOST_FILTERS, contains: z.string().default('').describe('Only names that contain this text.') }

export const DURABLE = z.boolean().default(true).describe('Clients must declare it as durable.')

export const DEAD_LETTER_KEY_DENIED = z
  .literal(true)
  .optional()
  .describe('The user who set the dead-letter routing key may not publish to its topic, so the dead letters do not reach it.')

export const APPLIED_POLICIES = {
  policy: TABLE.optional().describe('Arguments that policies add, or that override `arguments`.'),
  policyName: z.string().optional().describe('The policy that applies.'),
  operatorPolicyName: z.string().optional().describe('The operator policy that applies.'),
}

export const AMQP = { tag: 'AMQP', role: 'operator', risk: 'data-loss', tenancy: 'per-tenant', allowsNul: true } as const

/** A declaration can be repeated, and replies with the warnings that an AMQP client would not get. */
export const DECLARE = { risk: 'none', isUpsert: true, hasCommitEffects: true } as const

export const vhostReferences = ({ vhost }: { readonly vhost: string }): readonly Reference[] =>
  vhost === '/' ? [] : [{ resource: 'vhosts', key: { name: vhost }, field: 'vhost' }]
