// SPDX-License-Identifier: Apache-2.0
// Generates the admin API's OpenAPI document from the schemas that validate its requests.
import { OpenAPIRegistry, OpenApiGeneratorV31, type RouteConfig } from '@asteasolutions/zod-to-openapi'
import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import { VERSION } from '#base/version'
import { DRY_RUN_REPLY, EFFECTS } from '#contract/http/preview'
import { type ApiRoute, hasMember } from '#contract/http/route'
import { keyFieldsOf } from '#contract/resource/item'
import { originOf } from '#contract/resource/resource-routes'
import { auditKindOf } from '../audit/audited-routes.ts'
import { PROBLEM_TYPE } from './problem.ts'

const DESCRIPTION =
  'Errors are problem documents (RFC 9457). Browsers drop the names "." and ".." from a path: write "~." and "~..", and add another "~" to a name that already has that form.'

const PROBLEM = z
  .object({
    code: z.string().describe('Stable, machine-readable error code.'),
    title: z.string(),
    status: z.number().int(),
    detail: z.string().describe('What happened, and what can be done.'),
    errors: z.array(z.object({ field: z.string(), message: z.string() })).optional(),
  })
  .meta({ id: 'Problem' })

const CONDITION = z.object({
  'if-match': z.string().optional().describe('The ETag of the item as it was read. A changed item gets 412.'),
  'if-none-match': z.string().optional().describe('With "*", an existing item gets 412.'),
})

const FILE = z.string().meta({ format: 'binary' })

interface DocumentOptions {
  readonly loadCommandLines?: () => Promise<{ commandLineOf(call: string): string | undefined }>
  readonly hasIngest?: boolean
}

/** Generated path by path, because all of them at once would block the event loop. */
export async function apiDocument(
  routes: readonly ApiRoute[],
  basePath: string,
  share: LoopShare,
  { loadCommandLines, hasIngest = false }: DocumentOptions = {},
) {
  const cli = await loadCommandLines?.()
  const registry = new OpenAPIRegistry()
  registry.registerComponent('securitySchemes', 'token', {
    type: 'http',
    scheme: 'bearer',
    description: `The token of POST ${basePath}/login, or an API key as "name:secret".`,
  })
  registry.registerComponent('securitySchemes', 'apiKey', {
    type: 'http',
    scheme: 'basic',
    description: 'An API key: its name as user name, its secret as password.',
  })
  const configs = routes.map((route): RouteConfig => {
    const commandLine = cli?.commandLineOf(`${route.method.toUpperCase()} ${route.path}`)
    return { ...pathOf(route, basePath), ...(commandLine !== undefined && { 'x-command-line': commandLine }) }
  })
  const head = { openapi: '3.1.0', info: { title: 'RobustMQ admin API', version: VERSION, description: DESCRIPTION } }
  const document = new OpenApiGeneratorV31(registry.definitions).generateDocument(head)
  const paths: Record<string, object> = {}
  const schemas = {}
  for (const route of hasIngest ? [...configs, ...INGEST_PATHS] : configs) {
    await share.enter()
    const part = new OpenApiGeneratorV31([{ type: 'route', route }]).generateDocument(head)
    paths[route.path] = { ...paths[route.path], ...part.paths?.[route.path] }
    Object.assign(schemas, part.components?.schemas)
  }
  return { ...document, components: { ...document.components, schemas }, paths }
}

const errorResponsesOf = (codes: readonly ErrorCode[]): RouteConfig['responses'] =>
  Object.fromEntries(codes.map(({ http, text }) => [http, { description: text, content: { [PROBLEM_TYPE]: { schema: PROBLEM } } }]))

const CONNECTOR = z.object({ name: z.string().describe('Name of an http-source connector.') })
const LEVELS = z.object({ topic: z.string().describe('Additional topic levels, such as line1/temp.') })

const BODY = z.json().meta({ type: ['string', 'number', 'boolean', 'object', 'array', 'null'], examples: [{ temp: 21.5 }] })

