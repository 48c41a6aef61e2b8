// SPDX-License-Identifier: Apache-2.0
// The broker's part in an edge's connection to this hub: authentication, permissions and limits. The link protocol plugs in as a
// `LinkServer`.
import { hostOf } from '#base/address'
import type { ListenerAdmission } from '#base/config/listener'
import type { Channel, ChannelHandler } from '#base/port/network'
import type { ClientScope, ScopeClient } from '../client/client-scope.ts'
import type { ClientScopes } from '../client/client-scopes.ts'
import type { ConnectionRegistry } from '../connection/connection-registry.ts'
import { type Departing, type HandOvers, TENANT_UNAVAILABLE } from '../connection/hand-over.ts'
import type { ListenerTraffic } from '../listener/listener-traffic.ts'
import type { Account } from '../security/user-table.ts'

/** The value of `protocol` in metrics and in the admin API. */
export const LINK_PROTOCOL = 'link'

/** Subscriptions are authorized at the highest QoS, because a link keeps that of each message. */
const QOS = 2
/** Bounds the input that is kept for a hand-over. It exceeds the largest greeting. */
const GREETING_BYTES_MAX = 256 * 1024

export interface LinkRefusal {
  readonly reason: string
  readonly isRetriable: boolean
}

export interface LinkHandler extends Pick<ChannelHandler, 'onData' | 'onDrain'> {
  /** Closes the connection, if it is still open. Resolves when the site's state is saved. */
  disconnect(refusal: LinkRefusal): Promise<void>
  /** Stops serving a connection that has not logged in, and leaves its channel alone. */
  detach(): void
}

export type LinkServer = (client: LinkClient) => LinkHandler

export interface LinkLogin {
  readonly link: string
  readonly username?: string | undefined
  readonly password?: string | undefined
  /** What the edge wants to read. */
  readonly filters: readonly string[]
}

export interface LinkListener {
  readonly admission: ListenerAdmission
  readonly traffic?: ListenerTraffic | undefined
}

export interface LinkDeps {
  readonly scopes: ClientScopes
  readonly connections: ConnectionRegistry
  readonly handOvers: HandOvers | undefined
}

const permanent = (reason: string): LinkRefusal => ({ reason, isRetriable: false })
const transient = (reason: string): LinkRefusal => ({ reason, isRetriable: true })
const WRONG_PASSWORD = permanent('wrong user name or password')
const NO_PASSWORDS = permanent("the listener's authenticators exclude passwords")

export class LinkClient implements Departing, ScopeClient {
  readonly channel: Channel
  readonly listenerTraffic?: ListenerTraffic
  clientId: string | undefined
  scope: ClientScope | undefined
  readonly #scopes: ClientScopes
  readonly #connections: ConnectionRegistry
  readonly #admission: ListenerAdmission
  readonly #handler: LinkHandler
  readonly #handOvers: HandOvers | undefined
  /** The input before the login, which another tenant's broker would read again. Undefined if no hand-over is possible. */
  #greeting: Buffer | undefined
  #filters: readonly string[] = []
  #isClosed = false

  constructor({ scopes, connections, handOvers }: LinkDeps, channel: Channel, listener: LinkListener, serve: LinkServer) {
    this.channel = channel
    this.#scopes = scopes
    this.#handOvers = handOvers
    if (scopes.security.claims.hasOtherTenants) this.#greeting = Buffer.alloc(0)
    this.#connections = connections
    this.#admission = listener.admission
    if (listener.traffic !== undefined) this.listenerTraffic = listener.traffic
    this.#handler = serve(this)
  }

  get userName(): string | undefined {
    return this.scope?.principal.userName
  }

  get hasLeft(): boolean {
    return this.#isClosed
  }

