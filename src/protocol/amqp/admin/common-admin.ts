// SPDX-License-Identifier: Apache-2.0
// The dependencies, schemas and error mapping that AMQP's admin routes share.

import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import type { Semaphore } from '#base/async/semaphore'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { toDouble } from '#base/value/number'
import { isExactNumber } from '#base/value/value'
import { type ApiRoute, RequestProblem } from '#contract/http/route'
import { VHOST_FILTERS, VHOST_SCOPE } from '#contract/resource/amqp-fields'
import { AmqpError } from '../codec/amqp-error.ts'
import type { AmqpContext } from '../context.ts'
import type { Router } from '../routing/router.ts'
import type { TopicSpace } from '../topic/topic-space.ts'
import type { Topology } from '../topology/topology.ts'

export interface AdminDeps extends AmqpContext {
  readonly topology: Topology
  readonly router: Router
  readonly topicSpace: TopicSpace
  /** The event-loop budget of all scans. */
  readonly share: LoopShare
  /** Definitions files are imported one at a time. */
  readonly imports: Semaphore
  /** The items of amqp.definitions_file, by `fileItemOf`. */
  readonly fileItems: Set<string>
}

export const READ = { method: 'get', tag: 'AMQP', role: 'viewer', allowsNul: true, failures: [ERROR_CODES.notFound] } as const
export const CHANGE = { tag: 'AMQP', role: 'operator', allowsNul: true, failures: [ERROR_CODES.notFound, ERROR_CODES.conflict] } as const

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

export const VHOST_QUERY = z.object(VHOST_SCOPE)
export const VHOST_FILTER = z.object(VHOST_FILTERS)

/** Includes virtual hosts that were removed from the configuration, so that their queues can be found and deleted. */
export function knownVhosts({ topology: { vhosts, catalog } }: Pick<AdminDeps, 'topology'>): readonly string[] {
  return [...new Set([...vhosts.list().map(({ name }) => name), ...catalog.vhostRows.keys(), ...catalog.usedVhosts()])].sort()
}

export const isKnownVhost = ({ topology: { vhosts, catalog } }: Pick<AdminDeps, 'topology'>, vhost: string): boolean =>
  vhosts.has(vhost) || catalog.vhostRows.has(vhost) || catalog.isUsed(vhost)

/** The named virtual host, or all of them. Throws notFound. */
export function selectVhosts(deps: Pick<AdminDeps, 'topology'>, vhost: string | undefined): readonly string[] {
  if (vhost === undefined) return knownVhosts(deps)
  if (isKnownVhost(deps, vhost)) return [vhost]
  throw new PlatformError(ERROR_CODES.notFound, `there is no virtual host '${vhost}'`)
}

/** Reports what `check` refuses as a problem of one request field. */
export function checkField<T>(field: string, check: () => T): T {
  try {
    return check()
  } catch (error) {
    throw error instanceof AmqpError ? new RequestProblem([{ field, message: error.plainText }]) : error
  }
}

/** Reports the topology's refusals as errors of the admin API. */
export async function translated<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error
    throw new PlatformError(error.reply === 'NOT_FOUND' ? ERROR_CODES.notFound : ERROR_CODES.conflict, error.plainText)
  }
}

/** Checks the request's virtual host before the route runs, and translates the topology's refusals. */
export const guarded = (deps: AdminDeps, route: ApiRoute): ApiRoute => ({
  ...route,
  handle: async (request) => {
    const { vhost } = VHOST_FILTER.parse(request.query)
    if (vhost !== undefined) selectVhosts(deps, vhost)
    return await translated(() => route.handle(request))
  },
})
