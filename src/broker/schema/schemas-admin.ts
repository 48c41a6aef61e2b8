// SPDX-License-Identifier: Apache-2.0
// Serves payload schemas and the registry's defaults, with the routes that concern single versions.
import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { SCHEMA_NAME } from '#base/config/section/payload-schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { type ApiRoute, COUNT_PARAM, firstOf, plannedRoute, route, TIME, withField } from '#contract/http/route'
import type { Binding } from '#contract/resource/binding'
import { etagOf } from '#contract/resource/item'
import { asQuery } from '#contract/resource/operation-fields'
import { notFound, planChange, requireCondition, resourceRoutes } from '#contract/resource/resource-routes'
import { COMPATIBILITY, SCHEMA_REGISTRY, SCHEMA_STANDING, SCHEMA_TEXT, SCHEMA_TYPE, SCHEMAS } from '#contract/resource/schemas'
import type { SchemaGuards } from './schema-guards.ts'
import { itemOf, SchemaItems, type StoredSubject } from './schema-items.ts'
import type { SchemaRegistry, Subject } from './schema-registry.ts'
import { ALL_SUBJECTS, type SchemaSettings } from './schema-setting.ts'
import type { SchemaVersion } from './schema-versions.ts'

const NEW_NAME = z
  .string()
  .regex(SCHEMA_NAME, 'expected 1 to 128 letters, digits, ".", "_" or "-"')
  .describe('The name for topic settings.')

const ADDED = z.object({
  ...SCHEMAS.key,
  version: z.number().int().describe('Counts up from 1 for each schema.'),
  id: z.number().int().describe('From one counter for all schemas. Equal texts have the same id.'),
  type: SCHEMA_TYPE,
  createdAt: TIME,
})
const VERSION = ADDED.extend({ schema: z.string() }).meta({ id: 'SchemaVersion' })

const BY_NAME = { tag: SCHEMAS.tag, tenancy: 'per-tenant', params: z.object(SCHEMAS.key), failures: [ERROR_CODES.notFound] } as const

export function schemaRoutes(registry: SchemaRegistry, guards: SchemaGuards, share: LoopShare): readonly ApiRoute[] {
  const items = new SchemaItems(registry, guards)
  const standingOf = ({ name, compatibility }: Subject) => ({
    compatibility,
    topics: guards.usersOf(name).map((row) => ({ filter: row.filter, onInvalid: row.onInvalid ?? 'reject' })),
    problem: registry.obstacleOf(name),
  })
  const summaryOf = (subject: Subject) => {
    const { name, versions } = subject
    const [{ type, version }] = versions as readonly [SchemaVersion]
    return { name, type, version, versions: versions.map((one) => one.version), ...registry.settings.own(name), ...standingOf(subject) }
  }
  const binding: Binding<typeof SCHEMAS, StoredSubject> = {
    all: () => items.all(),
    find: ({ name }) => items.find(name),
    itemOf,
    list: ({ limit }) =>
      firstOf(
        [...registry.subjects.values()].sort((a, b) => (a.name < b.name ? -1 : 1)),
        limit,
        summaryOf,
      ),
    check: (item, { current }) => items.check(item, current),
    plan: (item, current, { file }) => items.plan(item, current, file),
    planDeletion: (current, { options }) => items.planRemoval(current.name, current.versions, removalOf(options), current),
    // A topic may be given one of the schemas next.
    afterWrite: () => registry.compiled.update(),
  }
  return [
    ...resourceRoutes(SCHEMAS, binding),
    route(
      {
        ...BY_NAME,
        method: 'get',
        path: '/schemas/{name}',
        summary: 'Show the versions of a schema, the newest first',
        role: 'viewer',
        reply: z.object({ data: z.array(VERSION), meta: z.object(SCHEMA_STANDING) }),
      },
      async ({ params: { name }, setEtag }) => {
        const subject = subjectOf(registry, name)
        setEtag(etagOf(SCHEMAS, storedItem(registry, name)))
        return { data: subject.versions.map((version) => ({ ...shownOf(version), schema: version.schema })), meta: standingOf(subject) }
      },
    ),
    ...changeRoutes(registry, items, binding),
    checkRoute(registry, share),
    ...registrySettingRoutes(registry.settings),
  ]
}

