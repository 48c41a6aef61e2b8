// SPDX-License-Identifier: Apache-2.0
// How a route of the management API is declared, and how it reads its request.

import * as z from 'zod'
import { DEFAULT_TENANT_NAME } from '#base/tenant-name'
import { isExactNumber } from '#base/value/value'
import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { readJson } from '#contract/http/json-body'
import type { NodeStatus } from '#contract/http/management'
import { fieldProblems, RequestProblem } from '#contract/http/route'
import { NAME, SHORT_STRING } from '#contract/resource/amqp-fields'
import { splitTags } from '#contract/resource/users'
import { anyNotation } from '../admin/common-admin.ts'
import type { AdminServices } from '../admin/compose-admin.ts'
import { AmqpError } from '../codec/amqp-error.ts'
import { tableFromJson } from '../codec/field-json.ts'
import type { ResourceType } from '../permissions.ts'
import type { Exchange, Queue } from '../topology/model.ts'
import { type Caller, type Requirement, vhostRefusal } from './caller.ts'
import { notAuthorised, notFound, Refusal } from './reply.ts'

export interface ManagementDeps extends AdminServices {
  readonly status: NodeStatus
}

export interface Route extends Requirement {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Below /api, in hono's syntax. */
  readonly path: string
  /** Overrides the default limit of 1 MiB. */
  readonly bodyBytesMax?: number
  /** The route does not read the topology, so it answers while the metadata has no quorum. */
  readonly isLocal?: boolean
  handle(request: ManagementRequest): Response | Promise<Response>
}

export const READ = { method: 'GET', role: 'viewer' } as const

// Tools send what their users have typed, such as "true" and "1", and Erlang writes an empty object as [].
export const FLAG = z.union([z.boolean(), z.stringbool()], 'expected true or false')
export const INTEGER = z.union(
  [
    anyNotation(z.int()),
    z
      .string()
      .regex(/^-?\d{1,15}$/, 'expected an integer')
      .transform(Number),
  ],
  'expected an integer',
)
export const objectOrEmpty = <T extends z.ZodType>(schema: T) =>
  z.preprocess((value) => (value === undefined || value === null || (Array.isArray(value) && value.length === 0) ? {} : value), schema)
export const JSON_TABLE = objectOrEmpty(z.record(SHORT_STRING, z.unknown()))
export const FIELD_TABLE = JSON_TABLE.transform(tableFromJson)
/** A list, or one string with commas. */
export const TAGS = z
  .union([z.array(z.string()), z.string().transform(splitTags)], 'expected a list of tags')
  .transform((tags) => tags.filter((tag) => tag !== ''))
export const UINT64 = z.preprocess(
  (value) => (isExactNumber(value) || typeof value === 'number' ? String(value) : null),
  z
    .string('expected an integer')
    .regex(/^\d{1,20}$/, 'expected a positive integer')
    .transform(BigInt)
    .pipe(z.bigint().max(2n ** 64n - 1n)),
)

export interface RequestParts {
  readonly params: Readonly<Record<string, string | undefined>>
  readonly query: Readonly<Record<string, string | undefined>>
  readonly raw: Request
  readonly bytes: Buffer
}

export class ManagementRequest {
  readonly deps: ManagementDeps
  readonly caller: Caller
  readonly params: RequestParts['params']
  readonly query: RequestParts['query']
  readonly raw: Request
  readonly bytes: Buffer

  constructor(deps: ManagementDeps, caller: Caller, { params, query, raw, bytes }: RequestParts) {
    this.deps = deps
    this.caller = caller
    this.params = params
    this.query = query
    this.raw = raw
    this.bytes = bytes
  }

  /** Whether the caller belongs to a tenant other than `default`. */
  get isOfTenant(): boolean {
    return this.deps.shared.scopes.security.claims.own !== DEFAULT_TENANT_NAME
  }

  param(name: string): string {
    return this.params[name] ?? ''
  }

