// SPDX-License-Identifier: Apache-2.0
// Routes of the admin HTTP API as values: what a route takes and answers is written once, as schemas, by which requests are checked and the
// OpenAPI document is made. A layer hands its routes to the server, which does what all of them need: login, roles, limits, errors, audit log.
import { z } from 'zod'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { fromPathSegment } from '#base/text/path-segment'
import { parseRfc3339 } from '#base/text/rfc3339'

/** Each role may do what those before it may: look, then act on clients and messages, then change who may do what. */
export const ROLES = ['viewer', 'operator', 'admin'] as const
export type Role = (typeof ROLES)[number]

/** Programs can also have a key that lets them send messages to /ingest, and do nothing else. */
export const KEY_ROLES = ['ingest', ...ROLES] as const
export type KeyRole = (typeof KEY_ROLES)[number]

/** Whether a caller with the role may do what takes the role `needed`. */
export const hasRole = (role: KeyRole, needed: Role): boolean => role !== 'ingest' && ROLES.indexOf(role) >= ROLES.indexOf(needed)

/** Who calls. */
export interface Caller {
  /** Name of an operator, or of an API key. */
  readonly name: string
  readonly role: KeyRole
  /** Host it calls from. */
  readonly address: string
}

export interface RouteRequest<P, Q, B> {
  readonly params: P
  readonly query: Q
  readonly body: B
  readonly caller: Caller
  /** The caller has closed the connection: long work looks at this now and then. */
  readonly isAbandoned: () => boolean
}

/** A request as it came, before anything of it was checked. */
export interface RawRequest {
  readonly params: unknown
  readonly query: unknown
  readonly body: unknown
  readonly caller: Caller
  /** Absent when the request came from another node. */
  readonly isAbandoned?: () => boolean
}

export type Method = 'get' | 'post' | 'put' | 'patch' | 'delete'

interface Description {
  readonly method: Method
  /** Below /api/v1: '/clients/{clientId}'. */
  readonly path: string
  /** Heading under which the documentation shows it. */
  readonly tag: string
  readonly summary: string
  /** The lowest role that may call it; 'anyone' needs no login. */
  readonly role: Role | 'anyone'
  /** Largest body, where it is not 1 MiB. */
  readonly bodyBytesMax?: number
  /** A member of the body that reaches the schema unparsed, as a Buffer of valid JSON. Only this member can make a body exceed 1 MiB. */
  readonly verbatimMember?: string
  /** It is about one node: that which answers, or another one that `?node=` names. */
  readonly isOfOneNode?: boolean
  /** The route also answers while the node waits for a quorum at its start, to a caller with the node's local token. */
  readonly worksWhileStarting?: boolean
  /** What can go wrong besides what holds for all routes, each with a status of its own: not-found, conflict, … */
  readonly failures?: readonly (typeof ERROR_CODES)[keyof typeof ERROR_CODES][]
}

/** A route with its schemas; none for what a route does not take. */
export interface ApiRoute extends Description {
  readonly params: z.ZodObject | undefined
  readonly query: z.ZodObject | undefined
  readonly body: z.ZodType | undefined
  /** Undefined: it answers 204. */
  readonly reply: z.ZodType | undefined
  /** 'events': the answer is an endless stream (server-sent events), each event of the type of `reply`. 'file': it is a `FileReply`. */
  readonly form: 'json' | 'events' | 'file'
  /** Checks the request and carries it out. Throws RequestProblem for one that is not as described. */
  answer(request: RawRequest): Promise<unknown>
}

/** One mistake in a request: where it is ('body.qos', 'query.limit'), and what was expected. */
export interface FieldProblem {
  readonly field: string
  readonly message: string
}

/** A request that is not as its route describes, with every mistake in it. */
export class RequestProblem extends PlatformError {
  readonly fields: readonly FieldProblem[]

  constructor(fields: readonly FieldProblem[]) {
    super(ERROR_CODES.invalid, fields.map(({ field, message }) => `${field}: ${message}`).join('; '))
    this.fields = fields
  }
}

/** Does a part of a request that takes `field`. When that part is refused as malformed, the mistake is in this field. */
export async function withField<T>(field: string, part: () => Promise<T>): Promise<T> {
  try {
    return await part()
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.invalid) && !isPlatformError(error, ERROR_CODES.configInvalid)) throw error
    throw new RequestProblem([{ field, message: error.message }])
  }
}

/** Mistakes reported for each part of a request. */
const PROBLEMS_MAX = 100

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

/** A route that answers once. */
export function route<
  P extends z.ZodObject = Nothing,
  Q extends z.ZodObject = Nothing,
  B extends z.ZodType = z.ZodUndefined,
  R extends z.ZodType = z.ZodVoid,
>(options: RouteOptions<P, Q, B, R>, handle: Handler<P, Q, B, z.input<R>>): ApiRoute {
  return { ...complete(options), form: 'json', answer: async (request) => handle(check(options, request)) }
}

/** A route that answers with a stream of events until the caller leaves. */
export function eventRoute<
  P extends z.ZodObject = Nothing,
  Q extends z.ZodObject = Nothing,
  B extends z.ZodType = z.ZodUndefined,
  R extends z.ZodType = z.ZodVoid,
>(options: RouteOptions<P, Q, B, R>, handle: Handler<P, Q, B, AsyncIterable<z.input<R>>>): ApiRoute {
  return { ...complete(options), form: 'events', answer: async (request) => handle(check(options, request)) }
}

/** An answer to be saved as a file. */
export interface FileReply {
  readonly name: string
  /** About how long it is. */
  readonly bytes: number
  readonly chunks: AsyncIterable<Buffer>
}

