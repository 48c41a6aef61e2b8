// SPDX-License-Identifier: Apache-2.0
// What only each broker knows: its AMQP connections, and the alarms that block their publishers.
import { joinAddress, unmapped } from '#base/address'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { AmqpError } from '../codec/amqp-error.ts'
import { AmqpConnection } from '../connection/connection.ts'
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

type Requests = {
  page(filter: ConnectionFilter, after: string | undefined): Promise<Page<ConnectionSummary>>
  counts(filter: ConnectionFilter): Promise<{ readonly connections: number; readonly channels: number }>
  close(name: string, reason: string): Promise<boolean>
  alarms(): Promise<readonly string[]>
}

const PAGE_CONNECTIONS = 1000

export class Brokers {
  readonly #deps: AdminDeps
  readonly #nodes: ClusterQueryClient<Requests>

  constructor(deps: AdminDeps) {
    this.#deps = deps
    this.#nodes = deps.nodes.share<Requests>('amqpBrokers', {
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

  /** The disk and memory alarms of the nodes that respond. Queues that have used up their disk budget count as 'disk'. */
  async alarms(): Promise<readonly { readonly node: number; readonly resource: string }[]> {
    const { answers } = await this.#nodes.all('alarms', [])
    return answers.flatMap(({ node, value }) => value.map((resource) => ({ node, resource })))
  }

  /** Leaves out connections that are still in their handshake. */
  async #local(filter: ConnectionFilter): Promise<ReadonlyMap<AmqpConnection, ConnectionSummary>> {
    const { shared, nodes, share } = this.#deps
    const found = new Map<AmqpConnection, ConnectionSummary>()
    await share.each(shared.network.connections.open, ([connection, { channel: socket, listener, acceptedAtMs }]) => {
      if (!(connection instanceof AmqpConnection) || connection.vhost === '') return
      if (filter.user !== undefined && filter.user !== connection.userName) return
      const peer = socket.remote
      const local = joinAddress(unmapped(socket.localHost?.() ?? listener.host), listener.port)
      const name = `${peer} -> ${local}`
      if ((filter.name ?? name) !== name) return
      const { vhost, client, channels, isBlocked, authorizer } = connection
      const identity = { name, node: nodes.self, vhost, user: authorizer.userName, clientName: client.name, product: client.product }
      const state = { isTls: socket.transport === 'tls', isBlocked, channels: channels.size, connectedAtMs: Math.floor(acceptedAtMs) }
      found.set(connection, { ...identity, peer, local, ...state })
    })
    return found
  }
}