/** The ingest routes lie outside the API's base path and accept any content type. */
const INGEST_PATHS = [
  { path: '/ingest/{name}', params: CONNECTOR },
  { path: '/ingest/{name}/{topic}', params: CONNECTOR.extend(LEVELS.shape) },
].map(
  ({ path, params }): RouteConfig => ({
    method: 'post',
    path,
    tags: ['Messages'],
    summary: 'Publish messages over HTTP',
    description: 'Role: ingest, operator or admin; or a signature. Responds once all messages are stored.',
    security: [{ token: [] }, { apiKey: [] }],
    request: {
      params,
      headers: z.object({
        'idempotency-key': z.string().optional().describe('A repeated request with the same key is not published again.'),
      }),
      body: { content: { 'application/json': { schema: BODY }, '*/*': { schema: FILE } } },
    },
    responses: {
      204: { description: 'All messages are stored.' },
      ...errorResponsesOf([
        ERROR_CODES.invalid,
        ERROR_CODES.notAuthenticated,
        ERROR_CODES.notPermitted,
        ERROR_CODES.notFound,
        ERROR_CODES.tooLarge,
        ERROR_CODES.quotaExceeded,
        ERROR_CODES.notReady,
      ]),
    },
  }),
)

function pathOf(route: ApiRoute, basePath: string): RouteConfig {
  const { method, path, tag, summary, role, params, query, body, reply, form, risk, failures = [] } = route
  const possible = [
    ERROR_CODES.invalid,
    ...(body === undefined ? [] : [ERROR_CODES.tooLarge]),
    ...(role === 'anyone' ? [] : [ERROR_CODES.notAuthenticated, ERROR_CODES.notPermitted]),
    ...failures,
    ...(route.returnsMessages === true && !failures.includes(ERROR_CODES.quotaExceeded) ? [ERROR_CODES.quotaExceeded] : []),
    // The tenant may be unknown or suspended.
    ...(query?.shape['tenant'] === undefined ? [] : [ERROR_CODES.notFound, ERROR_CODES.conflict]),
  ]
  const type = { events: 'text/event-stream', file: 'application/octet-stream', json: 'application/json' }[form]
  const responseSchema = form === 'file' ? FILE : replySchemaOf(route)
  const origin = originOf(route)
  const isEmpty = form !== 'file' && reply === undefined
  return {
    method,
    path: basePath + path,
    tags: [tag],
    summary,
    description: role === 'anyone' ? 'Needs no login.' : `Role: ${role}.`,
    ...(role !== 'anyone' && { security: [{ token: [] }, { apiKey: [] }] }),
    'x-role': role,
    ...(method !== 'get' && { 'x-risk': risk }),
    'x-audit': auditKindOf(route),
    ...(origin && { 'x-resource': resourceOf(origin) }),
    request: {
      ...(failures.includes(ERROR_CODES.preconditionFailed) && { headers: CONDITION }),
      ...(params && { params }),
      ...(query && { query }),
      ...(body && { body: { required: true, content: { 'application/json': { schema: body } } } }),
    },
    responses: {
      ...(responseSchema && { 200: { description: isEmpty ? 'A dry run.' : 'Success.', content: { [type]: { schema: responseSchema } } } }),
      ...(isEmpty && { 204: { description: 'Success.' } }),
      ...errorResponsesOf(possible),
    },
  }
}

/** Lets the console build a form for the operation. */
const resourceOf = ({ resource, operation }: NonNullable<ReturnType<typeof originOf>>) => ({
  name: resource.name,
  noun: resource.noun,
  operation,
  key: keyFieldsOf(resource),
  scope: Object.keys(resource.scope ?? {}),
  settings: Object.keys(resource.settings),
  secrets: resource.secrets ?? [],
})

function replySchemaOf({ reply, risk, dryRun }: ApiRoute): z.ZodType | undefined {
  if (risk === 'none') return reply
  if (reply === undefined) return DRY_RUN_REPLY
  const effects = EFFECTS.optional().describe('What the change does to stored data and to access. Absent if that could not be determined.')
  const changed = hasMember(reply, 'effects')
    ? reply
    : reply instanceof z.ZodObject
      ? reply.extend({ effects })
      : reply.and(z.object({ effects }))
  return dryRun === 'reply' ? changed : z.union([changed, DRY_RUN_REPLY])
}