function registrySettingRoutes(settings: SchemaSettings): readonly ApiRoute[] {
  const find = () => settings.read(ALL_SUBJECTS)
  const all = async () => [await find()].filter((own) => Object.keys(own).length > 0)
  return resourceRoutes(SCHEMA_REGISTRY, {
    all,
    find,
    itemOf: (own) => own,
    list: async ({ limit }) => firstOf(await all(), limit, (own) => own),
    plan: (item, current) => settings.plan(ALL_SUBJECTS, item, current),
    planDeletion: (current) => settings.plan(ALL_SUBJECTS, {}, current),
  })
}

const changeRoutes = (
  registry: SchemaRegistry,
  items: SchemaItems,
  binding: Binding<typeof SCHEMAS, StoredSubject>,
): readonly ApiRoute[] => [
  route(
    {
      ...BY_NAME,
      method: 'post',
      path: '/schemas/{name}',
      summary: 'Add a version of a schema; the first one creates it',
      role: 'admin',
      params: z.object({ name: NEW_NAME }),
      body: z
        .strictObject({ type: SCHEMA_TYPE, schema: SCHEMA_TEXT })
        .meta({ examples: [{ type: 'json', schema: '{"type": "object", "required": ["temp"]}' }] }),
      reply: ADDED,
      failures: [ERROR_CODES.conflict, ERROR_CODES.preconditionFailed, ERROR_CODES.quotaExceeded],
      risk: 'none',
    },
    async ({ params: { name }, body, condition }) => {
      const precondition = () =>
        requireCondition(SCHEMAS, { name }, registry.subjects.has(name) ? storedItem(registry, name) : undefined, condition)
      return shownOf(await withField('body.schema', () => registry.add(name, { ...body, references: [] }, { precondition })))
    },
  ),
  route(
    {
      ...BY_NAME,
      method: 'put',
      path: '/schemas/{name}/compatibility',
      summary: 'Set the compatibility rule for new versions of a schema',
      role: 'admin',
      body: z.strictObject({ compatibility: COMPATIBILITY }),
      failures: [ERROR_CODES.notFound, ERROR_CODES.preconditionFailed],
      risk: 'none',
    },
    async ({ params: { name }, body, caller, condition }) => {
      subjectOf(registry, name)
      registry.demandWritable(name)
      await (await planChange(SCHEMAS, binding, { operation: 'update', fields: { name, ...body }, caller, condition })).commit()
    },
  ),
  plannedRoute(
    {
      ...BY_NAME,
      method: 'delete',
      path: '/schemas/{name}/versions/{version}',
      summary: 'Delete a version of a schema: payloads are no longer validated against it',
      role: 'admin',
      query: z.object(asQuery(SCHEMAS.options ?? {})),
      params: z.object({ ...SCHEMAS.key, version: COUNT_PARAM }),
      failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      risk: 'data-loss',
    },
    async ({ params: { name, version }, query }) => {
      const found = subjectOf(registry, name).versions.find((one) => one.version === version)
      if (found === undefined) throw new PlatformError(ERROR_CODES.notFound, `the schema '${name}' has no version ${version}`)
      return items.planRemoval(name, [found], removalOf(query))
    },
  ),
]

const checkRoute = (registry: SchemaRegistry, share: LoopShare): ApiRoute =>
  route(
    {
      ...BY_NAME,
      method: 'post',
      path: '/schemas/{name}/check',
      summary: 'Validate a payload against a schema without publishing it',
      role: 'viewer',
      body: z.strictObject(PAYLOAD_INPUT).meta({ examples: [{ payload: '21.5' }] }),
      verbatimMember: 'payload',
      reply: z.object({ fits: z.boolean(), problem: z.string().optional() }),
      risk: 'none',
      audit: 'event',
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
  if (subject === undefined) throw notFound(SCHEMAS, { name })
  return subject
}

const storedItem = ({ settings, versions }: SchemaRegistry, name: string) =>
  itemOf({ name, settings: settings.own(name), versions: versions.bySubject.get(name) ?? [] })

const removalOf = ({ keepIds }: { readonly keepIds?: unknown }) => (keepIds ? 'delete' : 'erase')

const shownOf = ({ subject: name, version, id, type, createdMs }: SchemaVersion) => ({
  name,
  version,
  id,
  type,
  createdAt: formatRfc3339(createdMs),
})
