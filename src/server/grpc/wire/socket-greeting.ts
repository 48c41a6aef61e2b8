// SPDX-License-Identifier: Apache-2.0
// Opens and accepts dedicated stream sockets. They share the gRPC port and authenticate with the ticket from a preceding handshake.
import type { Http2SecureServer, Http2Server } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { certificateName } from '../grpc-options.ts'
import type { ClusterTls } from '../trust/certificates.ts'
import { encodeGreeting, MARK, TAKEN, TICKET_BYTES } from './socket-codec.ts'

/** Timeout for the preface and its acknowledgement. */
const GREETING_MS = 5_000

export interface Greeting {
  readonly ticket: Buffer
  /** 'Service/method' */
  readonly call: string
}

export interface SocketTarget {
  readonly node: NodeId
  /** 'ip:port' */
  readonly address: string
  readonly tls: ClusterTls | undefined
}

/** Resolves with the socket once the peer accepts it, or with undefined on any failure. */
export async function greet(clock: Clock, { node, address, tls }: SocketTarget, { ticket, call }: Greeting): Promise<Socket | undefined> {
  const [, host, port] = /^\[?(.+?)\]?:(\d+)$/.exec(address) ?? []
  if (host === undefined) return undefined
  const place = { host, port: Number(port) }
  const socket =
    tls === undefined
      ? connect(place)
      : connectTls({ ...place, servername: certificateName(node), ca: tls.ca.bytes, key: tls.key.bytes, cert: tls.cert.bytes })
  const late = watch(clock, socket)
  socket.write(encodeGreeting(ticket, call))
  const answer = await readBytes(socket, 1)
  late.cancel()
  if (answer?.[0] === TAKEN) return socket
  socket.destroy()
  return undefined
}

/** Returns the handler for a socket with this preface, or undefined to refuse it. */
export type Admission = (greeting: Greeting) => ((socket: Socket) => void) | undefined

/** Separates stream sockets from the HTTP/2 connections on the same port. */
export class SocketDoor {
  readonly #clock: Clock
  readonly #admit: Admission
  /** Sockets that were not passed to the HTTP/2 server. */
  readonly #sockets = new Set<Socket>()

  constructor(clock: Clock, admit: Admission) {
    this.#clock = clock
    this.#admit = admit
  }

  /** Without TLS, stream sockets are recognized by their first byte. */
  standBefore(server: Http2Server): void {
    const listeners = server.listeners('connection')
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket) => {
      void this.#enter(socket, () => {
        for (const listener of listeners) listener.call(server, socket)
      })
    })
  }

  /** With TLS, stream sockets are recognized by the absence of ALPN. */
  standBehind(server: Http2SecureServer): void {
    server.on('unknownProtocol', (socket) => void this.#enter(socket, () => socket.destroy()))
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Calls `fallback`, with no bytes consumed, if this is not a stream socket. */
  async #enter(socket: Socket, leave: () => void): Promise<void> {
    const late = watch(this.#clock, socket)
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
    const first = await readBytes(socket, 1)
    if (first !== undefined && first[0] !== MARK) {
      late.cancel()
      this.#sockets.delete(socket)
      socket.unshift(first)
      leave()
      return
    }
    const greeting = await readGreeting(socket)
    late.cancel()
    const serve = greeting && this.#admit(greeting)
    if (serve === undefined) socket.destroy()
    else {
      socket.write(Buffer.of(TAKEN))
      serve(socket)
    }
  }
}

/** Sets a new socket up, and closes it unless the timer is cancelled in time. */
function watch(clock: Clock, socket: Socket): Timer {
  // 'close' follows.
  socket.setNoDelay(true).on('error', () => undefined)
  return clock.after(GREETING_MS, () => socket.destroy())
}

async function readGreeting(socket: Socket): Promise<Greeting | undefined> {
  const head = await readBytes(socket, TICKET_BYTES + 1)
  const length = head?.[TICKET_BYTES] ?? 0
  const call = length === 0 ? undefined : await readBytes(socket, length)
  return head && call && { ticket: head.subarray(0, TICKET_BYTES), call: call.toString() }
}

/** Reads exactly `count` bytes. Resolves with undefined if the socket closes first. */
function readBytes(socket: Socket, count: number): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const look = (): void => {
      const bytes = socket.destroyed ? null : (socket.read(count) as Buffer | null)
      if (bytes === null && !socket.destroyed && !socket.readableEnded) return
      socket.off('readable', look).off('end', look).off('close', look)
      resolve(bytes?.length === count ? bytes : undefined)
    }
    socket.on('readable', look).on('end', look).on('close', look)
    look()
  })
}
