// SPDX-License-Identifier: Apache-2.0
// The node's side of MQTT over QUIC. A child process owns the UDP port and relays each connection over a Unix socket, which becomes an
// ordinary channel here. The listener replaces the process whenever it ends (D-1561).
import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { joinAddress } from '#base/address'
import { Backoff } from '#base/async/backoff'
import { messageOf } from '#base/error'
import type { Logger } from '#base/port/logger'
import type { Channel, ChannelHandler, Listener, QuicOptions, TlsMaterial } from '#base/port/network'
import { destroyQuietly, setClient } from '../socket/socket.ts'
import { SocketChannel } from '../socket/socket-channel.ts'
import type { SocketCount } from '../socket/socket-count.ts'
import { prepareIdentities } from '../tls/tls-material.ts'
import type { Preamble } from './messages.ts'
import type { QuicProcess } from './quic-process.ts'
import { checkQuiche } from './quiche.ts'

const RESTART = { initialMs: 100, maxMs: 5_000 } as const
/** A process that has run this long resets the backoff. */
const STABLE_MS = 10_000

type Accept = (channel: Channel) => ChannelHandler

export class QuicListener implements Listener {
  readonly address: string
  readonly #sockets: SocketCount
  readonly #logger: Logger
  readonly #secret = randomBytes(32)
  readonly #backoff = new Backoff(RESTART)
  #options: QuicOptions
  #process: QuicProcess | undefined
  #restart: NodeJS.Timeout | undefined
  #isStopped = false

  /** Throws configInvalid if the library is missing or the certificates cannot be used. */
  constructor(options: QuicOptions, sockets: SocketCount, logger: Logger) {
    checkQuiche()
    prepareIdentities(options.tls)
    this.address = joinAddress(options.host, options.port)
    this.#options = options
    this.#sockets = sockets
    this.#logger = logger
  }

  async start(accept: Accept): Promise<void> {
    const { QuicProcess } = await import('./quic-process.ts')
    const child: QuicProcess = new QuicProcess(this.#options, this.#secret, this.#logger, (socket) => this.#take(child, socket, accept))
    this.#process = child
    await child.ready
    this.#logger.log('info', 'the QUIC process has started (experimental)', { process: child.pid })
    const stable = setTimeout(() => this.#backoff.reset(), STABLE_MS)
    void child.ended.then((reason) => {
      clearTimeout(stable)
      this.#relaunch(accept, reason)
    })
  }

  /** The process keeps serving the open channels, and ends with the node. */
  async stop(): Promise<void> {
    this.#isStopped = true
    clearTimeout(this.#restart)
  }

  setTls(tls: TlsMaterial): void {
    prepareIdentities(tls)
    this.#options = { ...this.#options, tls }
    this.#process?.send({ kind: 'tls', tls })
  }

  #relaunch(accept: Accept, reason: string): void {
    if (this.#isStopped) return
    const delayMs = this.#backoff.next()
    this.#logger.log('error', 'the QUIC process has ended: restarting it', { reason, delayMs })
    this.#restart = setTimeout(() => void this.start(accept).catch((error) => this.#relaunch(accept, messageOf(error))), delayMs)
  }

  #take(child: QuicProcess, socket: Socket, accept: Accept): void {
    if (!this.#sockets.admit(socket)) return
    socket.on('error', destroyQuietly)
    readPreamble(socket, ({ id, client, certificate }) => {
      socket.on('close', () => child.send({ kind: 'closed', id }))
      setClient(socket, client)
      if (this.#isStopped) socket.destroy()
      else SocketChannel.open(socket, 'quic', certificate, accept)
    })
  }
}

/** Leaves the bytes after the preamble in the socket. */
function readPreamble(socket: Socket, done: (preamble: Preamble) => void): void {
  let received = Buffer.alloc(0)
  const onData = (chunk: Buffer): void => {
    received = Buffer.concat([received, chunk])
    const end = received.indexOf('\n')
    if (end === -1) return
    socket.off('data', onData).off('end', destroyQuietly)
    done(JSON.parse(received.toString('utf8', 0, end)) as Preamble)
    if (end + 1 < received.length) socket.unshift(received.subarray(end + 1))
  }
  socket.on('data', onData).on('end', destroyQuietly)
}
