// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, count and close the client connections of all protocols on all nodes.
import { z } from 'zod'
import { hostOf } from '#base/address'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries, ClusterQueryClient, QueryServiceName } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, MISSING_NODES, missingIn, NODE_QUERY, PAGE_QUERY, pageOf, route, TIME } from '#contract/http/route'
import { mergePages, type NodePage, type PageOrder } from '../service/merged-page.ts'
import type { ClientConnection, ConnectionRegistry, Registration } from './connection-registry.ts'

export const CONNECTION_FIELDS = {
  id: z.string().describe('The node id and the number of the connection on that node.'),
  node: z.number().int(),
  clientId: z.string().optional().describe('Absent until the client has sent one. Long ids are truncated.'),
  username: z.string().optional().describe('Absent for an anonymous client.'),
  address: z.string().describe('Remote host and port.'),
  listener: z.string(),
  connectedAt: TIME,
}

export const CONNECTION_QUERY = {
  limit: PAGE_QUERY.limit,
  after: z
    .string()
    .regex(/^\d{1,15}-\d{1,15}$/)
    .optional()
    .describe('`meta.next` of the previous page; omit for the first page.'),
  clientId: z.string().optional().describe('A substring of the client id.'),
}

const CONNECTION = z.object({ ...CONNECTION_FIELDS, protocol: z.string() }).meta({ id: 'Connection' })
const FILTER = z.object({
  protocol: z.string().optional(),
  username: z.string().optional(),
  address: z.string().optional().describe('Remote host.'),
  listener: z.string().optional(),
})
const TOTALS = z
  .object({
    total: z.number().int(),
    protocols: z.record(z.string(), z.number().int()).describe('Open connections by protocol.'),
    meta: z.object(MISSING_NODES),
  })
  .meta({ id: 'ConnectionTotals' })

type Row = z.input<typeof CONNECTION>
type Filter = z.output<typeof FILTER>
type Query = Filter & z.output<z.ZodObject<typeof CONNECTION_QUERY>>
type LocalPage = NodePage<Row, string> & { readonly total: number }
type Requests = {
  page(after: string | undefined, limit: number, clientId: string | undefined, filter?: Filter): Promise<LocalPage>
  close(id: string): Promise<boolean>
  counts(): Promise<Record<string, number>>
}

const CLIENT_ID_LENGTH_MAX = 260

const nodeOf = (id: string): number => Number.parseInt(id, 10)
const numberOf = (id: string): number => Number(id.slice(id.indexOf('-') + 1))
const ORDER: PageOrder<Row, string> = {
  cursorOf: ({ id }) => id,
  compare: (a, b) => nodeOf(a) - nodeOf(b) || numberOf(a) - numberOf(b),
  newer: (row) => row,
}

/** The connections of the given protocols across the cluster. */
export class ConnectionDirectory {
  readonly #node: number
  readonly #nodes: ClusterQueryClient<Requests>
  readonly #registry: ConnectionRegistry
  readonly #protocols: readonly string[]

