// SPDX-License-Identifier: Apache-2.0
// Declarative routes of the admin API. A route's schemas drive both request validation and the OpenAPI document. The server adds
// authentication, authorization, limits, error mapping and audit logging.

import * as z from 'zod'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { fromPathSegment } from '#base/text/path-segment'
import { parseRfc3339 } from '#base/text/rfc3339'
import { parseTime } from '#base/text/time-text'
import type { Effect } from '../change/effect.ts'
import { issueMessage, PLAIN_MESSAGES } from './issue-message.ts'
import { effectsOfChange, effectsOfDryRun, type PreviewContext } from './preview.ts'

/** Each role includes the previous ones: viewers read, operators manage clients and messages, admins manage access. */
export const ROLES = ['viewer', 'operator', 'admin'] as const
export type Role = (typeof ROLES)[number]

/** An API key can also be restricted to /ingest, or to /registry. */
export const KEY_ROLES = ['ingest', 'registry', ...ROLES] as const
export type KeyRole = (typeof KEY_ROLES)[number]

export const hasRole = (role: KeyRole, needed: Role): boolean => KEY_ROLES.indexOf(role) >= KEY_ROLES.indexOf(needed)

/** An authenticated caller. */
export interface Caller {
  /** Name of an operator, or of an API key. */
  readonly name: string
  readonly role: KeyRole
  /** The caller's host. */
  readonly address: string
  /** How the caller authenticated. 'local' is a node's local token, and 'none' an anonymous call of a route that needs no login. */
  readonly login: 'password' | 'api-key' | 'sso' | 'local' | 'none'
  /** The only tenant that this request may act in. Undefined for an operator of the cluster. */
  readonly tenant?: string | undefined
  /** With single sign-on, the active tenants in which the caller has a role, `tenant` included. */
  readonly tenants?: readonly { readonly name: string; readonly role: Role }[]
  /** The login that issued the caller's token, if it can be logged out. */
  readonly session?: { readonly id: string; readonly expiresMs: number }
}

export const canSeeTenant = ({ tenant, tenants = [] }: Caller, name: string): boolean =>
  (tenant ?? name) === name || tenants.some((own) => own.name === name)

/** What a request presents its credentials for. */
export interface CredentialUse {
  /** The tenant that the request names. It selects the role of a caller who has several. */
  readonly tenant?: string | undefined
  /** The request acts inside no tenant, so any of the caller's tenants will do. */
  readonly acceptsAnyTenant?: boolean
  readonly worksWhileStarting?: boolean | undefined
  readonly worksWhileSuspended?: boolean | undefined
}

/** The headers of a conditional request. */
export interface Condition {
  readonly ifMatch?: string | undefined
  readonly ifNoneMatch?: string | undefined
}

export interface RouteRequest<P, Q, B> {
  readonly params: P
  readonly query: Q
  readonly body: B
  readonly caller: Caller
  /** Whether the caller has disconnected. Long-running handlers should poll it. */
  readonly isAbandoned: () => boolean
  readonly condition: Condition | undefined
  readonly setEtag: (etag: string) => void
}

/** A request before validation. */
export interface RawRequest {
  readonly params: unknown
  readonly query: unknown
  readonly body: unknown
  readonly caller: Caller
  /** Absent when the request came from another node. */
  readonly isAbandoned?: () => boolean
  /** Limits the time that a preview may take. */
  readonly clock?: Clock
  readonly condition?: Condition
  readonly setEtag?: (etag: string) => void
}

export type Method = 'get' | 'post' | 'put' | 'patch' | 'delete'

/** What a request can do at worst. 'data-loss' includes lost backlogs, fewer copies, and archiving or validation that ends. */
export type Risk = 'none' | 'data-loss' | 'access' | 'both'

/** A 'repair' is a change that proceeds even if its entry cannot be stored. An 'event' is recorded afterwards, and its repeats are counted. */
export type AuditKind = 'change' | 'repair' | 'event' | 'none'

/** A request before validation, with its path parameters decoded. */
type AuditedRequest = { readonly params: Readonly<Record<string, string>>; readonly body: unknown }