  /** A query parameter that guards a deletion. Any spelling counts and an unclear value is refused, because ignoring it would lose data. */
  condition(name: 'empty' | 'unused'): boolean {
    const [, text = 'false'] = Object.entries(this.query).find(([key]) => key.toLowerCase().replace(/[-_]/, '') === `if${name}`) ?? []
    const { success, data, error } = FLAG.safeParse(text, PLAIN_MESSAGES)
    if (success) return data
    throw new RequestProblem(fieldProblems(`if-${name}`, error))
  }

  /** The name of the path, for a new queue or exchange. */
  declaredName(): string {
    const { success, data, error } = NAME.safeParse(this.param('name'), PLAIN_MESSAGES)
    if (success) return data
    throw new RequestProblem(fieldProblems('name', error))
  }

  /** A path cannot hold the default exchange's empty name. */
  exchangeName(param: string): string {
    return this.param(param) === 'amq.default' ? '' : this.param(param)
  }

  existingVhost(): string {
    const vhost = this.param('vhost')
    if (!this.deps.topology.vhosts.has(vhost)) throw this.#missing('vhost', `there is no virtual host '${vhost}'`)
    return vhost
  }

  /** The virtual host of the path. Throws unless it exists and the caller sees into it. */
  vhost(): string {
    const vhost = this.existingVhost()
    if (!this.caller.seesInto(vhost)) throw vhostRefusal(vhost, this.caller.name)
    return vhost
  }

  /** The virtual host of the path, or else all that the caller sees into. */
  vhosts(): readonly string[] {
    return this.params['vhost'] === undefined ? this.visibleVhosts() : [this.vhost()]
  }

  visibleVhosts(): readonly string[] {
    return this.deps.topology.vhosts.list().flatMap(({ name }) => (this.caller.seesInto(name) ? name : []))
  }

  /** The queue of the path. Throws unless it exists and the caller sees it. */
  queue(): Queue {
    const [vhost, name] = [this.vhost(), this.param('name')]
    this.#requireName('queue', vhost, name)
    const queue = this.#find('queue', () => this.deps.topology.queueFor(vhost, name, undefined))
    if (!this.caller.sees(queue)) throw notAuthorised(`queue '${name}' is exclusive to another connection`)
    return queue
  }

  /** The exchange of the path. Throws unless it exists and the caller sees it. */
  exchange(): Exchange {
    const [vhost, name] = [this.vhost(), this.exchangeName('name')]
    this.#requireName('exchange', vhost, name)
    return this.#find('exchange', () => this.deps.topology.exchangeFor(vhost, name))
  }

  /** An empty body counts as {}. See `readJson` for `verbatim`. */
  async body<T extends z.ZodType>(schema: T, verbatim?: string): Promise<z.output<T>> {
    const value = await readJson(this.bytes, this.deps.share, verbatim, { keepsExactNumbers: true })
    const { success, data, error } = objectOrEmpty(schema).safeParse(value, PLAIN_MESSAGES)
    if (success) return data
    throw new RequestProblem(fieldProblems('body', error))
  }

  #find<T>(type: ResourceType, lookUp: () => T): T {
    try {
      return lookUp()
    } catch (error) {
      throw error instanceof AmqpError && error.reply === 'NOT_FOUND' ? this.#missing(type, error.text) : error
    }
  }

  /** RabbitMQ has another body for an object that a PUT or POST depends on. */
  #missing(type: ResourceType | 'vhost', detail: string): Refusal {
    return ['PUT', 'POST'].includes(this.raw.method) ? new Refusal(404, 'not_found', `${type}_not_found`, { detail }) : notFound(detail)
  }

  #requireName(type: ResourceType, vhost: string, name: string): void {
    if (!this.caller.seesName(type, vhost, name))
      throw notAuthorised(`user '${this.caller.name}' has no permission on ${type} '${name}' in vhost '${vhost}', and no tag`)
  }
}
