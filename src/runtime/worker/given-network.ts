// SPDX-License-Identifier: Apache-2.0
// The listeners of a worker: they are bound to no port, and serve the sockets that the node has accepted.
import type { Socket } from 'node:net'
import type { Logger } from '#base/port/logger'
import type { Channel, ChannelHandler, Listener, ListenOptions, Network, TlsMaterial } from '#base/port/network'
import { NodeListener } from '../socket/node-listener.ts'
import { SocketCount } from '../socket/socket-count.ts'
import type { FromWorker } from './messages.ts'

const CLIENT = Symbol('client')
const NETWORK = Symbol('network')

/** A socket of a client: it leads back to what the node knows it by. */
interface ClientSocket extends Socket {
  [CLIENT]?: number
  [NETWORK]?: GivenNetwork
}

export class GivenNetwork implements Network {
  readonly acceptsElsewhere = true
  /** The node sees to it that there are not too many. */
  readonly channelsMax = Number.POSITIVE_INFINITY
  readonly #logger: Logger
  readonly #sockets: SocketCount
  readonly #listeners: GivenListener[] = []
  readonly #tell: (message: FromWorker) => void
  #taken: number[] = []
  #left: number[] = []
  #isTelling = false

  /** `tell`: to the node. */
  constructor(logger: Logger, socketsMax: number, tell: (message: FromWorker) => void) {
    this.#logger = logger.scope('network')
    this.#sockets = new SocketCount(socketsMax)
    this.#tell = tell
  }

  listener(options: ListenOptions): Listener {
    const listener = new GivenListener(new NodeListener(options, this.#sockets, this.#logger))
    this.#listeners.push(listener)
    return listener
  }

  /** A client that the node has accepted, by the listener with this number. */
  take(socket: ClientSocket, id: number, listener: number): void {
    socket[CLIENT] = id
    socket[NETWORK] = this
    socket.on('close', onClose)
    const taker = this.#listeners[listener]
    this.#taken.push(id)
    this.#tellSoon()
    if (taker === undefined) socket.destroy()
    else taker.take(socket)
  }

  static left(network: GivenNetwork, id: number): void {
    network.#left.push(id)
    network.#tellSoon()
  }

  /** Once in a turn of the loop, and before the next one reads from new sockets. */
  #tellSoon(): void {
    if (this.#isTelling) return
    this.#isTelling = true
    setImmediate(() => {
      this.#isTelling = false
      this.#tell({ kind: 'clients', taken: this.#taken, left: this.#left })
      this.#taken = []
      this.#left = []
    })
  }
}

class GivenListener implements Listener {
  readonly #inner: NodeListener

  constructor(inner: NodeListener) {
    this.#inner = inner
  }

  get address(): string {
    return this.#inner.address
  }

  take(socket: Socket): void {
    this.#inner.take(socket)
  }

  async start(accept: (channel: Channel) => ChannelHandler): Promise<void> {
    this.#inner.serve(accept)
  }

  stop(): Promise<void> {
    return this.#inner.stop()
  }

  setTls(tls: TlsMaterial): void {
    this.#inner.setTls(tls)
  }
}

function onClose(this: ClientSocket): void {
  const { [CLIENT]: id, [NETWORK]: network } = this
  if (id !== undefined && network !== undefined) GivenNetwork.left(network, id)
}