export interface AuditDetails {
  /** By default the request's path. */
  readonly target?: (request: AuditedRequest) => string
  /** The settings that the change replaces. `read` runs a GET route as the caller, with the parameters of the change that it takes. */
  readonly before?: (
    read: (path: string, query?: Readonly<Record<string, string>>) => Promise<unknown>,
    request: AuditedRequest,
  ) => Promise<unknown>
  /** The path parameters for `read`, if the request has them elsewhere. */
  readonly params?: (request: AuditedRequest) => Readonly<Record<string, unknown>>
  /** Members of the body whose text the entry may show, besides the names that `maskSettings` knows. */
  readonly publicFields?: readonly string[]
}

interface Description {
  readonly method: Method
  /** Below /api/v1: '/clients/{clientId}'. */
  readonly path: string
  /** OpenAPI tag. */
  readonly tag: string
  readonly summary: string
  /** The lowest role that may call it; 'anyone' needs no login. */
  readonly role: Role | 'anyone'
  /** Overrides the default limit of 1 MiB. */
  readonly bodyBytesMax?: number
  /** A member of the body that reaches the schema unparsed, as a Buffer of valid JSON. Only this member can make a body exceed 1 MiB. */
  readonly verbatimMember?: string
  /** The query parameters that may be repeated, and are passed as arrays. */
  readonly listParams?: readonly string[]
  /** The whole body reaches the schema as a Buffer, which may not be valid JSON. */
  readonly hasRawBody?: boolean
  /** Path and query may contain U+0000, because the route names objects whose protocol lets clients put it in a name. */
  readonly allowsNul?: boolean
  /**
   * Opens the route to the operators of tenants, who are refused otherwise. 'per-tenant': every tenant has its own instance of the route.
   * 'aware': the one handler restricts itself to `caller.tenant`.
   */
  readonly tenancy?: 'per-tenant' | 'aware'
  /** The reply counts towards the tenant's `delivery_byte_rate`. */
  readonly returnsMessages?: boolean
  /** The route concerns one node: the receiving one, or the one selected by `?node=`. */
  readonly isNodeScoped?: boolean
  /** The route also answers while the node waits for a quorum at its start, to a caller with the node's local token. */
  readonly worksWhileStarting?: boolean
  /** The route also accepts the login tokens of a suspended tenant's operators. */
  readonly worksWhileSuspended?: boolean
  /** By default, a DELETE is a repair, any other change a change, and a read that can expose payloads an event. */
  readonly audit?: AuditKind
  readonly auditDetails?: AuditDetails
  /** Route-specific errors, such as not-found or conflict. */
  readonly failures?: readonly (typeof ERROR_CODES)[keyof typeof ERROR_CODES][]
}

/** A schema is undefined if the route takes no such input. */
export interface ApiRoute extends Description {
  readonly risk: Risk
  /** What `?dryRun=true` answers with: only the effects, or the usual reply. Undefined if the route has no dry run. */
  readonly dryRun: 'effects' | 'reply' | undefined
  readonly params: z.ZodObject | undefined
  readonly query: z.ZodObject | undefined
  readonly body: z.ZodType | undefined
  /** Undefined for a 204 response. */
  readonly reply: z.ZodType | undefined
  /** 'events' streams server-sent events of type `reply`; 'file' returns a `FileReply`. */
  readonly form: 'json' | 'events' | 'file'
  /** Validates and executes the request. Rejects with RequestProblem if it is invalid. */
  handle(request: RawRequest): Promise<unknown>
}

/** A function is called again whenever an idle tenant needs its routes, so it must register nothing and keep no state. */
export type RouteSource = ApiRoute | (() => ApiRoute | readonly ApiRoute[])

export const buildRoutes = (sources: readonly RouteSource[]): readonly ApiRoute[] =>
  sources.flatMap((source) => (typeof source === 'function' ? source() : source))

/** 'GET /clients/{clientId}' */
export const routeName = ({ method, path }: Pick<ApiRoute, 'method' | 'path'>): string => `${method.toUpperCase()} ${path}`

/** Such a request changes nothing on any route: one without a dry run refuses the parameter. */
export const isDryRun = (query: unknown): boolean => (query as Readonly<Record<string, unknown>>)['dryRun'] === 'true'

/** A validation error in one field, such as 'body.qos' or 'query.limit'. */
export interface FieldProblem {
  readonly field: string
  readonly message: string
}

/** An invalid request, with all its validation errors. */
export class RequestProblem extends PlatformError {
  readonly fields: readonly FieldProblem[]

  constructor(fields: readonly FieldProblem[]) {
    super(ERROR_CODES.invalid, fields.map(({ field, message }) => `${field}: ${message}`).join('; '))
    this.fields = fields
  }
}

