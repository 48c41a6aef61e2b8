// SPDX-License-Identifier: Apache-2.0
// The dependencies, schemas and error mapping that AMQP's admin routes share.

import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import type { Semaphore } from '#base/async/semaphore'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { toDouble } from '#base/value/number'
import { isExactNumber } from '#base/value/value'
import type { Effect } from '#contract/change/effect'
import { type ApiRoute, JSON_VALUE, PAGE_QUERY, RequestProblem } from '#contract/http/route'
import { AmqpError } from '../codec/amqp-error.ts'
import { tableToJson } from '../codec/field-json.ts'
import type { FieldTable } from '../codec/field-table.ts'
import { SHORT_STRING_BYTES_MAX } from '../codec/short-string.ts'
import type { AmqpContext } from '../context.ts'
import type { Router } from '../routing/router.ts'
import type { TopicSpace } from '../topic/topic-space.ts'
import type { Declaration, Exchange, Queue } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'
import { isKeptThoughTransient, TRANSIENT_ADVICE } from '../topology/transient-queues.ts'
import { unknownArguments } from '../topology/unknown-arguments.ts'
import { sortKey } from './page.ts'

export interface AdminDeps extends AmqpContext {
  readonly topology: Topology
  readonly router: Router
  readonly topicSpace: TopicSpace
  /** The event-loop budget of all scans. */
  readonly share: LoopShare
  /** Definitions files are imported one at a time. */
  readonly imports: Semaphore
}

export const READ = { method: 'get', tag: 'AMQP', role: 'viewer', allowsNul: true, failures: [ERROR_CODES.notFound] } as const
export const CHANGE = { tag: 'AMQP', role: 'operator', allowsNul: true, failures: [ERROR_CODES.notFound, ERROR_CODES.conflict] } as const

export const SHORT_STRING = z
  .string()
  .refine(
    (text) => Buffer.byteLength(text) <= SHORT_STRING_BYTES_MAX && !/\p{Cs}/u.test(text),
    `expected at most ${SHORT_STRING_BYTES_MAX} bytes of UTF-8`,
  )
/** Channels strip line breaks from names, so no client could use such a name. */
export const NAME = SHORT_STRING.min(1).refine((name) => !/[\r\n]/.test(name), 'must not contain a line break')
export const TABLE = z.record(SHORT_STRING, JSON_VALUE)
export const COUNT = z.number().int()
/** For JSON that was parsed exactly, in which 1.0 and 1e3 keep their spelling. */
export const anyNotation = <T extends z.ZodType>(schema: T) =>
  z.preprocess((value, context) => {
    if (!isExactNumber(value)) return value
    const number = toDouble(value)
    if (number === undefined) context.addIssue('the number is too large or has too many digits')
    return number
  }, schema)
export const NAME_PARAMS = z.object({ name: z.string() })

export const VHOST_QUERY = z.object({ vhost: z.string().default('/').describe('The virtual host.') })
export const VHOST_FILTER = z.object({ vhost: z.string().optional().describe('Only this virtual host; all by default.') })
export const LIST_QUERY = VHOST_FILTER.extend(PAGE_QUERY)
export const NAME_QUERY = LIST_QUERY.extend({ contains: z.string().default('').describe('A substring of the name.') })

export const DECLARATION = z.object({
  vhost: z.string(),
  name: z.string(),
  durable: z.boolean(),
  autoDelete: z.boolean(),
  arguments: TABLE,
  policy: TABLE.optional().describe('Arguments that policies add, or that override `arguments`.'),
  policyName: z.string().optional().describe('The policy that applies.'),
  operatorPolicyName: z.string().optional().describe('The operator policy that applies.'),
})

export const NEW_DECLARATION = {
  name: NAME,
  durable: z.boolean().default(true),
  autoDelete: z.boolean().default(false),
  arguments: TABLE.default({}),
}

export const declarationJson = ({ vhost, name, isDurable, isAutoDelete, arguments: table, policy, applied }: Queue | Exchange) => ({
  vhost,
  name,
  durable: isDurable,
  autoDelete: isAutoDelete,
  arguments: tableToJson(table),
  policy: policy && tableToJson(policy),
  policyName: applied?.policy?.name,
  operatorPolicyName: applied?.operatorPolicy?.name,
})

/** The `effects` of a reply, if the declaration asks for something that will not happen. `table` holds the requested arguments. */
export function declarationEffects(object: Queue | Exchange, table: FieldTable): { readonly effects?: readonly Effect[] } {
  const effects = unknownArguments(object.kind, table).map(({ message }): Effect => ({ kind: 'no-effect', message }))
  if (object.kind === 'queue' && isKeptThoughTransient(object)) effects.push({ kind: 'notice', message: TRANSIENT_ADVICE })
  return effects.length === 0 ? {} : { effects }
}

/** The sort key of a queue or exchange, if it matches the query. */
export const nameKey = ({ vhost, name }: Declaration, query: z.output<typeof NAME_QUERY>): string | undefined =>
  (query.vhost ?? vhost) === vhost && name.includes(query.contains) ? sortKey(vhost, name) : undefined

/** Includes virtual hosts that were removed from the configuration, so that their queues can be found and deleted. */
export function knownVhosts({ topology: { vhosts, catalog } }: Pick<AdminDeps, 'topology'>): readonly string[] {
  return [...new Set([...vhosts.list().map(({ name }) => name), ...catalog.vhostRows.keys(), ...catalog.usedVhosts()])].sort()
}

/** The named virtual host, or all of them. Throws notFound. */
export function selectVhosts(deps: Pick<AdminDeps, 'topology'>, vhost: string | undefined): readonly string[] {
  const { vhosts, catalog } = deps.topology
  if (vhost === undefined) return knownVhosts(deps)
  if (vhosts.has(vhost) || catalog.vhostRows.has(vhost) || catalog.isUsed(vhost)) return [vhost]
  throw new PlatformError(ERROR_CODES.notFound, `there is no virtual host '${vhost}'`)
}

/** Reports what `check` refuses as a problem of one request field. */
export function checkField<T>(field: string, check: () => T): T {
  try {
    return check()
  } catch (error) {
    throw error instanceof AmqpError ? new RequestProblem([{ field, message: error.text }]) : error
  }
}

/** Checks the request's virtual host before the route runs, and translates the topology's refusals. */
export const guarded = (deps: AdminDeps, route: ApiRoute): ApiRoute => ({
  ...route,
  handle: async (request) => {
    const { vhost } = VHOST_FILTER.parse(request.query)
    if (vhost !== undefined) selectVhosts(deps, vhost)
    try {
      return await route.handle(request)
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      throw new PlatformError(error.reply === 'NOT_FOUND' ? ERROR_CODES.notFound : ERROR_CODES.conflict, error.text)
    }
  },
})
