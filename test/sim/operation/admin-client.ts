// SPDX-License-Identifier: Apache-2.0
// Calls the admin routes of a cluster under faults, in the tenant of its clients.
import { must } from '#base/assert'
import { isPlatformError, type PlatformError } from '#base/error'
import { type Caller, routeName } from '#contract/http/route'
import type { BrokerCluster, BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { SimRandom } from '../world/random.ts'

const CALLER: Caller = { name: 'operator', role: 'admin', address: '', login: 'local' }
const POLL_MS = 50
const RETRY_MS = 500
const USER = { username: 'client', password: 'password' }

export interface AdminRequest {
  readonly params?: object
  readonly query?: object
  readonly body?: object
}

/** A failure has no error if the node has died. */
type Attempt<Reply> = { readonly kind: 'done'; readonly reply: Reply } | { readonly kind: 'failed'; readonly error?: PlatformError }

export function callRoute<Reply>(node: BrokerNode, name: string, request: AdminRequest, tenant?: string): Promise<Reply> {
  const { params = {}, query = {}, body } = request
  const route = must(
    node.program?.routes.find((known) => routeName(known) === name),
    `there is a route ${name}`,
  )
  const selector = route.tenancy === 'per-tenant' && { tenant }
  return route.handle({ params, query: { ...query, ...selector }, body, caller: CALLER }) as Promise<Reply>
}

export class AdminClient {
  /** Undefined for `default`. */
  readonly tenant: string | undefined
  /** For the report of an operation that does not end. */
  lastError = 'none'
  readonly #cluster: BrokerCluster
  readonly #random: SimRandom

  constructor(cluster: BrokerCluster, random: SimRandom, tenant: string | undefined) {
    this.#cluster = cluster
    this.#random = random
    this.tenant = tenant
  }

  /** Creates the tenant and a user, as whom all clients then log in. */
  async createTenant(): Promise<void> {
    if (this.tenant === undefined) return
    await this.request('PUT /tenants/{name}', { params: { name: this.tenant }, body: { settings: { connector_hosts: ['hub'] } } })
    await this.request('POST /users', { body: { ...USER, allowAnonymous: false } })
    this.#cluster.network.login = { ...USER, username: this.loginOf(USER.username), mayBeRefused: false }
  }

  loginOf(user: string): string {
    return this.tenant === undefined ? user : `${this.tenant}+${user}`
  }

  /** Repeats a request until it succeeds. */
  async request(name: string, request: AdminRequest): Promise<void> {
    while ((await this.attempt(name, request)).kind === 'failed') await this.sleep(RETRY_MS)
  }

  async attempt(name: string, request: AdminRequest): Promise<Attempt<unknown>> {
    const node = await this.anyEngine()
    node.note(`operator: ${name} ${JSON.stringify(request)}`)
    return await this.on(node, () => callRoute(node, name, request, this.tenant))
  }

  async anyEngine(): Promise<BrokerNode> {
    const serving = (): readonly BrokerNode[] => this.#cluster.withRole('engine').filter((node) => node.serving)
    await this.until(() => serving().length > 0)
    return this.#random.pick(serving())
  }

  /** Runs work in a node's process. */
  on<Reply>({ incarnation }: BrokerNode, work: () => Promise<Reply>): Promise<Attempt<Reply>> {
    return new Promise((resolve, reject) => {
      let isOver = false
      const run = async (): Promise<void> => {
        try {
          resolve({ kind: 'done', reply: await work() })
        } catch (error) {
          this.lastError = String(error)
          if (isPlatformError(error)) resolve({ kind: 'failed', error })
          else if (incarnation.alive) reject(error)
        }
        isOver = true
      }
      this.#cluster.world.schedule('client', incarnation, 0, () => void run())
      void this.until(() => isOver || !incarnation.alive).then(() => resolve({ kind: 'failed' }))
    })
  }

  async until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.sleep(POLL_MS)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.world.schedule('fault', undefined, ms, resolve))
  }
}
