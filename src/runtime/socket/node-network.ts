// SPDX-License-Identifier: Apache-2.0
// Listeners on the addresses of this machine.
import type { Logger } from '#base/port/logger'
import type { Listener, ListenOptions, Network } from '#base/port/network'
import { NodeListener } from './node-listener.ts'
import { SocketCount } from './socket-count.ts'

/** Sockets that are no channel. */
const PASSING_MAX = 64

export class NodeNetwork implements Network {
  readonly channelsMax: number
  readonly #logger: Logger
  readonly #sockets: SocketCount

  /** `socketsMax`: sockets of all listeners, those in a handshake included. */
  constructor(logger: Logger, socketsMax = Number.POSITIVE_INFINITY) {
    this.#logger = logger.scope('network')
    this.#sockets = new SocketCount(socketsMax)
    // The others are in a handshake, or about to be turned away.
    this.channelsMax = socketsMax - Math.min(PASSING_MAX, Math.ceil(socketsMax / 8))
  }

  listener(options: ListenOptions): Listener {
    return new NodeListener(options, this.#sockets, this.#logger)
  }
}