  constructor(nodes: ClusterQueries, part: QueryServiceName, registry: ConnectionRegistry, protocols: readonly string[]) {
    this.#node = nodes.self
    this.#registry = registry
    this.#protocols = protocols
    this.#nodes = nodes.share<Requests>(part, {
      page: async (after, limit, clientId, filter) => this.#localPage({ after, limit, clientId, ...filter }),
      close: async (id) => this.#closeLocal(id),
      counts: async () => Object.fromEntries(protocols.map((protocol) => [protocol, registry.count(protocol)])),
    })
  }

  async page({ after, limit, clientId, ...filter }: Query) {
    const { answers, missing } = await this.#nodes.all('page', [after, limit, clientId, filter])
    const pages = answers.map(({ value }) => value)
    const { entries, next } = mergePages(pages, limit, ORDER)
    return { data: [...entries], meta: { next, total: sum(pages.map(({ total }) => total)), ...missingIn(missing) } }
  }

  async totals(node: number | undefined): Promise<z.input<typeof TOTALS>> {
    const { answers, missing } = await this.#nodes.all('counts', [], { node })
    const protocols = Object.fromEntries(this.#protocols.map((name) => [name, sum(answers.map(({ value }) => value[name] ?? 0))]))
    return { total: sum(Object.values(protocols)), protocols, meta: missingIn(missing) }
  }

  /** `noun` names the connection in the error message. */
  async close(id: string, noun = 'connection'): Promise<void> {
    const { answers, missing } = await this.#nodes.all('close', [id])
    if (answers.some(({ value }) => value)) return
    if (missing.includes(nodeOf(id))) throw new PlatformError(ERROR_CODES.unreachable, `node ${nodeOf(id)} does not answer`)
    throw new PlatformError(ERROR_CODES.notFound, `there is no ${noun} '${id}'`)
  }

  #localPage(query: Query): LocalPage {
    const { after = '0-0', limit, protocol } = query
    const protocols = this.#protocols.filter((name) => protocol === undefined || name === protocol)
    const total = sum(protocols.map((name) => this.#registry.count(name)))
    const entries: Row[] = []
    if (total === 0 || nodeOf(after) > this.#node) return { entries, next: undefined, total }
    const afterNumber = nodeOf(after) === this.#node ? numberOf(after) : 0
    for (const [connection, registration] of this.#registry.open) {
      const { number, source } = registration
      if (number <= afterNumber || !protocols.includes(source.protocol) || !matches(connection, registration, query)) continue
      if (entries.length === limit) return { entries, next: entries.at(-1)?.id, total }
      entries.push(rowOf(this.#node, connection, registration))
    }
    return { entries, next: undefined, total }
  }

  #closeLocal(id: string): boolean {
    const wanted = numberOf(id)
    if (id !== `${this.#node}-${wanted}`) return false
    for (const [connection, { number, source }] of this.#registry.open) {
      if (number !== wanted || !this.#protocols.includes(source.protocol)) continue
      connection.evict('operator')
      return true
    }
    return false
  }
}

export function connectionRoutes(nodes: ClusterQueries, registry: ConnectionRegistry, protocols: readonly string[]): readonly ApiRoute[] {
  const directory = new ConnectionDirectory(nodes, 'connections', registry, protocols)
  const read = { method: 'get', tag: 'Clients', role: 'viewer' } as const
  const query = FILTER.extend({ ...CONNECTION_QUERY, protocol: z.enum(protocols).optional() })
  return [
    route(
      { ...read, path: '/connections', summary: 'List the connections of all protocols', query, reply: pageOf(CONNECTION) },
      (request) => directory.page(request.query),
    ),
    route(
      { ...read, path: '/stats/connections', summary: 'Count open connections by protocol', query: z.object(NODE_QUERY), reply: TOTALS },
      (request) => directory.totals(request.query.node),
    ),
    route(
      {
        method: 'delete',
        path: '/connections/{id}',
        tag: 'Clients',
        summary: 'Close a connection; only a ban keeps the client from reconnecting',
        role: 'operator',
        params: z.object({ id: z.string() }),
        failures: [ERROR_CODES.notFound],
      },
      ({ params }) => directory.close(params.id),
    ),
  ]
}

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0)

const matches = (connection: ClientConnection, { channel, listener }: Registration, query: Query): boolean =>
  (query.clientId === undefined || connection.clientId?.includes(query.clientId) === true) &&
  (query.username === undefined || connection.userName === query.username) &&
  (query.address === undefined || channel.remote === query.address || hostOf(channel.remote) === query.address) &&
  (query.listener === undefined || listener.name === query.listener)

const rowOf = (node: number, { clientId, userName }: ClientConnection, registration: Registration): Row => ({
  id: `${node}-${registration.number}`,
  node,
  protocol: registration.source.protocol,
  clientId: clientId !== undefined && clientId.length > CLIENT_ID_LENGTH_MAX ? `${clientId.slice(0, CLIENT_ID_LENGTH_MAX)}...` : clientId,
  username: userName,
  address: registration.channel.remote,
  listener: registration.listener.name,
  connectedAt: formatRfc3339(registration.acceptedAtMs),
})