export const invalidField = (field: string, message: string): RequestProblem => new RequestProblem([{ field, message }])

/** Runs `part` and attributes any validation error to `field`. */
export async function withField<T>(field: string, part: () => Promise<T>): Promise<T> {
  try {
    return await part()
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.invalid) && !isPlatformError(error, ERROR_CODES.configInvalid)) throw error
    throw new RequestProblem([{ field, message: error.message }])
  }
}

/** Maximum errors reported for each of path, query and body. */
export const PROBLEMS_MAX = 100

export const fieldProblems = (part: string, { issues }: z.ZodError): readonly FieldProblem[] =>
  issues.slice(0, PROBLEMS_MAX).map((issue) => ({ field: [part, ...issue.path].join('.'), message: issueMessage(issue) }))

const NOTHING = z.object({})
type Nothing = typeof NOTHING

interface RouteOptions<P extends z.ZodObject, Q extends z.ZodObject, B extends z.ZodType, R extends z.ZodType> extends Description {
  readonly params?: P
  readonly query?: Q
  readonly body?: B
  readonly reply?: R
}

type Handler<P extends z.ZodObject, Q extends z.ZodObject, B extends z.ZodType, R> = (
  request: RouteRequest<z.output<P>, z.output<Q>, z.output<B>>,
) => Promise<R>

type ReadOnly = { readonly method: 'get' }

/** Every route other than GET states its risk. */
type RiskDeclaration<Request> =
  | (ReadOnly & { readonly risk?: never; readonly preview?: never })
  | { readonly risk: 'none'; readonly preview?: never }
  | {
      readonly risk: Exclude<Risk, 'none'>
      /**
       * Describes the request without changing anything, and rejects as the handler would. It also runs before the change, unless the
       * route has no reply, or its `reply` has `effects` for the handler to fill. 'handler' is for a route that has both those `effects`
       * and a `dryRun` parameter of its own.
       */
      readonly preview: ((request: Request & PreviewContext) => Promise<readonly Effect[]>) | 'handler'
    }

/** A route with a JSON response. */
export function route<
  P extends z.ZodObject = Nothing,
  Q extends z.ZodObject = Nothing,
  B extends z.ZodType = z.ZodUndefined,
  R extends z.ZodType = z.ZodVoid,
>(
  { risk = 'none', preview, ...options }: RouteOptions<P, Q, B, R> & RiskDeclaration<RouteRequest<z.output<P>, z.output<Q>, z.output<B>>>,
  handle: Handler<P, Q, B, z.input<R>>,
): ApiRoute {
  if (typeof preview !== 'function') return { ...complete(options), risk, form: 'json', handle: async (raw) => handle(check(options, raw)) }
  return plannedRoute({ ...options, risk }, async (request) => ({
    effects: (context) => preview({ ...request, ...context }),
    commit: () => handle(request),
  }))
}

/** A validated change that has not been made yet. */
export interface Plan<Reply> {
  effects(context: PreviewContext): Promise<readonly Effect[]>
  commit(): Promise<Reply>
}

/** A change whose preview and execution share one validation. */
export function plannedRoute<
  P extends z.ZodObject = Nothing,
  Q extends z.ZodObject = Nothing,
  B extends z.ZodType = z.ZodUndefined,
  R extends z.ZodType = z.ZodVoid,
>({ risk, ...options }: RouteOptions<P, Q, B, R> & { readonly risk: Risk }, planOf: Handler<P, Q, B, Plan<z.input<R>>>): ApiRoute {
  if (risk === 'none') return { ...complete(options), form: 'json', handle: async (raw) => (await planOf(check(options, raw))).commit() }
  const dryRun = hasMember(options.query, 'dryRun') ? 'reply' : 'effects'
  const extended =
    dryRun === 'reply' ? options : { ...options, query: (options.query ?? NOTHING).safeExtend(DRY_RUN_QUERY) as z.ZodObject as Q }
  const handle = async (raw: RawRequest): Promise<unknown> => {
    const plan = await planOf(check(extended, raw))
    const describe = async (context: PreviewContext) => await plan.effects(context)
    if (isDryRun(raw.query)) {
      const effects = await effectsOfDryRun(raw.clock, describe)
      return { ...(dryRun === 'reply' ? ((await plan.commit()) as object) : { dryRun: true }), effects }
    }
    if (options.reply === undefined || hasMember(options.reply, 'effects')) return await plan.commit()
    const effects = await effectsOfChange(raw.clock, describe)
    return { ...((await plan.commit()) as object), ...(effects !== undefined && { effects }) }
  }
  return { ...complete(extended), risk, dryRun, form: 'json', handle }
}

