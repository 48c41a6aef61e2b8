// SPDX-License-Identifier: Apache-2.0
// The Confluent-compatible schema registry API: assembles the routes and their shared error handling.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type RegistryRequest, type RegistryResponse, type RegistryRoute, refusal } from '#contract/http/registry-route'
import { SUBJECT_NAME, SUBJECT_NAME_RULE } from '#contract/resource/schemas'
import type { SchemaGuards } from '../schema/schema-guards.ts'
import type { SchemaRegistry } from '../schema/schema-registry.ts'
import { lookupRoutes } from './lookup-routes.ts'
import { CODES } from './responses.ts'
import { settingRoutes } from './setting-routes.ts'
import { deleteRoutes, schemaBodyRoutes } from './subjects-admin.ts'

const NOT_FOUND: readonly number[] = [CODES.subjectNotFound, CODES.versionNotFound, CODES.schemaNotFound]

export const registryRoutes = (registry: SchemaRegistry, guards: SchemaGuards): readonly RegistryRoute[] =>
  [...lookupRoutes(registry), ...schemaBodyRoutes(registry), ...deleteRoutes(registry, guards), ...settingRoutes(registry)].map(
    (route) => ({
      ...route,
      handle: (request) => answerOf(registry, route, request).catch((error: unknown) => refusalOf(error, route)),
    }),
  )

async function answerOf(registry: SchemaRegistry, route: RegistryRoute, request: RegistryRequest): Promise<RegistryResponse> {
  if (!registry.isStarted) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting: try again in a moment')
  const { subject } = request.params
  if (subject !== undefined && !SUBJECT_NAME.test(subject)) return refusal(CODES.invalidSubject, `Invalid subject: ${SUBJECT_NAME_RULE}`)
  if (route.action === 'read') {
    const answer = await route.handle(request)
    if (answer.kind !== 'refused' || !NOT_FOUND.includes(answer.errorCode)) return answer
  }
  // A consumer may ask for an id that its producer got from another node a moment ago, and it does not ask twice.
  await registry.versions.catchUp()
  return await route.handle(request)
}

/** Rethrows errors that the request did not cause. */
function refusalOf(error: unknown, { method }: RegistryRoute): RegistryResponse {
  if (!isPlatformError(error)) throw error
  const { code, message } = error
  if (code === ERROR_CODES.configInvalid) return refusal(CODES.invalidSchema, `Invalid schema: ${message}`)
  if (code === ERROR_CODES.tooLarge) return refusal(CODES.tooLarge, message)
  if (code === ERROR_CODES.invalid || code === ERROR_CODES.notPermitted || code === ERROR_CODES.quotaExceeded)
    return refusal(CODES.notPermitted, message)
  if (code !== ERROR_CODES.conflict) throw error
  if (method === 'delete') return refusal(CODES.referenceExists, message)
  return refusal(CODES.incompatible, `Schema being registered is incompatible with an earlier schema: ${message}`)
}
