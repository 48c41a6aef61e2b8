// SPDX-License-Identifier: Apache-2.0
// The listeners of a node whose workers serve the clients: accepts connections, and hands each to a worker before anything is read from it.
import { createServer, type Server, type Socket } from 'node:net'
import { joinAddress } from '#base/address'
import type { Logger } from '#base/port/logger'
import type { Channel, ChannelHandler, Listener, ListenOptions, Network, TlsMaterial, Transport } from '#base/port/network'
import { AcceptFailures, bindServer } from '../socket/bound-server.ts'
import { HANDSHAKES_MAX, remoteOf } from '../socket/socket.ts'
import { prepareIdentities } from '../tls/tls-material.ts'
import { Dealer } from './dealer.ts'

export class DealtNetwork implements Network {
  readonly servesElsewhere = true
  readonly servedHere: Network
  readonly channelsMax: number
  readonly dealer = new Dealer<DealtConnection>()
  readonly #logger: Logger
  readonly #listeners: DealtListener[] = []

  /** `channelsMax`: of all workers together. */
  constructor(logger: Logger, channelsMax: number, servedHere: Network) {
    this.servedHere = servedHere
    this.#logger = logger.scope('network')
    this.channelsMax = channelsMax
  }

  listener(options: ListenOptions): Listener {
    const listener = new DealtListener(options, this.#listeners.length, this.dealer, this.#logger)
    this.#listeners.push(listener)
    return listener
  }

  /** Takes no more connections, and closes those that no worker has. */
  async close(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.stop()))
    for (const connection of this.dealer.close()) connection.destroy()
  }
}

class DealtListener implements Listener {
  readonly #options: ListenOptions
  readonly #index: number
  readonly #dealer: Dealer<DealtConnection>
  readonly #logger: Logger
  readonly #server: Server = createServer({ pauseOnConnect: true })
  #address: string

  /** Throws configInvalid when the certificates cannot be used, as the listener of a worker does. */
  constructor(options: ListenOptions, index: number, dealer: Dealer<DealtConnection>, logger: Logger) {
    if ('tls' in options) prepareIdentities(options.tls)
    this.#options = options
    this.#index = index
    this.#dealer = dealer
    this.#logger = logger
    this.#address = joinAddress(options.host, options.port)
  }

  get address(): string {
    return this.#address
  }

  async start(accept: (channel: Channel) => ChannelHandler): Promise<void> {
    const { transport, proxy } = this.#options
    // Proxied connections wait for a worker before the owner's limits apply.
    if (proxy !== undefined) this.#server.maxConnections = HANDSHAKES_MAX
    this.#server.on('connection', (socket: Socket) => {
      const connection = new DealtConnection(socket, transport, this.#index, this.#dealer, accept)
      if (proxy === undefined) connection.open()
      else this.#dealer.deal(connection)
    })
    this.#address = await bindServer(this.#server, this.#options, new AcceptFailures(this.#logger))
  }

  async stop(): Promise<void> {
    if (this.#server.listening) this.#server.close()
  }

  /** Only checks them: each worker reads the files itself. */
  setTls(tls: TlsMaterial): void {
    prepareIdentities(tls)
  }
}

/**
 * A connection that a worker serves, or will serve. Its owner here can hold it back and close it until then, and is told when it is over.
 * Behind a proxy the order is reversed: a worker gets the socket first and reads the client's address, and only then is the owner asked (D-092).
 */
export class DealtConnection implements Channel {
  readonly certificate = undefined
  readonly transport: Transport
  remote: string
  readonly listener: number
  #socket: Socket | undefined
  readonly #dealer: Dealer<DealtConnection>
  #handler: ChannelHandler | undefined
  readonly #accept: (channel: Channel) => ChannelHandler
  /** Set while a worker waits for the owner's decision. */
  #answer: ((isAdmitted: boolean) => void) | undefined
  #isHeld = false

  constructor(
    socket: Socket,
    transport: Transport,
    listener: number,
    dealer: Dealer<DealtConnection>,
    accept: (channel: Channel) => ChannelHandler,
  ) {
    this.#accept = accept
    this.#socket = socket
    this.transport = transport
    this.remote = remoteOf(socket)
    this.listener = listener
    this.#dealer = dealer
    // 'close' follows, and the worker that gets it notices.
    socket.on('error', ignore)
  }

  open(): void {
    this.#handler = this.#accept(this)
    if (!this.#isHeld) this.#admit()
  }

  identified(remote: string, answer: (isAdmitted: boolean) => void): void {
    this.passed()
    this.remote = remote
    this.#answer = answer
    this.open()
  }

  /** Undefined once a worker has it, or when the connection was closed before. */
  get socket(): Socket | undefined {
    return this.#socket
  }

  get isHere(): boolean {
    return this.#socket !== undefined
  }

  /** A worker has the socket. This closes it for this process alone. */
  passed(): void {
    this.#socket?.destroy()
    this.#socket = undefined
  }

  onClose(): void {
    this.#handler?.onClose(undefined)
  }

  write(): void {}

  queuedBytes(): number {
    return 0
  }

  pause(): void {
    this.#isHeld = true
  }

  resume(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    this.#admit()
  }

  end(): void {
    this.destroy()
  }

  destroy(): void {
    this.passed()
    this.#decide(false)
  }

  #admit(): void {
    if (this.#socket !== undefined) this.#dealer.deal(this)
    else this.#decide(true)
  }

  #decide(isAdmitted: boolean): void {
    this.#answer?.(isAdmitted)
    this.#answer = undefined
  }
}

const ignore = (): void => undefined