export const hasMember = (schema: z.ZodType | undefined, name: string): boolean => schema instanceof z.ZodObject && name in schema.shape

/** A route that streams events until the caller disconnects. */
export function eventRoute<
  P extends z.ZodObject = Nothing,
  Q extends z.ZodObject = Nothing,
  B extends z.ZodType = z.ZodUndefined,
  R extends z.ZodType = z.ZodVoid,
>(options: RouteOptions<P, Q, B, R> & ReadOnly, handle: Handler<P, Q, B, AsyncIterable<z.input<R>>>): ApiRoute {
  return { ...complete(options), form: 'events', handle: async (request) => handle(check(options, request)) }
}

/** A `route` of the messaging stack, of which every tenant has an instance. */
export const tenantRoute: typeof route = (options, handle) => route({ ...options, tenancy: 'per-tenant' }, handle)

export const tenantEventRoute: typeof eventRoute = (options, handle) => eventRoute({ ...options, tenancy: 'per-tenant' }, handle)

/** A file download. */
export interface FileReply {
  readonly name: string
  /** Approximate size. */
  readonly bytes: number
  readonly chunks: AsyncIterable<Buffer>
}

export function fileRoute<P extends z.ZodObject = Nothing, Q extends z.ZodObject = Nothing, B extends z.ZodType = z.ZodUndefined>(
  options: Omit<RouteOptions<P, Q, B, z.ZodVoid>, 'reply'> & ReadOnly,
  handle: Handler<P, Q, B, FileReply>,
): ApiRoute {
  return { ...complete(options), form: 'file', handle: async (request) => handle(check(options, request)) }
}

/** Query schemas are strict, so that a misspelled parameter is rejected instead of ignored. */
const complete = ({ params, query, body, reply, ...description }: RouteOptions<z.ZodObject, z.ZodObject, z.ZodType, z.ZodType>) => ({
  ...description,
  risk: 'none' as const,
  dryRun: hasMember(query, 'dryRun') ? ('reply' as const) : undefined,
  params,
  query: query?.strict(),
  body,
  reply,
})

function check<P extends z.ZodObject, Q extends z.ZodObject, B extends z.ZodType>(
  { params, query, body, allowsNul = false }: Omit<RouteOptions<P, Q, B, z.ZodType>, 'reply'>,
  request: RawRequest,
): RouteRequest<z.output<P>, z.output<Q>, z.output<B>> {
  const problems: FieldProblem[] = []
  const read = <T extends z.ZodType>(part: 'path' | 'query' | 'body', schema: T | undefined, value: unknown): z.output<T> => {
    if (schema === undefined) return undefined as z.output<T>
    const { success, data, error } = schema.safeParse(value, PLAIN_MESSAGES)
    if (success) return data
    problems.push(...fieldProblems(part, error))
    return undefined as z.output<T>
  }
  for (const [part, texts] of [
    ['path', request.params],
    ['query', request.query],
  ] as const) {
    for (const [name, text] of Object.entries(texts as Readonly<Record<string, string>>))
      if (!allowsNul && text.includes('\0')) problems.push({ field: `${part}.${name}`, message: 'must not contain U+0000' })
  }
  const checked = {
    params: read('path', params, namesIn(request.params as Readonly<Record<string, string>>)),
    query: read('query', (query ?? NOTHING).strict() as Q, request.query),
    body: read('body', body, request.body),
    caller: request.caller,
    isAbandoned: request.isAbandoned ?? (() => false),
    condition: request.condition,
    setEtag: request.setEtag ?? (() => {}),
  }
  if (problems.length > 0) throw new RequestProblem(problems)
  return checked
}

const namesIn = (segments: Readonly<Record<string, string>>): Readonly<Record<string, string>> =>
  Object.fromEntries(Object.entries(segments).map(([name, segment]) => [name, fromPathSegment(segment)]))

// Schemas shared by many routes.

/** An RFC 3339 timestamp in a response. */
export const TIME = z.string().meta({ format: 'date-time' })

/** An RFC 3339 timestamp in a request, parsed to milliseconds since 1970. */
export const TIME_PARAM = z
  .string()
  .meta({ format: 'date-time' })
  .transform((text, check) => {
    const ms = parseRfc3339(text)
    if (ms === undefined) check.addIssue('expected a time as 2026-01-31T09:30:00Z')
    return ms ?? z.NEVER
  })

