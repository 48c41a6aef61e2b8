// SPDX-License-Identifier: Apache-2.0
// Calls the admin routes of a cluster under faults, in the tenant of its clients.
import { must } from '#base/assert'
import { isPlatformError, type PlatformError } from '#base/error'
import { type ApiRoute, type Caller, routeName } from '#contract/http/route'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { SimNetwork } from '../port/network.ts'
import type { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'

const CALLER: Caller = { name: 'operator', role: 'admin', address: '', login: 'local' }
const POLL_MS = 50
const RETRY_MS = 500
const USER = { username: 'client', password: 'password' }

type Role = 'engine' | 'broker'

export interface AdminNode {
  readonly serving: boolean
  readonly incarnation: Incarnation
  readonly program: { readonly routes: readonly ApiRoute[] } | undefined
  note(text: string): void
}

export interface AdminTarget<Node extends AdminNode> {
  readonly world: World
  readonly network: SimNetwork
  withRole(role: 'engine'): readonly Node[]
  /** The running brokers. */
  servers(): readonly Node[]
}

interface HandoverList {
  readonly data: readonly { readonly state: string; readonly reason?: string }[]
}

export interface AdminRequest {
  readonly params?: object
  readonly query?: object
  readonly body?: object
  /** The role of the node that is asked. Defaults to 'engine'. */
  readonly role?: Role
}

/** A failure has no error if the node has died. */
type Attempt<Reply> = { readonly kind: 'done'; readonly reply: Reply } | { readonly kind: 'failed'; readonly error?: PlatformError }

export function callRoute<Reply>(node: AdminNode, name: string, request: AdminRequest, tenant?: string): Promise<Reply> {
  const { params = {}, query = {}, body } = request
  const route = must(
    node.program?.routes.find((known) => routeName(known) === name),
    `there is a route ${name}`,
  )
  const selector = route.tenancy === 'per-tenant' && { tenant }
  return route.handle({ params, query: { ...query, ...selector }, body, caller: CALLER }) as Promise<Reply>
}

export class AdminClient<Node extends AdminNode = BrokerNode> {
  /** Undefined for `default`. */
  readonly tenant: string | undefined
  /** For the report of an operation that does not end. */
  lastError = 'none'
  readonly #cluster: AdminTarget<Node>
  readonly #random: SimRandom

  constructor(cluster: AdminTarget<Node>, random: SimRandom, tenant: string | undefined) {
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
  async request<Reply = void>(name: string, request: AdminRequest): Promise<Reply> {
    for (; ; await this.sleep(RETRY_MS)) {
      const attempt = await this.attempt<Reply>(name, request)
      if (attempt.kind === 'done') return attempt.reply
    }
  }

  /** Resolves when every topic has the storage that its settings ask for. */
  async untilHandedOver(): Promise<void> {
    for (; ; await this.sleep(RETRY_MS)) {
      const waiting = (await this.request<HandoverList>('GET /handovers', {})).data.find(({ state }) => state === 'waiting')
      if (waiting === undefined) return
      this.lastError = waiting.reason ?? this.lastError
    }
  }

  async attempt<Reply = unknown>(name: string, request: AdminRequest): Promise<Attempt<Reply>> {
    const node = await this.anyNode(request.role ?? 'engine')
    node.note(`operator: ${name} ${JSON.stringify(request)}`)
    return await this.on(node, () => callRoute<Reply>(node, name, request, this.tenant))
  }

  async anyNode(role: Role): Promise<Node> {
    const serving = (): readonly Node[] =>
      (role === 'broker' ? this.#cluster.servers() : this.#cluster.withRole(role)).filter((node) => node.serving)
    await this.until(() => serving().length > 0)
    return this.#random.pick(serving())
  }

  /** Runs work in a node's process. */
  on<Reply>({ incarnation }: Node, work: () => Promise<Reply>): Promise<Attempt<Reply>> {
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
