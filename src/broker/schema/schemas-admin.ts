// SPDX-License-Identifier: Apache-2.0
// Routes about the schemas of payloads. Administrators create them.

import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { ON_INVALIDS, SCHEMA_NAME } from '#base/config/section/payload-schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { lossOf } from '#contract/http/preview'
import { type ApiRoute, COUNT_PARAM, FLAG_PARAM, firstOf, LIMIT_QUERY, listOf, TIME, tenantRoute, withField } from '#contract/http/route'
import { SCHEMA_TYPES } from '#schema'
import type { SchemaGuards } from './schema-guards.ts'
import { SUBJECT_NAME, SUBJECT_NAME_RULE } from './schema-identity.ts'
import type { SchemaRegistry, Subject } from './schema-registry.ts'
import { COMPATIBILITIES } from './schema-setting.ts'
import type { SchemaVersion } from './schema-versions.ts'

const NAME = z
  .string()
  .min(1)
  .max(512)
  .refine((name) => SUBJECT_NAME.test(name), SUBJECT_NAME_RULE)
  .describe('Its subject, for Kafka clients.')
const NEW_NAME = z
  .string()
  .regex(SCHEMA_NAME, 'expected 1 to 128 letters, digits, ".", "_" or "-"')
  .describe('By which settings of topics name it.')
const VERSION_NUMBER = z.number().int().describe('Counts up from 1 for each schema.')
const ID = z.number().int().describe('Of one counter for all schemas. Equal texts have the same.')
const TYPE = z.enum(SCHEMA_TYPES)
const ON_INVALID = z.enum(ON_INVALIDS).describe('What becomes of a message that does not fit.')
const COMPATIBILITY = z
  .enum(COMPATIBILITIES)
  .describe(
    'What a new version must fit. backward: payloads of the version before fit it. forward: payloads that fit it fit the version before. full: both. With -transitive, all earlier versions count.',
  )

const TOPICS = z
  .array(z.object({ filter: z.string(), onInvalid: ON_INVALID }))
  .describe('What it is for: filters of settings of topics, in the order in which they count.')
const PROBLEM = z.string().optional().describe('Why the node that answers cannot check payloads, and refuses them.')

const SUMMARY = z
  .object({
    name: NAME,
    type: TYPE,
    version: VERSION_NUMBER.describe('The newest one.'),
    versions: z.array(VERSION_NUMBER).describe('All that are there. A payload has to fit one of the newest 16.'),
    compatibility: COMPATIBILITY,
    topics: TOPICS,
    problem: PROBLEM,
  })
  .meta({ id: 'SchemaSummary' })

const ADDED = z.object({ name: NAME, version: VERSION_NUMBER, id: ID, type: TYPE, createdAt: TIME })
const VERSION = ADDED.extend({ schema: z.string() }).meta({ id: 'SchemaVersion' })

export function schemaRoutes(registry: SchemaRegistry, guards: SchemaGuards, share: LoopShare): readonly ApiRoute[] {
  return [...readRoutes(registry, guards), ...changeRoutes(registry), ...deleteRoutes(registry, guards), checkRoute(registry, share)]
}

function readRoutes(registry: SchemaRegistry, guards: SchemaGuards): readonly ApiRoute[] {
  const common = { method: 'get', tag: 'Schemas', role: 'viewer' } as const
  return [
    tenantRoute(
      { ...common, path: '/schemas', summary: 'List schemas of payloads', query: z.object(LIMIT_QUERY), reply: listOf(SUMMARY) },
      async ({ query: { limit } }) =>
        firstOf(
          [...registry.subjects.values()].sort((a, b) => (a.name < b.name ? -1 : 1)),
          limit,
          (subject) => summaryOf(subject, registry, guards),
        ),
    ),
    tenantRoute(
      {
        ...common,
        path: '/schemas/{name}',
        summary: 'Show the versions of a schema, the newest first',
        params: z.object({ name: NAME }),
        reply: z.object({
          data: z.array(VERSION),
          meta: z.object({ compatibility: COMPATIBILITY, topics: TOPICS, problem: PROBLEM }),
        }),
        failures: [ERROR_CODES.notFound],
      },
      async ({ params: { name } }) => {
        const subject = subjectOf(registry, name)
        return {
          data: subject.versions.map((version) => ({ ...shownOf(version), schema: version.schema })),
          meta: standingOf(subject, registry, guards),
        }
      },
    ),
  ]
}

const OF_CHANGES = { tag: 'Schemas', role: 'admin', params: z.object({ name: NAME }) } as const

function changeRoutes(registry: SchemaRegistry): readonly ApiRoute[] {
  return [
    tenantRoute(
      {
        ...OF_CHANGES,
        method: 'post',
        path: '/schemas/{name}',
        summary: 'Add a version of a schema; the first one creates it',
        params: z.object({ name: NEW_NAME }),
        body: z
          .strictObject({
            type: TYPE,
            schema: z
              .string()
              .min(1)
              .describe('JSON Schema, a type of Avro in JSON, or a .proto file, whose first message is the payload.'),
          })
          .meta({ examples: [{ type: 'json', schema: '{"type": "object", "required": ["temp"]}' }] }),
        reply: ADDED,
        failures: [ERROR_CODES.conflict, ERROR_CODES.quotaExceeded],
        risk: 'none',
      },
      async ({ params: { name }, body: { type, schema } }) =>
        shownOf(await withField('body.schema', () => registry.add(name, { type, schema, references: [] }))),
    ),
    tenantRoute(
      {
        ...OF_CHANGES,
        method: 'put',
        path: '/schemas/{name}/compatibility',
        summary: 'Say what new versions of a schema must fit',
        body: z.strictObject({ compatibility: COMPATIBILITY }),
        failures: [ERROR_CODES.notFound],
        risk: 'none',
      },
      async ({ params: { name }, body: { compatibility } }) => {
        subjectOf(registry, name)
        registry.demandWritable(name)
        await registry.compatibility.set(name, compatibility)
      },
    ),
  ]
}