/** A time that an operator types. Call it with the node's time, because it may be relative. */
export type TypedTime = (nowMs: number) => number

export const TYPED_TIME_FORMS = '2026-01-31T09:30:00Z, 2026-01-31, now-1h or now+7d'

/** Undefined if invalid. A short number is more likely an offset or a duration than a time in 1970. */
export function typedTime(text: string): TypedTime | undefined {
  if (/^\d{1,9}$/.test(text) || parseTime(text, 0) === undefined) return undefined
  // Only a distance of millennia is valid from 1970 and invalid from now.
  return (nowMs) => Math.floor(parseTime(text, nowMs) ?? parseTime(text, 0) ?? 0)
}

/** The end of something that may also last forever. */
export const EXPIRY_PARAM = z
  .string()
  .transform((text, check): TypedTime | undefined => {
    const time = typedTime(text)
    if (time === undefined && text !== 'never') check.addIssue(`expected "never", or a time as ${TYPED_TIME_FORMS}`)
    // Stored expiries use 0 for none.
    return time && ((nowMs) => Math.max(1, time(nowMs)))
  })
  .meta({ examples: ['2026-12-31T00:00:00Z', 'now+7d', 'never'] })

/** A non-negative integer parameter. Unlike coercion, it rejects the empty string. */
export const COUNT_PARAM = z
  .string()
  .regex(/^\d{1,15}$/, 'expected a number')
  .transform(Number)
  .meta({ type: 'integer', minimum: 0 })

/** A boolean query parameter. */
export const FLAG_PARAM = z.enum(['true', 'false']).transform((text) => text === 'true')

const DRY_RUN_QUERY = { dryRun: FLAG_PARAM.optional().describe('Change nothing, and respond with 200 and only `dryRun` and `effects`.') }

/** Any JSON. It needs no validation: a body has been parsed as JSON, and a reply may hold exact numbers. */
export const JSON_VALUE = z.unknown().meta({ type: ['string', 'number', 'boolean', 'object', 'array', 'null'] })

/** Responses give rates to one decimal place. */
export const roundRate = (rate: number): number => Math.round(rate * 10) / 10

export const PAGE_LIMIT_MAX = 1000

/** Query parameters of a paged list. */
export const PAGE_QUERY = {
  limit: z.coerce.number().int().min(1).max(PAGE_LIMIT_MAX).default(100).describe('Page size.'),
  after: z.string().max(4096).optional().describe('`meta.next` of the previous page; omit for the first page.'),
}

/** Query parameters of an unpaged list. */
export const LIMIT_QUERY = {
  limit: z.coerce.number().int().min(1).max(PAGE_LIMIT_MAX).optional().describe('Maximum number of entries; all by default.'),
}

/** Response schema of an unpaged list. */
export const listOf = <T extends z.ZodType>(entry: T) =>
  z.object({ data: z.array(entry), meta: z.object({ total: z.number().int().describe('Total number of entries.'), ...MISSING_NODES }) })

/** Builds an unpaged list response, mapping only the returned entries. */
export const firstOf = <T, S>(entries: readonly T[], limit: number | undefined, show: (entry: T) => S) => ({
  data: entries.slice(0, limit).map(show),
  meta: { total: entries.length },
})

/** Restricts a cluster-wide query to one node. */
export const NODE_QUERY = { node: COUNT_PARAM.optional().describe('Restrict to this node.') }

/** Part of `meta` in cluster-wide responses; mirrored in the `robustmq-missing-nodes` header. */
export const MISSING_NODES = {
  missingNodes: z
    .array(z.number().int())
    .optional()
    .describe('Nodes that did not respond within a second; their data is omitted. Absent if all responded.'),
}

/** Builds the `MISSING_NODES` member, omitted if all nodes responded. */
export const missingIn = (missing: readonly number[] | undefined): { readonly missingNodes?: number[] } =>
  missing === undefined || missing.length === 0 ? {} : { missingNodes: [...missing] }

/** Response schema of a paged list. */
export const pageOf = <T extends z.ZodType>(entry: T) =>
  z.object({
    data: z.array(entry),
    meta: z.object({
      next: z.string().optional().describe('Pass as `after` to get the next page. Absent on the last page.'),
      total: z.number().int().optional().describe('Total number of entries, if known.'),
      ...MISSING_NODES,
    }),
  })
