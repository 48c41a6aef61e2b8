// SPDX-License-Identifier: Apache-2.0
// A TCP connection carried by a two-way stream to a relay. The relay copies bytes: the handshake and TLS stay between the two end nodes.
//
//   caller = target, bytes*        target: node id, 32 bits, big-endian
//   relay  = bytes*
import { type AddressInfo, createServer, type Server, Socket } from 'node:net'
import { hostOf, isNodeAddress, joinAddress } from '#base/address'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import { malformed } from '#contract/proto/message-codec'

const LOOPBACK = '127.0.0.1'
const TARGET_BYTES = 4

export function encodeTarget(node: NodeId): Buffer {
  const bytes = Buffer.alloc(TARGET_BYTES)
  bytes.writeUInt32BE(node)
  return bytes
}

export function decodeTarget(bytes: Buffer): NodeId {
  if (bytes.length !== TARGET_BYTES) throw malformed(`the target of a relay has ${bytes.length} bytes`)
  return bytes.readUInt32BE()
}

export interface EntranceOptions {
  readonly target: NodeId
  /** Opens a stream to the relay. */
  readonly open: (listener: DuplexListener) => RpcDuplex
  readonly onListening: () => void
  readonly onError: (error: Error) => void
}

/** A loopback port that stands in for the target's address, because grpc-js opens its sockets itself. */
export class TunnelEntrance {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()

  constructor({ target, open, onListening, onError }: EntranceOptions) {
    this.#server = createServer((socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
      const stream: RpcDuplex = open(copyToSocket(socket, () => stream.pause()))
      stream.write(encodeTarget(target))
      copyToStream(socket, stream)
    })
    this.#server.on('error', onError).listen({ host: LOOPBACK, port: 0, exclusive: true }, onListening)
  }

  /** Undefined until the port is open. */
  get address(): string | undefined {
    return this.#server.listening ? joinAddress(LOOPBACK, (this.#server.address() as AddressInfo).port) : undefined
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}

/** The relay's end. The caller names a node, never an address, so a tunnel leads only to the relay's own peers. */
export function serveTunnel(stream: RpcDuplex, addressOf: (node: NodeId) => string | undefined): DuplexListener {
  const socket = new Socket()
  const output = copyToSocket(socket, () => stream.pause())
  let target: NodeId | undefined
  const onMessage = (frame: Buffer): void => {
    if (target !== undefined) {
      output.onMessage(frame)
      return
    }
    target = decodeTarget(frame)
    const address = addressOf(target)
    if (address === undefined || !isNodeAddress(address))
      throw new PlatformError(ERROR_CODES.unreachable, `the relay has no address for node ${target}`)
    socket.connect(Number(address.slice(address.lastIndexOf(':') + 1)), hostOf(address))
    copyToStream(socket, stream)
  }
  return { ...output, onMessage }
}

const copyToSocket = (socket: Socket, pauseStream: () => void): DuplexListener => ({
  onMessage: (bytes) => {
    if (!socket.write(bytes)) pauseStream()
  },
  onDrain: () => socket.resume(),
  onEnd: (error) => {
    if (error === undefined && !socket.pending) socket.resume().destroySoon()
    else socket.destroy()
  },
})

function copyToStream(socket: Socket, stream: RpcDuplex): void {
  socket.setNoDelay(true)
  socket.on('data', (bytes: Buffer) => stream.write(bytes) || socket.pause())
  socket.on('drain', () => stream.resume())
  // 'close' follows every error.
  socket.on('error', () => undefined).on('close', () => stream.end())
}
