// SPDX-License-Identifier: Apache-2.0
// Lists, inspects and closes the client connections of all nodes.
import { hostOf } from '#base/address'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries, ClusterQueryClient, QueryServiceName } from '#contract/client/cluster/cluster-queries'
import { missingIn } from '#contract/http/route'
import type { ClientScope } from '../client/client-scope.ts'
import type { Pause } from '../client/flow-control.ts'
import { mergePages, type NodePage, type PageOrder } from '../service/merged-page.ts'
import type { ClientInspector, ConnectionDetail, ProbeRequest } from './client-inspector.ts'
import type { ClientConnection, ConnectionRegistry, Registration } from './connection-registry.ts'

export interface ConnectionRow {
  readonly id: string
  readonly node: number
  readonly protocol: string
  readonly clientId: string | undefined
  readonly username: string | undefined
  readonly address: string
  readonly listener: string
  readonly connectedAt: string
  readonly clientIds?: string[] | undefined
  readonly messages?: Readonly<Record<'received' | 'sent', number>>
  readonly bytes?: Readonly<Record<'received' | 'sent', number>>
  readonly paused?: Exclude<Pause, 'none'> | undefined
}

type Filter = { readonly [Name in 'protocol' | 'username' | 'address' | 'listener' | 'exactId']?: string | undefined }
type Query = Filter & { readonly limit: number; readonly after?: string | undefined; readonly clientId?: string | undefined }
type Probe = Omit<ProbeRequest, 'scope'> & { readonly clientId: string }
type LocalPage = NodePage<ConnectionRow, string> & { readonly total: number }
type Requests = {
  page(after: string | undefined, limit: number, clientId: string | undefined, filter?: Filter): Promise<LocalPage>
  close(id: string): Promise<boolean>
  counts(): Promise<Record<string, number>>
  anonymous(): Promise<number>
  describe(id: string): Promise<ConnectionDetail | undefined>
  probe(ids: readonly string[], probe: Probe): Promise<readonly unknown[]>
}

export const CONNECTION_ID = /^\d{1,15}-\d{1,15}$/
const CLIENT_ID_LENGTH_MAX = 260
const FOUND_MAX = 100
const SUBSCRIPTIONS_MAX = 200
const INSPECT_MS = 8_000