/** A route that answers with a file. */
export function fileRoute<P extends z.ZodObject = Nothing, Q extends z.ZodObject = Nothing, B extends z.ZodType = z.ZodUndefined>(
  options: Omit<RouteOptions<P, Q, B, z.ZodVoid>, 'reply'>,
  handle: Handler<P, Q, B, FileReply>,
): ApiRoute {
  return { ...complete(options), form: 'file', answer: async (request) => handle(check(options, request)) }
}

/** A misspelled parameter is a mistake, not one that counts for nothing. */
const complete = ({ params, query, body, reply, ...description }: RouteOptions<z.ZodObject, z.ZodObject, z.ZodType, z.ZodType>) => ({
  ...description,
  params,
  query: query?.strict(),
  body,
  reply,
})

function check<P extends z.ZodObject, Q extends z.ZodObject, B extends z.ZodType>(
  { params, query, body }: { readonly params?: P; readonly query?: Q; readonly body?: B },
  request: RawRequest,
): RouteRequest<z.output<P>, z.output<Q>, z.output<B>> {
  const problems: FieldProblem[] = []
  const read = <T extends z.ZodType>(part: 'path' | 'query' | 'body', schema: T | undefined, value: unknown): z.output<T> => {
    if (schema === undefined) return undefined as z.output<T>
    const { success, data, error } = schema.safeParse(value)
    if (success) return data
    for (const { path, message } of error.issues.slice(0, PROBLEMS_MAX)) problems.push({ field: [part, ...path].join('.'), message })
    return undefined as z.output<T>
  }
  for (const [part, texts] of [
    ['path', request.params],
    ['query', request.query],
  ] as const) {
    for (const [name, text] of Object.entries(texts as Readonly<Record<string, string>>))
      if (text.includes('\0')) problems.push({ field: `${part}.${name}`, message: 'no name contains U+0000' })
  }
  const checked = {
    params: read('path', params, namesIn(request.params as Readonly<Record<string, string>>)),
    query: read('query', (query ?? NOTHING).strict() as Q, request.query),
    body: read('body', body, request.body),
    caller: request.caller,
    isAbandoned: request.isAbandoned ?? (() => false),
  }
  if (problems.length > 0) throw new RequestProblem(problems)
  return checked
}

const namesIn = (segments: Readonly<Record<string, string>>): Readonly<Record<string, string>> =>
  Object.fromEntries(Object.entries(segments).map(([name, segment]) => [name, fromPathSegment(segment)]))

// ---- what many routes have in common

/** A point in time in an answer: base/text/rfc3339 writes it. */
export const TIME = z.string().meta({ format: 'date-time' })

/** A point in time in a request; handlers get milliseconds since 1970. */
export const TIME_GIVEN = z
  .string()
  .meta({ format: 'date-time' })
  .transform((text, check) => {
    const ms = parseRfc3339(text)
    if (ms === undefined) check.addIssue('expected a time as 2026-01-31T09:30:00Z')
    return ms ?? z.NEVER
  })

/** A count in a path or query, where everything is text: no text at all is not 0. */
export const COUNT_GIVEN = z
  .string()
  .regex(/^\d{1,15}$/, 'expected a number')
  .transform(Number)
  .meta({ type: 'integer', minimum: 0 })

/** Yes or no in a query. */
export const FLAG_GIVEN = z.enum(['true', 'false']).transform((text) => text === 'true')

/** Any JSON. It needs no validation: a body has been parsed as JSON, and a reply may hold exact numbers. */
export const JSON_VALUE = z.unknown().meta({ type: ['string', 'number', 'boolean', 'object', 'array', 'null'] })

export const PAGE_LIMIT_MAX = 1000

/** Query of a list that is given in pages. */
export const PAGE_QUERY = {
  limit: z.coerce.number().int().min(1).max(PAGE_LIMIT_MAX).default(100).describe('Entries on a page.'),
  after: z.string().max(4096).optional().describe('`meta.next` of the page before; left out for the first page.'),
}

/** Query of a list that comes whole, unless somebody wants its beginning only. */
export const FIRST_QUERY = {
  limit: z.coerce.number().int().min(1).max(PAGE_LIMIT_MAX).optional().describe('Only the first so many; all when it is left out.'),
}

/** Answer of such a list. */
export const listOf = <T extends z.ZodType>(entry: T) =>
  z.object({ data: z.array(entry), meta: z.object({ total: z.number().int().describe('Entries that there are.') }) })

/** `show` is called for those that are wanted. */
export const firstOf = <T, S>(entries: readonly T[], limit: number | undefined, show: (entry: T) => S) => ({
  data: entries.slice(0, limit).map(show),
  meta: { total: entries.length },
})

/** Query of what is asked of all nodes. */
export const NODE_QUERY = { node: COUNT_GIVEN.optional().describe('Only of this node.') }

/** Member of `meta` in answers that are put together from those of all nodes. The header `robustmq-missing-nodes` says the same. */
export const MISSING_NODES = {
  missingNodes: z
    .array(z.number().int())
    .optional()
    .describe('Nodes that did not answer within a second: what they have is not counted or listed here. Missing when all did.'),
}

/** `missing`: what a part that asks all nodes says of those that did not answer. */
export const missingIn = (missing: readonly number[] | undefined): { readonly missingNodes?: number[] } =>
  missing === undefined || missing.length === 0 ? {} : { missingNodes: [...missing] }

/** Answer of such a list. */
export const pageOf = <T extends z.ZodType>(entry: T) =>
  z.object({
    data: z.array(entry),
    meta: z.object({
      next: z.string().optional().describe('Give it as `after` for the next page. Missing on the last one.'),
      total: z.number().int().optional().describe('Entries on all pages, where it is known.'),
      ...MISSING_NODES,
    }),
  })
