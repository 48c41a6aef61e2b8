// SPDX-License-Identifier: Apache-2.0
// What only each broker knows: its AMQP connections with their channels and consumers, and the alarms that block their publishers.

import { joinAddress, unmapped } from '#base/address'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueryClient, NodeQueryOptions, NodeResponses } from '#contract/client/cluster/cluster-queries'
import { AmqpError } from '../codec/amqp-error.ts'
import { AmqpConnection } from '../connection/connection.ts'
import { type ChannelSummary, type ConsumerSummary, channelsOf, consumersOf } from './channel-summaries.ts'
import type { AdminDeps } from './common-admin.ts'
import { itemsOf, mergeNodePages, type Page, scanPage } from './page.ts'

export interface ConnectionSummary {
  /** 'client address -> server address', as in RabbitMQ. */
  readonly name: string
  readonly node: number
  readonly vhost: string
  /** The authenticated name, or the one that an anonymous client has given. */
  readonly user: string
  readonly clientName: string | undefined
  readonly product: string
  readonly peer: string
  readonly local: string
  readonly isTls: boolean
  readonly isBlocked: boolean
  readonly channels: number
  readonly connectedAtMs: number
}

export interface ConnectionFilter {
  readonly name?: string | undefined
  /** Matches authenticated clients only. */
  readonly user?: string | undefined
}

export interface PartFilter extends ConnectionFilter {
  readonly vhost?: string | undefined
  /** For consumers. */
  readonly queue?: string | undefined
}

/** A channel or consumer. */
export type Part<T> = T & { readonly connection: Pick<ConnectionSummary, 'name' | 'node' | 'vhost' | 'user' | 'peer'> }

/** A connection's number on its broker, and how many of its parts have been sent. */
type Cursor = readonly [connection: number, sent: number]

interface PartPage<T> {
  readonly parts: readonly Part<T>[]
  readonly next: Cursor | undefined
}

type Watermarks = AdminDeps['node']['watermarks']

type Requests = {
  channels(filter: PartFilter, from: Cursor): Promise<PartPage<ChannelSummary>>
  consumers(filter: PartFilter, from: Cursor): Promise<PartPage<ConsumerSummary>>
  watermarks(): Promise<Watermarks>
  page(filter: ConnectionFilter, after: string | undefined): Promise<Page<ConnectionSummary>>
  counts(filter: ConnectionFilter): Promise<{ readonly connections: number; readonly channels: number }>
  close(name: string, reason: string): Promise<boolean>
  closeAll(user: string, reason: string): Promise<void>
  alarms(): Promise<readonly string[]>
}

const PAGE_CONNECTIONS = 1000
const PAGE_PARTS = 1000

export class Brokers {
  readonly #deps: AdminDeps
  readonly #nodes: ClusterQueryClient<Requests>

