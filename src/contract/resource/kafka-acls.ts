// SPDX-License-Identifier: Apache-2.0
// Declares Kafka ACLs. An ACL is all key, and its routes create and delete several at once.
import * as z from 'zod'
import { resource } from './resource.ts'

export const ACL_ENUMS = {
  resourceType: ['topic', 'group', 'cluster', 'transactionalId'],
  patternType: ['literal', 'prefixed'],
  operation: [
    ...['all', 'read', 'write', 'create', 'delete', 'alter', 'describe'],
    ...['clusterAction', 'describeConfigs', 'alterConfigs', 'idempotentWrite'],
  ],
  permission: ['allow', 'deny'],
} as const

/** Also accepts the spellings of Kafka's tools, such as DescribeConfigs and TRANSACTIONAL_ID. */
export function oneOf<Name extends string>(names: readonly Name[]) {
  const plain = (text: string): string => text.replaceAll(/[_-]/g, '').toLowerCase()
  return z.preprocess((given) => names.find((name) => typeof given === 'string' && plain(name) === plain(given)) ?? given, z.enum(names))
}

const TEXT = z.string().min(1).max(1024)

/** A request may leave out the prefix of a name without a colon. */
export const TYPED_PRINCIPAL = TEXT.transform((text) => (text.includes(':') ? text : `User:${text}`))

export const ACL_FILTERS = {
  principal: TYPED_PRINCIPAL.optional().describe('Only ACLs of this user.'),
  resourceType: oneOf(ACL_ENUMS.resourceType).optional().describe('Only ACLs on a topic, group, transactional-id or cluster.'),
  name: TEXT.optional().describe('Only ACLs with this resource name.'),
  patternType: oneOf([...ACL_ENUMS.patternType, 'match'] as const)
    .optional()
    .describe('literal, prefixed, or match for every ACL that applies to the name.'),
  operation: oneOf(ACL_ENUMS.operation).optional().describe('Only ACLs for this operation.'),
  permission: oneOf(ACL_ENUMS.permission).optional().describe('allow or deny.'),
  host: TEXT.optional().describe('Only ACLs for this host.'),
}

export const KAFKA_ACLS = resource({
  name: 'kafka-acls',
  noun: 'Kafka ACL',
  id: 'KafkaAcl',
  path: '/kafka/acls',
  tag: 'Kafka',
  key: {
    resourceType: z.enum(ACL_ENUMS.resourceType).describe('Type of the resource.'),
    name: z.string().min(1).describe('The literal name "*" matches every resource of the type. The cluster is named "kafka-cluster".'),
    patternType: z.enum(ACL_ENUMS.patternType).default('literal').describe('"prefixed" if the name is a prefix.'),
    principal: z.string().describe('User:NAME, User:ANONYMOUS or User:*.'),
    host: z.string().default('*').describe('An IP address, a network or "*".'),
    operation: z.enum(ACL_ENUMS.operation).describe('What the principal does.'),
    permission: z.enum(ACL_ENUMS.permission).default('allow').describe('A denial wins over every ACL that allows.'),
  },
  settings: {},
  filters: ACL_FILTERS,
  isInterdependent: true,
  role: 'admin',
  risk: 'access',
  tenancy: 'per-tenant',
  allowsNul: true,
  operations: { list: { summary: 'List Kafka ACLs', isPaged: true } },
  ctl: {
    task: 'Kafka',
    names: { resourceType: 'type TYPE' },
    columns: [
      ...['PERMISSION permission', 'PRINCIPAL principal', 'TYPE resourceType', 'NAME name'],
      ...['PATTERN patternType', 'OPERATION operation', 'HOST host'],
    ],
  },
})
