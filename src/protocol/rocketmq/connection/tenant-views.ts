// SPDX-License-Identifier: Apache-2.0
// Clients of different tenants may share an HTTP/2 connection, so it stays with `default`. Each tenant gets a connection of its own on a
// view of the channel, which carries no bytes: the tenant's calls are passed to it one by one.
import type { GrpcSession } from '#base/port/grpc'
import type { Channel, ChannelHandler, ClientCertificate, Transport } from '#base/port/network'
import { type HandOverFailure, TENANT_UNAVAILABLE } from '#broker'
import { StatusError } from '../status.ts'
import { wrongPassword } from './login.ts'

const TENANTS_MAX = 256

export interface ViewHost {
  readonly channel: Channel
  readonly share: (tenant: string, view: Channel) => Promise<ChannelHandler | HandOverFailure> | undefined
  /** Called when the last tenant has closed its view. */
  readonly onUnused: () => void
}

/** The tenants that use one connection. */
export class TenantViews {
  readonly #host: ViewHost
  readonly #views = new Map<string, { readonly view: ChannelView; readonly opened: Promise<ChannelHandler> }>()

  constructor(host: ViewHost) {
    this.#host = host
  }

  /** The tenant's connection. Rejects with a StatusError. */
  async connectionOf(tenant: string): Promise<ChannelHandler> {
    let entry = this.#views.get(tenant)
    if (entry === undefined) {
      if (this.#views.size >= TENANTS_MAX) throw new StatusError('TOO_MANY_REQUESTS', `a connection serves at most ${TENANTS_MAX} tenants`)
      const view = new ChannelView(this.#host.channel, () => this.#forget(tenant))
      entry = { view, opened: this.#open(tenant, view) }
      this.#views.set(tenant, entry)
    }
    return await entry.opened
  }

  /** The shared channel has closed. */
  close(): void {
    for (const { view } of [...this.#views.values()]) view.destroy()
  }

  async #open(tenant: string, view: ChannelView): Promise<ChannelHandler> {
    const opened = await this.#host.share(tenant, view)
    if (typeof opened === 'object') {
      view.setHandler(opened)
      return opened
    }
    this.#views.delete(tenant)
    throw opened === 'unavailable' ? new StatusError('TOO_MANY_REQUESTS', TENANT_UNAVAILABLE) : wrongPassword()
  }

  #forget(tenant: string): void {
    this.#views.delete(tenant)
    if (this.#views.size === 0) this.#host.onUnused()
  }
}

/** What a tenant sees of a shared channel, and of the HTTP/2 session on it. Closing it leaves both open. */
export class ChannelView implements Channel, GrpcSession {
  readonly transport: Transport
  readonly remote: string
  readonly certificate: ClientCertificate | undefined
  readonly #withdraw: () => void
  #handler: ChannelHandler | undefined
  #state: 'open' | 'draining' | 'closed' = 'open'

  /** After `withdraw`, the view gets no new calls. */
  constructor({ transport, remote, certificate }: Channel, withdraw: () => void) {
    this.transport = transport
    this.remote = remote
    this.certificate = certificate
    this.#withdraw = withdraw
  }

  get isOpen(): boolean {
    return this.#state === 'open'
  }

  setHandler(handler: ChannelHandler): void {
    this.#handler = handler
    if (this.#state === 'closed') handler.onClose(undefined)
  }

  drain(): void {
    if (this.#state !== 'open') return
    this.#state = 'draining'
    this.#withdraw()
  }

  destroy(): void {
    if (this.#state === 'closed') return
    this.drain()
    this.#state = 'closed'
    this.#handler?.onClose(undefined)
  }

  end(): void {
    this.destroy()
  }

  queuedBytes(): number {
    return 0
  }

  write(): void {}
  pause(): void {}
  resume(): void {}
  onData(): void {}
  onDrain(): void {}
  onEnd(): void {}
  onClose(): void {}

  limitCalls(): void {}
}
