// SPDX-License-Identifier: Apache-2.0
// The broker's part in an edge's connection to this hub: authentication, permissions and limits. The link protocol plugs in as a
// `LinkServer`.
import { hostOf } from '#base/address'
import type { ListenerAdmission } from '#base/config/listener'
import type { Channel, ChannelHandler } from '#base/port/network'
import type { ClientScope, ScopeClient } from '../client/client-scope.ts'
import type { ClientScopes } from '../client/client-scopes.ts'
import type { ClientConnection, ConnectionRegistry } from '../connection/connection-registry.ts'
import type { ListenerTraffic } from '../listener/listener-traffic.ts'
import type { Account } from '../security/user-table.ts'

/** The value of `protocol` in metrics and in the admin API. */
export const LINK_PROTOCOL = 'link'

/** Subscriptions are authorized at the highest QoS, because a link keeps that of each message. */
const QOS = 2

export interface LinkRefusal {
  readonly reason: string
  readonly isRetriable: boolean
}

export interface LinkHandler extends Pick<ChannelHandler, 'onData' | 'onDrain'> {
  /** Closes the connection, if it is still open. Resolves when the site's state is saved. */
  disconnect(refusal: LinkRefusal): Promise<void>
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
  readonly traffic?: ListenerTraffic
}

const permanent = (reason: string): LinkRefusal => ({ reason, isRetriable: false })
const transient = (reason: string): LinkRefusal => ({ reason, isRetriable: true })

export class LinkClient implements ClientConnection, ChannelHandler, ScopeClient {
  readonly channel: Channel
  readonly listenerTraffic?: ListenerTraffic
  clientId: string | undefined
  scope: ClientScope | undefined
  readonly #scopes: ClientScopes
  readonly #connections: ConnectionRegistry
  readonly #admission: ListenerAdmission
  readonly #handler: LinkHandler
  #filters: readonly string[] = []
  #isClosed = false

  constructor(scopes: ClientScopes, connections: ConnectionRegistry, channel: Channel, listener: LinkListener, serve: LinkServer) {
    this.channel = channel
    this.#scopes = scopes
    this.#connections = connections
    this.#admission = listener.admission
    if (listener.traffic !== undefined) this.listenerTraffic = listener.traffic
    this.#handler = serve(this)
  }

  get userName(): string | undefined {
    return this.scope?.principal.userName
  }

  /** On success, `scope` and `userName` are set. */
  async login({ link: clientId, username, password = '', filters }: LinkLogin): Promise<LinkRefusal | undefined> {
    const scopes = this.#scopes
    const claimed = { clientId, isIdLabel: true, userName: username, address: hostOf(this.channel.remote) }
    this.clientId = clientId
    this.#filters = filters
    const account = scopes.security.accountOf(this.channel.certificate, this.#admission) ?? (await this.#verify(claimed, password))
    if ('reason' in account) return account
    const access = scopes.security.accessOf({ ...claimed, userName: account.userName }, account, this.#admission)
    // Reconnecting often is what a link on a bad line does, so it never counts as flapping.
    const opened = scopes.open(LINK_PROTOCOL, access, this, true)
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

  // ---- ClientConnection

  reauthorize(): void {
    const { scope } = this
    const denial = scope && (scope.review() === 'good' ? this.#denial(scope) : permanent('its user was removed, changed or banned'))
    if (denial !== undefined) void this.#handler.disconnect(denial)
  }

  evict(reason: 'operator' | 'failover'): void {
    void this.#handler.disconnect(transient(reason === 'operator' ? 'an operator has closed the connection' : 'the node is failing over'))
  }

  shutDown(): Promise<void> {
    return this.#handler.disconnect(transient('the node is stopping'))
  }

  // ---- ChannelHandler

  onData(chunk: Buffer): void {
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
    this.scope?.close()
    this.#connections.remove(this, this.#handler.disconnect(transient(error?.message ?? 'the connection was closed')))
  }

  async #verify(
    claimed: { clientId: string; userName: string | undefined; address: string },
    password: string,
  ): Promise<Account | LinkRefusal> {
    const { userName } = claimed
    if (userName === undefined) return permanent('a link needs a user name, or a certificate that names a user')
    const verdict = await this.#scopes.security.login({ ...claimed, userName, password: Buffer.from(password) }, this.#admission)
    if (verdict.kind === 'accepted') return verdict.account
    const isWrong = verdict.kind === 'refused' || verdict.kind === 'distrusted'
    return isWrong ? permanent('wrong user name or password') : transient('the password cannot be checked now')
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