const DELETION = z.object({
  keepIds: FLAG_PARAM.optional().describe('A soft delete: consumers can still fetch the schema by its id. By default it is erased.'),
})

const deletionOf = ({ keepIds }: z.infer<typeof DELETION>) => (keepIds ? 'delete' : 'erase')

function deleteRoutes(registry: SchemaRegistry, guards: SchemaGuards): readonly ApiRoute[] {
  const allVersions = (name: string): readonly SchemaVersion[] => {
    guards.demandUnused(name)
    const versions = registry.versions.bySubject.get(name)
    if (versions === undefined) throw unknown(name)
    return versions
  }
  const oneVersion = (name: string, version: number): readonly SchemaVersion[] => {
    if (subjectOf(registry, name).versions.length === 1) guards.demandUnused(name)
    const found = subjectOf(registry, name).versions.find((one) => one.version === version)
    if (found === undefined) throw new PlatformError(ERROR_CODES.notFound, `the schema '${name}' has no version ${version}`)
    return [found]
  }
  const preview = async (name: string, versions: readonly SchemaVersion[], which: string, how: 'delete' | 'erase') => {
    registry.demandRemovable(name, versions, how)
    if (how === 'delete') return []
    return lossOf('data-loss', `${which} of schema '${name}' is erased, and can no longer be used to decode stored messages`)
  }
  return [
    tenantRoute(
      {
        ...OF_CHANGES,
        method: 'delete',
        path: '/schemas/{name}',
        summary: 'Delete a schema that no topics have',
        query: DELETION,
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: ({ params: { name }, query }) => preview(name, allVersions(name), 'every version', deletionOf(query)),
      },
      ({ params: { name }, query }) => registry.remove(name, allVersions(name), deletionOf(query)),
    ),
    tenantRoute(
      {
        ...OF_CHANGES,
        method: 'delete',
        path: '/schemas/{name}/versions/{version}',
        summary: 'Delete a version of a schema: payloads are no longer validated against it',
        query: DELETION,
        params: z.object({ name: NAME, version: COUNT_PARAM }),
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: ({ params: { name, version }, query }) =>
          preview(name, oneVersion(name, version), `version ${version}`, deletionOf(query)),
      },
      ({ params: { name, version }, query }) => registry.remove(name, oneVersion(name, version), deletionOf(query)),
    ),
  ]
}

const checkRoute = (registry: SchemaRegistry, share: LoopShare): ApiRoute =>
  tenantRoute(
    {
      method: 'post',
      path: '/schemas/{name}/check',
      tag: 'Schemas',
      summary: 'Say whether a payload fits a schema, and publish nothing',
      role: 'viewer',
      params: z.object({ name: NAME }),
      body: z.strictObject(PAYLOAD_INPUT).meta({ examples: [{ payload: '21.5' }] }),
      verbatimMember: 'payload',
      reply: z.object({ fits: z.boolean(), problem: z.string().optional() }),
      failures: [ERROR_CODES.notFound],
      risk: 'none',
    },
    async ({ params: { name }, body }) => {
      const bytes = await decodePayload(body, share)
      subjectOf(registry, name)
      await registry.prepare(name)
      const found = registry.obstacleOf(name) ?? registry.check(name, bytes, 0, bytes.length)
      const problem = typeof found === 'string' ? found : found?.problem
      return problem === undefined ? { fits: true } : { fits: false, problem }
    },
  )

function subjectOf({ subjects }: SchemaRegistry, name: string): Subject {
  const subject = subjects.get(name)
  if (subject === undefined) throw unknown(name)
  return subject
}

const unknown = (name: string): PlatformError => new PlatformError(ERROR_CODES.notFound, `there is no schema '${name}'`)

function summaryOf(subject: Subject, registry: SchemaRegistry, guards: SchemaGuards) {
  const [newest] = subject.versions as readonly [SchemaVersion]
  return {
    name: subject.name,
    type: newest.type,
    version: newest.version,
    versions: subject.versions.map(({ version }) => version),
    ...standingOf(subject, registry, guards),
  }
}

function standingOf({ name, compatibility }: Subject, registry: SchemaRegistry, guards: SchemaGuards) {
  const problem = registry.obstacleOf(name)
  const topics = guards.usersOf(name).map((row) => ({ filter: row.filter, onInvalid: row.onInvalid ?? 'reject' }))
  return { compatibility, topics, ...(problem !== undefined && { problem }) }
}

const shownOf = ({ subject, version, id, type, createdMs }: SchemaVersion) => ({
  ...{ name: subject, version, id, type },
  createdAt: formatRfc3339(createdMs),
})
