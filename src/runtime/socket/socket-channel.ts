// SPDX-License-Identifier: Apache-2.0
// A `Channel` on a TCP or TLS socket. To keep 100,000 idle connections cheap, all sockets share their event listeners, which find the
// channel through a symbol property instead of a closure.
import type { Socket } from 'node:net'
import { must } from '#base/assert'
import type { Channel, ChannelHandler, ClientCertificate, Transport } from '#base/port/network'
import { PauseProbe } from './pause-probe.ts'
import { destroySocket, remoteOf } from './socket.ts'
import { pauseSocket, readShared, sharedReader } from './socket-input.ts'
import { SocketOutput } from './socket-output.ts'

const CHANNEL = Symbol('channel')

interface ChannelSocket extends Socket {
  [CHANNEL]: SocketChannel
}

export class SocketChannel implements Channel {
  readonly transport: Transport
  readonly remote: string
  readonly certificate: ClientCertificate | undefined
  readonly #socket: Socket
  readonly #output: SocketOutput
  /** Undefined only while `accept` runs. */
  #handler: ChannelHandler | undefined
  #error: Error | undefined
  /** Set by `end` and `destroy`. Further input is discarded. */
  #ending = false
  /** Output was queued, and `onDrain` has not been called yet. */
  #needsDrain = false
  #grace: NodeJS.Timeout | undefined
  #probe: PauseProbe | undefined

  private constructor(socket: Socket, transport: Transport, certificate: ClientCertificate | undefined) {
    this.#socket = socket
    this.#output = new SocketOutput(socket)
    this.transport = transport
    this.remote = remoteOf(socket)
    this.certificate = certificate
  }

  /** No application data may have been read from `socket` yet. */
  static open(
    socket: Socket,
    transport: Transport,
    certificate: ClientCertificate | undefined,
    accept: (channel: Channel) => ChannelHandler,
  ): void {
    const channel = new SocketChannel(socket, transport, certificate)
    ;(socket as ChannelSocket)[CHANNEL] = channel
    socket.on('error', onError)
    socket.on('close', onClose)
    channel.#handler = accept(channel)
    socket.on('drain', onDrain)
    socket.on('data', onData)
    socket.on('end', onEnd)
    if (transport === 'tcp' && channel.#handler.borrowsChunks === true) readShared(socket, onSharedData)
  }

  localHost(): string | undefined {
    return this.#socket.localAddress
  }

  /** Writes after close or `end` are dropped. */
  write(bytes: Buffer): void {
    this.lend(bytes)
  }

  lend(bytes: Buffer, length = bytes.length): boolean {
    if (!this.#socket.writable) return true
    this.#output.write(bytes, length)
    if (this.#output.queuedBytes === 0) return true
    this.#needsDrain = true
    return false
  }

  writeAll(pieces: readonly Buffer[]): void {
    if (!this.#socket.writable) return
    this.#output.writeAll(pieces)
    if (this.#output.queuedBytes > 0) this.#needsDrain = true
  }

  writeJoined(head: Buffer, body: Buffer): void {
    if (!this.#socket.writable) return
    this.#output.writeTogether([head, body])
    if (this.#output.queuedBytes > 0) this.#needsDrain = true
  }

  queuedBytes(): number {
    return this.#output.queuedBytes
  }

  setHandler(handler: ChannelHandler): void {
    this.#handler = handler
  }

  pause(): void {
    if (this.#ending) return
    pauseSocket(this.#socket)
    if (!this.#socket.destroyed) this.#probe ??= new PauseProbe(this.#socket, (error) => this.#onBroken(error))
  }

  probe(): void {
    this.#probe?.probe()
  }

  #onBroken(error: Error): void {
    if (this.#error !== undefined) return
    this.#error = error
    if (this.#handler?.onBroken === undefined) this.destroy()
    else this.#handler.onBroken()
  }

  resume(): void {
    this.#probe?.stop()
    this.#probe = undefined
    this.#socket.resume()
  }

  end(graceMs: number): void {
    if (this.#ending || this.#socket.closed) return
    this.#ending = true
    // The peer has half-closed and nothing is queued, so a graceful shutdown is unnecessary.
    if (this.transport === 'tcp' && this.#socket.readableEnded && this.#output.queuedBytes === 0) {
      this.#socket.destroy()
      return
    }
    this.#grace = setTimeout(destroySocket, graceMs, this.#socket)
    this.#output.end()
    // Keep reading and discarding. Unread input would turn the close into a reset that loses our last output, and would hide the
    // peer's close.
    this.#socket.resume()
  }

  destroy(): void {
    this.#ending = true
    this.#socket.destroy()
  }

  static received(channel: SocketChannel, chunk: Buffer): void {
    if (!channel.#ending) handlerOf(channel.#handler).onData(chunk)
  }

  static drained(channel: SocketChannel): void {
    if (!channel.#needsDrain || channel.#ending) return
    channel.#output.pump()
    if (channel.#output.queuedBytes > 0) return
    channel.#needsDrain = false
    handlerOf(channel.#handler).onDrain()
  }

  static ended(channel: SocketChannel): void {
    if (!channel.#ending) handlerOf(channel.#handler).onEnd()
  }

  /** 'close' follows at once. */
  static failed(channel: SocketChannel, error: Error): void {
    channel.#error = error
  }

  static closed(channel: SocketChannel): void {
    clearTimeout(channel.#grace)
    channel.#probe?.stop()
    channel.#output.discard()
    handlerOf(channel.#handler).onClose(channel.#error)
  }
}

const handlerOf = (handler: ChannelHandler | undefined): ChannelHandler => must(handler, 'events come after accept has returned')

function onData(this: Socket, chunk: Buffer): void {
  SocketChannel.received((this as ChannelSocket)[CHANNEL], chunk)
}

const onSharedData = sharedReader(onData)

function onEnd(this: Socket): void {
  SocketChannel.ended((this as ChannelSocket)[CHANNEL])
}

function onDrain(this: Socket): void {
  SocketChannel.drained((this as ChannelSocket)[CHANNEL])
}

function onError(this: Socket, error: Error): void {
  SocketChannel.failed((this as ChannelSocket)[CHANNEL], error)
}

function onClose(this: Socket): void {
  SocketChannel.closed((this as ChannelSocket)[CHANNEL])
}