const nodeOf = (id: string): number => Number.parseInt(id, 10)
const numberOf = (id: string): number => Number(id.slice(id.indexOf('-') + 1))
const ORDER: PageOrder<ConnectionRow, string> = {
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
  readonly inspectors: ReadonlyMap<string, ClientInspector>

  constructor(
    nodes: ClusterQueries,
    part: QueryServiceName,
    registry: ConnectionRegistry,
    protocols: readonly string[],
    inspectors: ReadonlyMap<string, ClientInspector> = new Map(),
  ) {
    this.inspectors = inspectors
    this.#node = nodes.self
    this.#registry = registry
    this.#protocols = protocols
    this.#nodes = nodes.share<Requests>(part, {
      page: async (after, limit, clientId, filter) => this.#localPage({ after, limit, clientId, ...filter }),
      close: async (id) => this.#closeLocal(id),
      counts: async () => Object.fromEntries(protocols.map((protocol) => [protocol, registry.count(protocol)])),
      anonymous: async () =>
        [...inspectors.keys()]
          .flatMap((name) => registry.list(name))
          .filter(({ scope, userName }) => scope !== undefined && userName === undefined).length,
      describe: (id) => this.#describeLocal(id),
      probe: async (ids, probe) => this.#probeLocal(ids, probe),
    })
  }

  async page({ after, limit, clientId, ...filter }: Query) {
    const { answers, missing } = await this.#nodes.all('page', [after, limit, clientId, filter])
    const pages = answers.map(({ value }) => value)
    const { entries, next } = mergePages(pages, limit, ORDER)
    return { data: [...entries], meta: { next, total: sum(pages.map(({ total }) => total)), ...missingIn(missing) } }
  }

  async totals(node: number | undefined) {
    const { answers, missing } = await this.#nodes.all('counts', [], { node })
    const protocols = Object.fromEntries(this.#protocols.map((name) => [name, sum(answers.map(({ value }) => value[name] ?? 0))]))
    return { total: sum(Object.values(protocols)), protocols, meta: missingIn(missing) }
  }

  /** Covers the protocols that have an inspector. */
  async anonymousCount(): Promise<number> {
    return sum((await this.#nodes.all('anonymous', [])).answers.map(({ value }) => value))
  }

  /** Leaves out the protocol's details while they are unavailable. */
  async show(id: string): Promise<ConnectionRow & ConnectionDetail> {
    const { row, missing } = await this.#byId(id)
    if (row === undefined) throw absence(id, 'connection', missing)
    return { ...row, ...(await this.#describe(row)) }
  }

  /** The connections with exactly this client id, or else the connection with this id. If that one is shared, the client is its consumer of `topic`. */
  async find(name: string, protocol: string | undefined, topic: string) {
    const { data, meta } = await this.page({ limit: FOUND_MAX, clientId: name, exactId: name, protocol })
    const rows = data.filter(({ clientId, clientIds = [clientId] }) => clientIds.includes(shortened(name)))
    const row = rows.length === 0 ? (await this.#byId(name)).row : undefined
    if (row === undefined) return { clientId: name, rows, isById: false, isMore: meta.next !== undefined, missing: meta.missingNodes ?? [] }
    const consumers = (row.clientIds && (await this.#describe(row))?.subscriptions) ?? []
    const { clientId } = consumers.find((consumer) => consumer.name === topic) ?? consumers[0] ?? row
    return { clientId: clientId || name, rows: [row], isById: true, isMore: false, missing: [] }
  }

  /** The ids of the connections with exactly this client id, on the nodes that respond. */
  async idsOf(protocol: string, clientId: string): Promise<readonly string[]> {
    return (await this.page({ limit: FOUND_MAX, clientId, exactId: clientId, protocol })).data.map(({ id }) => id)
  }

  /** The facts of those connections that are on `node`. Rejects if the node does not respond. */
  probe(node: number, ids: readonly string[], probe: Probe): Promise<readonly unknown[] | undefined> {
    return this.#nodes.at(node, 'probe', [ids, probe], INSPECT_MS)
  }

  /** `noun` names the connection in the error message. */
  async close(id: string, noun = 'connection'): Promise<void> {
    const { answers, missing } = await this.#nodes.all('close', [id])
    if (!answers.some(({ value }) => value)) throw absence(id, noun, missing)
  }

  #describe({ node, id }: ConnectionRow): Promise<ConnectionDetail | undefined> {
    return this.#nodes.at(node, 'describe', [id], INSPECT_MS).catch(ignoreFailure)
  }

  async #byId(id: string): Promise<{ readonly row?: ConnectionRow | undefined; readonly missing: readonly number[] }> {
    if (!CONNECTION_ID.test(id)) return { missing: [] }
    const { data, meta } = await this.page({ after: `${nodeOf(id)}-${numberOf(id) - 1}`, limit: 1 })
    return { row: data.find((row) => row.id === id), missing: meta.missingNodes ?? [] }
  }

  #localPage(query: Query): LocalPage {
    const { after = '0-0', limit, protocol } = query
    const protocols = this.#protocols.filter((name) => protocol === undefined || name === protocol)
    const total = sum(protocols.map((name) => this.#registry.count(name)))
    const entries: ConnectionRow[] = []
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

  *#local(ids: readonly string[]): Generator<readonly [ClientConnection, ClientInspector | undefined]> {
    const wanted = new Set(ids.filter((id) => id === `${this.#node}-${numberOf(id)}`).map(numberOf))
    for (const [connection, { number, source }] of this.#registry.open) {
      if (wanted.size === 0) return
      if (wanted.delete(number) && this.#protocols.includes(source.protocol)) yield [connection, this.inspectors.get(source.protocol)]
    }
  }

  #closeLocal(id: string): boolean {
    const [[connection] = []] = this.#local([id])
    connection?.evict('operator')
    return connection !== undefined
  }

  async #describeLocal(id: string): Promise<ConnectionDetail | undefined> {
    const [[connection, inspector] = []] = this.#local([id])
    const detail = connection && (await inspector?.describe(connection))
    return detail && { ...detail, subscriptions: detail.subscriptions?.slice(0, SUBSCRIPTIONS_MAX) }
  }

  #probeLocal(ids: readonly string[], { clientId, ...request }: Probe): readonly unknown[] {
    return [...this.#local(ids)].flatMap(([connection, inspector]) => {
      const scope = connection.scopes?.find(({ principal }) => principal.clientId === clientId) ?? connection.scope
      return scope === undefined || inspector === undefined ? [] : [inspector.probe(connection, { ...request, scope })]
    })
  }
}

const absence = (id: string, noun: string, missing: readonly number[]): PlatformError =>
  missing.includes(nodeOf(id))
    ? new PlatformError(ERROR_CODES.unreachable, `node ${nodeOf(id)} does not answer`)
    : new PlatformError(ERROR_CODES.notFound, `there is no ${noun} '${id}'`)

const idsOf = ({ scopes, clientId }: ClientConnection): readonly string[] =>
  scopes?.map(({ principal }) => principal.clientId) ?? (clientId === undefined ? [] : [clientId])

const shortened = (id: string): string => (id.length > CLIENT_ID_LENGTH_MAX ? `${id.slice(0, CLIENT_ID_LENGTH_MAX)}...` : id)

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0)

const matches = (connection: ClientConnection, { channel, listener }: Registration, query: Query): boolean =>
  (query.clientId === undefined || idsOf(connection).some((id) => id.includes(query.clientId ?? ''))) &&
  (query.exactId === undefined || idsOf(connection).includes(query.exactId)) &&
  (query.username === undefined || connection.userName === query.username) &&
  (query.address === undefined || channel.remote === query.address || hostOf(channel.remote) === query.address) &&
  (query.listener === undefined || listener.name === query.listener)

function rowOf(node: number, connection: ClientConnection, registration: Registration): ConnectionRow {
  const { clientId, userName, scope, scopes = scope === undefined ? [] : [scope] } = connection
  const total = (read: (scope: ClientScope) => number): number => sum(scopes.map(read))
  return {
    id: `${node}-${registration.number}`,
    node,
    protocol: registration.source.protocol,
    clientId: clientId && shortened(clientId),
    username: userName,
    address: registration.channel.remote,
    listener: registration.listener.name,
    connectedAt: formatRfc3339(registration.acceptedAtMs),
    clientIds: scopes.length > 1 ? idsOf(connection).map(shortened) : undefined,
    messages: { received: total(({ messagesIn }) => messagesIn), sent: total(({ messagesOut }) => messagesOut) },
    bytes: { received: total(({ bytesIn }) => bytesIn), sent: total(({ bytesOut }) => bytesOut) },
    paused: scopes.map(({ pause }) => pause).find((pause) => pause !== 'none'),
  }
}
