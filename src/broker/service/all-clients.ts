// SPDX-License-Identifier: Apache-2.0
// The clients connected to any broker of the cluster. Requests about one client go to the node that owns its session.

import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClientDirectory, ClientFilter, ClientPage, ConnectedClient } from '#contract/client/directory/client-directory'
import type { MetaClient } from '#contract/client/meta-client'
import type { ConnectedClients } from '../network/connected-clients.ts'
import { compareKeys, mergePages } from './merged-page.ts'

const queriesOf = (clients: ConnectedClients) => ({
  page: (after: string | undefined, limit: number, filter: ClientFilter) => clients.page(after, limit, filter),
  count: () => clients.count(),
  anonymousCount: async () => clients.anonymousCount,
  find: (clientId: string) => clients.find(clientId),
  disconnect: (clientId: string) => clients.disconnect(clientId),
})

/** Includes the time to save the session. */
const DISCONNECT_MS = 10_000
const ORDER = {
  cursorOf: ({ clientId }: ConnectedClient) => clientId,
  compare: compareKeys,
  newer: (a: ConnectedClient, b: ConnectedClient) => (a.connectedMs < b.connectedMs ? b : a),
}

export class AllClients implements ClientDirectory {
  readonly #tenant: string
  readonly #meta: Pick<MetaClient, 'findSession'>
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>

  constructor(tenant: string, nodes: ClusterQueries, meta: Pick<MetaClient, 'findSession'>, clients: ConnectedClients) {
    this.#tenant = tenant
    this.#meta = meta
    this.#nodes = nodes.share('clients', queriesOf(clients))
  }

  async page(after: string | undefined, limit: number, filter: ClientFilter): Promise<ClientPage> {
    const { answers, missing } = await this.#nodes.all('page', [after, limit, filter])
    const pages = answers.map(({ value: { clients, next } }) => ({ entries: clients, next }))
    const { entries, next } = mergePages(pages, limit, ORDER)
    return { clients: entries, next, missing }
  }

  async count(): Promise<number> {
    const { answers } = await this.#nodes.all('count', [])
    return answers.reduce((sum, { value }) => sum + value, 0)
  }

  async anonymousCount(): Promise<number> {
    const { answers } = await this.#nodes.all('anonymousCount', [])
    return answers.reduce((sum, { value }) => sum + value, 0)
  }

  async find(clientId: string): Promise<ConnectedClient | undefined> {
    const node = await this.#nodeOf(clientId)
    return node === undefined ? undefined : this.#nodes.at(node, 'find', [clientId])
  }

  async disconnect(clientId: string): Promise<boolean> {
    const node = await this.#nodeOf(clientId)
    return node !== undefined && (await this.#nodes.at(node, 'disconnect', [clientId], DISCONNECT_MS)) === true
  }

  async #nodeOf(clientId: string): Promise<number | undefined> {
    return (await this.#meta.findSession({ tenant: this.#tenant, clientId }))?.session.owner?.node
  }
}
