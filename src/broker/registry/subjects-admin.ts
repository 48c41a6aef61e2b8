// SPDX-License-Identifier: Apache-2.0
// Registry routes that take a schema in the request body or delete versions.
import * as z from 'zod'
import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { type RegistryRequest, type RegistryResponse, type RegistryRoute, refusal } from '#contract/http/registry-route'
import { SUBJECT } from '#contract/resource/schemas'
import { isPayloadFormat, SCHEMA_TYPES } from '#schema'
import { REFERENCES_MAX } from '../schema/compile-job.ts'
import type { SchemaGuards } from '../schema/schema-guards.ts'
import { demandReadable, type SchemaSource } from '../schema/schema-identity.ts'
import { SchemaItems } from '../schema/schema-items.ts'
import type { SchemaRegistry } from '../schema/schema-registry.ts'
import type { GivenNumbers, SchemaVersion } from '../schema/schema-versions.ts'
import {
  CODES,
  formatted,
  isLatest,
  isSet,
  json,
  NUMBER_MAX,
  shownOf,
  subjectNotFound,
  subjectOf,
  versionIn,
  versionsOf,
} from './responses.ts'

const INTEGER = z.number().int().max(NUMBER_MAX)
/** Clients write "none" as null, 0 or -1. */
const GIVEN = INTEGER.nullish().transform((value) => ((value ?? 0) > 0 ? (value as number) : undefined))

const BODY = z.object({
  schema: z.string().min(1),
  schemaType: z
    .string()
    .nullish()
    .transform((name) => (name || 'avro').toLowerCase())
    .pipe(z.enum(SCHEMA_TYPES)),
  references: z
    .array(z.object({ name: SUBJECT, subject: SUBJECT, version: INTEGER }))
    .max(REFERENCES_MAX)
    .nullish(),
  id: GIVEN,
  version: GIVEN,
  metadata: z.unknown().optional(),
  // Rules may require field encryption, so they must not be dropped silently.
  ruleSet: z.record(z.string(), z.array(z.never('rules of data contracts are not supported')).nullish()).nullish(),
})

type SchemaAnswer = (source: SchemaSource, request: RegistryRequest, given: GivenNumbers) => Promise<RegistryResponse>

export function schemaBodyRoutes(registry: SchemaRegistry): readonly RegistryRoute[] {
  const post = (path: string, action: RegistryRoute['action'], answer: SchemaAnswer): RegistryRoute => ({
    method: 'post',
    path,
    action,
    handle: async (request) => {
      const { data, error } = BODY.safeParse(request.body, PLAIN_MESSAGES)
      if (data === undefined)
        return refusal(CODES.invalidSchema, `Invalid schema: ${error.issues[0]?.path.join('.')}: ${error.issues[0]?.message}`)
      demandReadable(data.schema)
      if (data.metadata) registry.ignoredMetadata.log({ subject: subjectOf(request) })
      const references = (data.references ?? []).map((to) => ({
        ...to,
        version: to.version === -1 ? (registry.subjects.get(to.subject)?.versions[0]?.version ?? -1) : to.version,
      }))
      return await answer({ type: data.schemaType, schema: data.schema, references }, request, { id: data.id, version: data.version })
    },
  })
  const verdict = async (source: SchemaSource, request: RegistryRequest, before?: SchemaVersion): Promise<RegistryResponse> => {
    const obstacle = await registry.obstacleFor(subjectOf(request), source, before)
    const messages = obstacle === undefined ? [] : [obstacle]
    return json({ is_compatible: obstacle === undefined, ...(isSet(request, 'verbose') && { messages }) })
  }
  const normalizes = (request: RegistryRequest): boolean =>
    isSet(request, 'normalize') || registry.settings.normalize.of(subjectOf(request)) === 'true'
  const register: SchemaAnswer = async (source, request, given) => {
    const name = subjectOf(request)
    const options = { ...given, api: 'registry', normalizes: normalizes(request) } as const
    const reserved = request.isRestricted ? reservedChange(registry, name, given) : undefined
    const version = await (reserved !== undefined ? registry.findDuplicate(name, source, options) : registry.add(name, source, options))
    if (version !== undefined) return json(shownOf(version))
    return refusal(CODES.forbidden, `${reserved} requires the role admin`)
  }
  return [
    post('/subjects/:subject/versions', 'register', register),
    post('/subjects/:subject', 'read', async (source, request) => {
      const versions = versionsOf(registry, request)
      if (versions.length === 0) return subjectNotFound(subjectOf(request))
      const found =
        (await registry.versions.findEqual(source, versions)) ??
        (await registry.parsed.findEquivalent(source, versions, { normalizes: normalizes(request), crossesForms: true }))
      return found === undefined
        ? refusal(CODES.schemaNotFound, 'Schema not found')
        : json(shownOf(await formatted(registry, found, request)))
    }),
    post('/compatibility/subjects/:subject/versions', 'register', (source, request) => verdict(source, request)),
    post('/compatibility/subjects/:subject/versions/:version', 'register', async (source, request) => {
      const found = versionIn(versionsOf(registry, request), request)
      if (!('kind' in found)) return await verdict(source, request, found)
      // Any schema may be the first of a subject.
      return isLatest(request) ? await verdict(source, request) : found
    }),
  ]
}

