// SPDX-License-Identifier: Apache-2.0
// A worker's `Network`. Its listeners bind no ports and serve the sockets that the primary accepted.

import type { Socket } from 'node:net'
import { joinAddress } from '#base/address'
import { must } from '#base/assert'
import type { Logger } from '#base/port/logger'
import type { Channel, ChannelHandler, Listener, Network, SocketListenOptions, TlsMaterial } from '#base/port/network'
import { NodeListener } from '../socket/node-listener.ts'
import { type AdmissionGate, destroyQuietly, plainSocketOf, remoteOf } from '../socket/socket.ts'
import { SocketCount } from '../socket/socket-count.ts'
import type { FromWorker } from './messages.ts'

const CLIENT = Symbol('client')
const NETWORK = Symbol('network')

/** A socket tagged with the primary's connection id. */
interface ClientSocket extends Socket {
  [CLIENT]?: number
  [NETWORK]?: WorkerNetwork
}

export class WorkerNetwork implements Network {
  readonly acceptsElsewhere = true
  readonly servedHere: Network
  /** The primary enforces the limit. */
  readonly channelsMax = Number.POSITIVE_INFINITY
  readonly #logger: Logger
  readonly #sockets: SocketCount
  /** By configured address. */
  readonly #listeners = new Map<string, WorkerListener>()
  readonly #send: (message: FromWorker) => void
  /** Proxied clients that wait for the node's decision, by id. */
  readonly #pending = new Map<number, (isAdmitted: boolean) => void>()
  #taken: number[] = []
  #left: number[] = []
  #isReportScheduled = false

  /** `send` delivers a message to the primary. */
  constructor(logger: Logger, socketsMax: number, servedHere: Network, send: (message: FromWorker) => void) {
    this.servedHere = servedHere
    this.#logger = logger.scope('network')
    this.#sockets = new SocketCount(socketsMax)
    this.#send = send
  }

  listener(options: SocketListenOptions): Listener {
    const gate: AdmissionGate = (socket, proceed) =>
      this.#requestAdmission(socket, () => (listener.isStopped ? socket.destroy() : proceed()))
    const listener = new WorkerListener(new NodeListener(options, this.#sockets, this.#logger, options.proxy && gate))
    this.#listeners.set(joinAddress(options.host, options.port), listener)
    return listener
  }

  /** Serves a socket that the primary accepted at the address `listener`. */
  take(socket: ClientSocket, id: number, listener: string): void {
    socket[CLIENT] = id
    socket[NETWORK] = this
    socket.on('close', onClose)
    const target = this.#listeners.get(listener)
    this.#taken.push(id)
    this.#scheduleReport()
    if (target === undefined) socket.destroy()
    else target.take(socket)
  }

  /** The node's decision about a proxied client. */
  decide(id: number, isAdmitted: boolean): void {
    this.#pending.get(id)?.(isAdmitted)
    this.#pending.delete(id)
  }

  /** Connection limits span all workers, so the primary applies them to the address that this worker resolved. */
  #requestAdmission(socket: Socket, proceed: () => void): void {
    const id = must((plainSocketOf(socket) as ClientSocket)[CLIENT], 'every socket of a worker comes from its node')
    socket.on('error', destroyQuietly)
    this.#pending.set(id, (isAdmitted) => {
      if (isAdmitted && socket.readable) {
        socket.off('error', destroyQuietly)
        proceed()
      } else socket.destroy()
    })
    this.#send({ kind: 'identified', id, remote: remoteOf(socket) })
  }

  static left(network: WorkerNetwork, id: number): void {
    network.#pending.delete(id)
    network.#left.push(id)
    network.#scheduleReport()
  }

  /** Batches reports per event-loop turn, before new sockets are read. */
  #scheduleReport(): void {
    if (this.#isReportScheduled) return
    this.#isReportScheduled = true
    setImmediate(() => {
      this.#isReportScheduled = false
      this.#send({ kind: 'clients', taken: this.#taken, left: this.#left })
      this.#taken = []
      this.#left = []
    })
  }
}

class WorkerListener implements Listener {
  isStopped = false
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
    this.isStopped = true
    return this.#inner.stop()
  }

  setTls(tls: TlsMaterial): void {
    this.#inner.setTls(tls)
  }
}

function onClose(this: ClientSocket): void {
  const { [CLIENT]: id, [NETWORK]: network } = this
  if (id !== undefined && network !== undefined) WorkerNetwork.left(network, id)
}