  /** On success, `scope` and `userName` are set. */
  async login({ link: clientId, username, password = '', filters }: LinkLogin): Promise<LinkRefusal | undefined> {
    const scopes = this.#scopes
    const { claims } = scopes.security
    const tenant = claims.tenantOf({ userName: username ?? '', password: Buffer.from(password) }, this.#admission)
    if (tenant !== claims.own) return await this.#moveTo(tenant)
    this.#greeting = undefined
    const claimed = { clientId, isIdLabel: true, userName: username, address: hostOf(this.channel.remote) }
    this.clientId = clientId
    this.#filters = filters
    const account = scopes.security.accountOf(this.channel.certificate, this.#admission) ?? (await this.#verify(claimed, password))
    if ('reason' in account) return account
    const access = scopes.security.accessOf({ ...claimed, userName: account.userName }, account, this.#admission)
    // Reconnecting often is what a link on a bad line does, so it never counts as flapping.
    const opened = scopes.open(LINK_PROTOCOL, access, this, true)
    if (opened.kind === 'quota') return transient(opened.reason)
    if (opened.kind !== 'opened') return permanent('an operator has banned the site')
    this.scope = opened.scope
    if (this.#isClosed) opened.scope.close()
    const denial = this.#denial(opened.scope)
    if (denial !== undefined) opened.scope.logRefusal('a link is refused: its user lacks link = true, or the right to read a route')
    return denial
  }

  /** Whether a record of an admitted filter may be sent to the edge. */
  mayRead(topic: string, headers: Buffer): boolean {
    const access = this.scope?.access
    return access?.mayReceive(topic, QOS) === true && access.mayReadCopy(topic, headers, QOS)
  }

  // ---- Departing

  get canDepart(): boolean {
    return this.#greeting !== undefined
  }

  passTo(successor: ChannelHandler): void {
    this.#handler.detach()
    if (this.#greeting !== undefined) successor.onData(this.#greeting)
  }

  // ---- ClientConnection

  reauthorize(): void {
    const { scope } = this
    const denial = scope && (scope.review() === 'good' ? this.#denial(scope) : permanent('its user was removed, changed or banned'))
    if (denial !== undefined) void this.#handler.disconnect(denial)
  }

  evict(reason: 'operator' | 'failover'): void {
    this.#greeting = undefined
    void this.#handler.disconnect(transient(reason === 'operator' ? 'an operator has closed the connection' : 'the node is failing over'))
  }

  shutDown(): Promise<void> {
    this.#greeting = undefined
    return this.#handler.disconnect(transient('the node is stopping'))
  }

  // ---- ChannelHandler

  onData(chunk: Buffer): void {
    const greeting = this.#greeting
    if (greeting !== undefined) this.#greeting = greeting.length > GREETING_BYTES_MAX ? undefined : Buffer.concat([greeting, chunk])
    this.#handler.onData(chunk)
  }

  onDrain(): void {
    this.#handler.onDrain()
  }

  onEnd(): void {
    this.channel.destroy()
  }

  onClose(error: Error | undefined): void {
    this.#isClosed = true
    this.#greeting = undefined
    this.scope?.close()
    this.#connections.remove(this, this.#handler.disconnect(transient(error?.message ?? 'the connection was closed')))
  }

  /** After a hand-over the handler is detached, so the refusal reaches nobody. */
  async #moveTo(tenant: string | undefined): Promise<LinkRefusal> {
    const canMove = tenant !== undefined && this.#scopes.security.claims.hasOtherTenants
    const failure = canMove ? await this.#handOvers?.move(this, tenant) : 'refused'
    return failure === 'refused' ? WRONG_PASSWORD : transient(TENANT_UNAVAILABLE)
  }

  async #verify(
    claimed: { clientId: string; userName: string | undefined; address: string },
    password: string,
  ): Promise<Account | LinkRefusal> {
    const { userName } = claimed
    if (userName === undefined) return permanent('a link needs a user name, or a certificate that names a user')
    if (!this.#scopes.security.takesLinkPasswords(this.#admission)) return NO_PASSWORDS
    const verdict = await this.#scopes.security.login({ ...claimed, userName, password: Buffer.from(password) }, this.#admission, this)
    if (verdict.kind === 'accepted') return verdict.account
    const isWrong = verdict.kind === 'refused' || verdict.kind === 'distrusted'
    return isWrong ? WRONG_PASSWORD : transient('the password cannot be checked now')
  }

  #denial(scope: ClientScope): LinkRefusal | undefined {
    const { access } = scope
    if (access.account?.link !== true) return permanent(`the user '${this.userName}' does not have link = true`)
    const denied = this.#filters.find((filter) => !access.admitSubscription(filter, QOS))
    if (denied === undefined) return undefined
    scope.countDenial('subscribe')
    return permanent(`the ACL rules do not let the user '${this.userName}' read ${denied}`)
  }
}
