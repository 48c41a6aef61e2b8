// SPDX-License-Identifier: Apache-2.0
// The `Network` port for a process that serves its own connections.
import type { Logger } from '#base/port/logger'
import type { Listener, ListenOptions, Network } from '#base/port/network'
import { QuicListener } from '../quic/quic-listener.ts'
import { NodeListener } from './node-listener.ts'
import { SocketCount } from './socket-count.ts'

/** Reserve for sockets that are still in a handshake or about to be refused. */
const PENDING_MAX = 64

export class NodeNetwork implements Network {
  readonly channelsMax: number
  readonly #logger: Logger
  readonly #sockets: SocketCount

  /** `socketsMax` covers all listeners, including sockets in a handshake. */
  constructor(logger: Logger, socketsMax = Number.POSITIVE_INFINITY) {
    this.#logger = logger.scope('network')
    this.#sockets = new SocketCount(socketsMax)
    this.channelsMax = socketsMax - Math.min(PENDING_MAX, Math.ceil(socketsMax / 8))
  }

  listener(options: ListenOptions): Listener {
    if (options.transport === 'quic') return new QuicListener(options, this.#sockets, this.#logger)
    return new NodeListener(options, this.#sockets, this.#logger)
  }
}
