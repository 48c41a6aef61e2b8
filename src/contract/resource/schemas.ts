// SPDX-License-Identifier: Apache-2.0
// Declares payload schemas, each with all its versions, and the settings of the whole registry.
import * as z from 'zod'
import { ON_INVALIDS, SCHEMA_TYPES } from '#base/config/section/payload-schema'
import { resource } from './resource.ts'

/** Kafka clients name subjects after topics, types and files. Topic settings can name only those that fit SCHEMA_NAME. */
export const SUBJECT_NAME = /^\P{Cc}{1,512}$/u
export const SUBJECT_NAME_RULE = 'expected 1 to 512 characters, and no control characters'
export const SUBJECT = z.string().refine((name) => SUBJECT_NAME.test(name), SUBJECT_NAME_RULE)

/** The first value of each list is the default. */
export const COMPATIBILITIES = [
  'backward',
  'forward',
  'full',
  'none',
  'backward-transitive',
  'forward-transitive',
  'full-transitive',
] as const
export const POLICIES = ['strict', 'lenient'] as const
export const MODES = ['readwrite', 'readonly', 'readonly-override', 'import'] as const

/** Payloads carry the id as a signed 32-bit integer. */
const NUMBER = z
  .number()
  .int()
  .min(1)
  .max(2 ** 31 - 1)

export const SCHEMA_TYPE = z.enum(SCHEMA_TYPES).describe('json, avro or protobuf.')
export const SCHEMA_TEXT = z
  .string()
  .min(1)
  .describe('JSON Schema, an Avro type in JSON, or a .proto file, whose first message is the payload.')
export const COMPATIBILITY = z
  .enum(COMPATIBILITIES)
  .describe(
    'backward: a new version accepts the payloads of the previous one. forward: the reverse. full: both. With -transitive, all earlier versions count.',
  )

const VERSION = z.strictObject({
  version: NUMBER.optional().describe('By default the next number.'),
  id: NUMBER.optional().describe('The id in stored messages. A version that has one is imported without a compatibility check.'),
  type: SCHEMA_TYPE,
  schema: SCHEMA_TEXT,
  references: z
    .array(z.strictObject({ name: SUBJECT, subject: SUBJECT, version: NUMBER }))
    .optional()
    .describe('The versions of other schemas that it uses, each under the name that it has in the text.'),
  isDeleted: z.boolean().optional().describe('Soft-deleted: consumers can still fetch it by its id.'),
})

/** A schema that lacks one of these has the registry's. */
export const SCHEMA_SETTINGS = {
  compatibility: COMPATIBILITY.optional(),
  compatibilityPolicy: z.enum(POLICIES).optional().describe('lenient lets a JSON Schema add properties to an open content model.'),
  normalize: z.boolean().optional().describe('Whether Protobuf schemas that differ only in order or spelling count as equal.'),
  mode: z
    .enum(MODES)
    .optional()
    .describe("readonly refuses changes; readonly-override overrides each schema's mode. With import, new versions bring their ids."),
}

/** What the node reports about a schema. */
export const SCHEMA_STANDING = {
  compatibility: COMPATIBILITY,
  topics: z
    .array(z.object({ filter: z.string(), onInvalid: z.enum(ON_INVALIDS).describe('What happens to an invalid message.') }))
    .describe('The filters of the topic settings that use it, in match order.'),
  problem: z.string().optional().describe('Why the responding node cannot validate payloads, and refuses them.'),
}

export const SCHEMA_REGISTRY = resource({
  name: 'schema-registry',
  noun: 'configuration of the schema registry',
  id: 'SchemaRegistry',
  path: '/schema-registry',
  tag: 'Schemas',
  key: {},
  settings: SCHEMA_SETTINGS,
  role: 'admin',
  risk: 'none',
  tenancy: 'per-tenant',
  operations: {
    show: { summary: 'Show the defaults of all schemas' },
    put: { summary: 'Replace the defaults of all schemas', example: { compatibility: 'full' }, ctl: { example: '--compatibility full' } },
  },
  ctl: { task: 'Pipelines' },
})

export const SCHEMAS = resource({
  name: 'schemas',
  noun: 'schema',
  id: 'SchemaSummary',
  path: '/schemas',
  tag: 'Schemas',
  key: { name: SUBJECT.describe('Name of the schema; for Kafka clients, its subject.') },
  settings: { ...SCHEMA_SETTINGS, versions: z.array(VERSION).default([]).describe('All versions, the oldest first.') },
  state: {
    type: SCHEMA_TYPE,
    version: z.number().int().describe('The newest version.'),
    versions: z.array(z.number().int()).describe('The versions that are not deleted. A payload must match one of the newest 16.'),
    ...SCHEMA_STANDING,
  },
  options: { keepIds: z.boolean().optional().describe('Soft delete: consumers can still fetch the schema by its id.') },
  role: 'admin',
  risk: 'data-loss',
  tenancy: 'per-tenant',
  operations: {
    list: { summary: 'List payload schemas' },
    delete: { summary: 'Delete a schema that no topic or connector uses', query: ['keepIds'] },
  },
  dependsOn: ['schema-registry'],
  references: ({ name, versions }) =>
    versions.flatMap(({ references = [] }, at) =>
      references.flatMap(({ subject }) =>
        subject === name ? [] : { resource: 'schemas', key: { name: subject }, field: `versions.${at}.references` },
      ),
    ),
  ctl: {
    task: 'Pipelines',
    columns: ['NAME name', 'TYPE type', 'VERSION version number', 'COMPATIBILITY compatibility', 'TOPICS topics.filter', 'PROBLEM problem'],
  },
})