  constructor(deps: AdminDeps) {
    this.#deps = deps
    this.#nodes = deps.nodes.share<Requests>('amqpBrokers', {
      channels: (filter, from) => this.#partPage(filter, from, channelsOf),
      consumers: (filter, from) => this.#partPage(filter, from, (connection) => consumersOf(connection, filter.queue)),
      watermarks: async () => deps.node.watermarks,
      page: async (filter, after) => {
        const found = await this.#local(filter)
        return await scanPage(deps.share, found.values(), { limit: PAGE_CONNECTIONS, after }, ({ name }) => name)
      },
      counts: async (filter) => {
        const found = [...(await this.#local(filter)).values()]
        return { connections: found.length, channels: found.reduce((sum, { channels }) => sum + channels, 0) }
      },
      close: async (name, reason) => {
        const [connection] = (await this.#local({ name })).keys()
        connection?.fail(new AmqpError('CONNECTION_FORCED', reason), 0)
        return connection !== undefined
      },
      closeAll: async (user, reason) => {
        const found = await this.#local({ user })
        await deps.share.each(found.keys(), (connection) => connection.fail(new AmqpError('CONNECTION_FORCED', reason), 0))
      },
      alarms: async () => {
        const names = new Set(deps.alarms.raised.map(({ name }) => name).filter((name) => name === 'disk' || name === 'memory'))
        return [...(deps.engine.queues.isBlocked ? names.add('disk') : names)]
      },
    })
  }

  /** The open connections of the nodes that respond, ordered by name. */
  async connections(filter: ConnectionFilter): Promise<readonly ConnectionSummary[]> {
    const found: ConnectionSummary[] = []
    let after: string | undefined
    do {
      const page = mergeNodePages(await this.#nodes.all('page', [filter, after]), PAGE_CONNECTIONS)
      found.push(...itemsOf(page))
      after = page.next && Buffer.from(page.next).toString('base64url')
    } while (after !== undefined)
    return found
  }

  channels(filter: PartFilter): Promise<readonly Part<ChannelSummary>[]> {
    return allParts((from, options) => this.#nodes.all('channels', [filter, from], options))
  }

  consumers(filter: PartFilter): Promise<readonly Part<ConsumerSummary>[]> {
    return allParts((from, options) => this.#nodes.all('consumers', [filter, from], options))
  }

  async counts(filter: ConnectionFilter): ReturnType<Requests['counts']> {
    const { answers } = await this.#nodes.all('counts', [filter])
    const sum = (field: 'connections' | 'channels'): number => answers.reduce((total, { value }) => total + value[field], 0)
    return { connections: sum('connections'), channels: sum('channels') }
  }

  /** `reason` is sent to the client. Rejects with notFound. */
  async close({ node, name }: ConnectionSummary, reason: string): Promise<void> {
    if ((await this.#nodes.at(node, 'close', [name, reason])) !== true)
      throw new PlatformError(ERROR_CODES.notFound, `there is no connection '${name}'`)
  }

  /** Rejects with notReady if a node may have kept some of the user's connections. */
  async closeAll(user: string, reason: string): Promise<void> {
    const { missing } = await this.#nodes.all('closeAll', [user, reason])
    if (missing.length > 0)
      throw new PlatformError(
        ERROR_CODES.notReady,
        `the connections are closed, except on the nodes that did not respond: ${missing.join(', ')}`,
      )
  }

  /** The disk and memory alarms of the nodes that respond. Queues that have used up their disk budget count as 'disk'. */
  async alarms(node?: number): Promise<ReadonlyMap<number, readonly string[]>> {
    return byNode(await this.#nodes.all('alarms', [], { node }))
  }

  async watermarks(): Promise<ReadonlyMap<number, Watermarks>> {
    return byNode(await this.#nodes.all('watermarks', []))
  }

  async #local(filter: ConnectionFilter): Promise<ReadonlyMap<AmqpConnection, ConnectionSummary>> {
    const found = new Map<AmqpConnection, ConnectionSummary>()
    await this.#deps.share.each(this.#open(0), ({ connection, summary }) => {
      if (matches(filter, connection, summary)) found.set(connection, summary)
    })
    return found
  }

  async #partPage<T>(
    filter: PartFilter,
    [first, sent]: Cursor,
    partsOf: (connection: AmqpConnection) => Iterable<T>,
  ): Promise<PartPage<T>> {
    const parts: Part<T>[] = []
    for (const { number, connection, summary } of this.#open(first)) {
      const turn = this.#deps.share.enter()
      if (turn !== undefined) await turn
      if (!matches(filter, connection, summary)) continue
      const { name, node, vhost, user, peer } = summary
      let count = 0
      for (const part of partsOf(connection)) {
        if (parts.length === PAGE_PARTS) return { parts, next: [number, count] }
        if (++count > sent || number > first) parts.push({ ...part, connection: { name, node, vhost, user, peer } })
      }
    }
    return { parts, next: undefined }
  }

  /** In the order of their numbers, from `first`. Leaves out connections that are still in their handshake. */
  *#open(first: number): Iterable<{ readonly number: number; readonly connection: AmqpConnection; readonly summary: ConnectionSummary }> {
    const { shared, nodes } = this.#deps
    for (const [connection, { number, channel: socket, listener, acceptedAtMs }] of shared.network.connections.open) {
      if (number < first || !(connection instanceof AmqpConnection) || connection.vhost === '') continue
      const peer = socket.remote
      const local = joinAddress(unmapped(socket.localHost?.() ?? listener.host), listener.port)
      const name = `${peer} -> ${local}`
      const { vhost, client, channels, isBlocked, authorizer } = connection
      const identity = { name, node: nodes.self, vhost, user: authorizer.userName, clientName: client.name, product: client.product }
      const state = { isTls: socket.transport === 'tls', isBlocked, channels: channels.size, connectedAtMs: Math.floor(acceptedAtMs) }
      yield { number, connection, summary: { ...identity, peer, local, ...state } }
    }
  }
}

const matches = (filter: PartFilter, { userName }: AmqpConnection, { name, vhost }: ConnectionSummary): boolean =>
  (filter.user ?? userName) === userName && (filter.name ?? name) === name && (filter.vhost ?? vhost) === vhost

const byNode = <T>({ answers }: NodeResponses<T>): ReadonlyMap<number, T> => new Map(answers.map(({ node, value }) => [node, value]))

/** Reads the pages of each node that responds. */
async function allParts<T>(
  read: (from: Cursor, options: NodeQueryOptions) => Promise<NodeResponses<PartPage<T>>>,
): Promise<readonly Part<T>[]> {
  const parts: Part<T>[] = []
  const follow = async (from: Cursor, options: NodeQueryOptions): Promise<void> => {
    const { answers } = await read(from, options)
    for (const { value } of answers) parts.push(...value.parts)
    await Promise.all(answers.flatMap(({ node, value: { next } }) => (next === undefined ? [] : follow(next, { node }))))
  }
  await follow([0, 0], {})
  return parts
}