/** Describes a registration that affects more than its producer, and so is reserved for admins. */
function reservedChange(registry: SchemaRegistry, name: string, { id }: GivenNumbers): string | undefined {
  if (id !== undefined) return 'an import'
  if (registry.isInUse(name)) return `'${name}' validates topics, so a new version`
  return isPayloadFormat(name) ? `'${name}' takes the place of a built-in format in connectors and searches, so a new version` : undefined
}

export function deleteRoutes(registry: SchemaRegistry, guards: SchemaGuards): readonly RegistryRoute[] {
  const items = new SchemaItems(registry, guards)
  const allOf = (request: RegistryRequest): readonly SchemaVersion[] => registry.versions.bySubject.get(subjectOf(request)) ?? []
  const remove = async (request: RegistryRequest, versions: readonly SchemaVersion[], answer: unknown): Promise<RegistryResponse> => {
    await items.planRemoval(subjectOf(request), versions, isSet(request, 'permanent') ? 'erase' : 'delete').commit()
    return json(answer)
  }
  const deleteSubject = async (request: RegistryRequest): Promise<RegistryResponse> => {
    const [name, all] = [subjectOf(request), allOf(request)]
    const living = registry.subjects.get(name)?.versions
    if (all.length === 0) return subjectNotFound(name)
    if (isSet(request, 'permanent') && living !== undefined)
      return refusal(CODES.subjectNotDeleted, `Subject '${name}' has to be deleted before it is deleted permanently`)
    if (!isSet(request, 'permanent') && living === undefined)
      return refusal(CODES.subjectDeleted, `Subject '${name}' is deleted; permanent=true erases it`)
    const versions = living ?? all
    return await remove(request, versions, versions.map(({ version }) => version).reverse())
  }
  const deleteVersion = async (request: RegistryRequest): Promise<RegistryResponse> => {
    const isPermanent = isSet(request, 'permanent')
    const found = versionIn(isLatest(request) && !isPermanent ? versionsOf(registry, request) : allOf(request), request)
    if ('kind' in found) return found
    const which = `Subject '${found.subject}' version ${found.version}`
    if (isPermanent && !found.isDeleted)
      return refusal(CODES.versionNotDeleted, `${which} has to be deleted before it is deleted permanently`)
    if (!isPermanent && found.isDeleted) return refusal(CODES.versionDeleted, `${which} is deleted; permanent=true erases it`)
    return await remove(request, [found], found.version)
  }
  return [
    { method: 'delete', path: '/subjects/:subject', action: 'administer', handle: deleteSubject },
    { method: 'delete', path: '/subjects/:subject/versions/:version', action: 'administer', handle: deleteVersion },
  ]
}
