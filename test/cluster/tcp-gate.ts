// SPDX-License-Identifier: Apache-2.0
// A TCP proxy that can silently stall traffic, like a cut cable, or add latency.
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { Transform } from 'node:stream'
import type { TestScope } from './server-process.ts'

/** Finding the owners of connections blocks every gate of the test, so new connections are looked up in batches. */
const BATCH_MS = 400

interface GatedConnection {
  readonly client: Socket
  readonly server: Socket
  isOpen: boolean
  /** Stays set after its process has closed the socket, so that what it sent does not get through late. */
  isBlocked: boolean
}

export class TcpGate {
  readonly port: number
  readonly #connections = new Set<GatedConnection>()
  #isClosed = false
  readonly #blockedPids = new Set<number>()
  readonly #delayMs: number
  #batch: NodeJS.Timeout | undefined

  /** `delayMs` is the added latency in each direction. */
  static async open(context: TestScope, target: number, delayMs = 0): Promise<TcpGate> {
    const listener = createServer()
    listener.listen(0, '127.0.0.1')
    await once(listener, 'listening')
    const gate = new TcpGate((listener.address() as AddressInfo).port, delayMs)
    listener.on('connection', (client) => gate.#pass(client, target))
    context.after(() => {
      listener.close()
      gate.cut()
    })
    return gate
  }

  private constructor(port: number, delayMs: number) {
    this.port = port
    this.#delayMs = delayMs
  }

  /** Blocks all traffic. */
  close(): void {
    this.#isClosed = true
    this.#update()
  }

  /** Blocks the traffic from one process. */
  closeTo(pid: number): void {
    this.#blockedPids.add(pid)
    this.#update()
  }

  /** The bytes in both directions on the open connections of these processes. */
  bytesOf(pids: readonly number[]): number {
    const ports = portsOf(pids)
    const theirs = [...this.#connections].filter(({ client }) => ports.has(client.remotePort ?? 0))
    return theirs.reduce((sum, { client, server }) => sum + client.bytesRead + server.bytesRead, 0)
  }

  /** Drops the open connections abruptly. */
  cut(): void {
    for (const { client, server } of this.#connections) for (const socket of [client, server]) socket.destroy()
  }

  reopen(): void {
    this.#isClosed = false
    this.#blockedPids.clear()
    for (const passage of this.#connections) passage.isBlocked = false
    this.#update()
  }

  #pass(client: Socket, target: number): void {
    const server = connect(target, '127.0.0.1')
    if (this.#delayMs > 0) {
      for (const socket of [client, server]) socket.setNoDelay(true)
      client.pipe(delayed(this.#delayMs)).pipe(server)
      server.pipe(delayed(this.#delayMs)).pipe(client)
      for (const socket of [client, server])
        socket.on('error', () => undefined).on('close', () => [client, server].map((end) => end.destroy()))
      return
    }
    const passage: GatedConnection = { client, server, isOpen: false, isBlocked: false }
    this.#connections.add(passage)
    const end = (): void => {
      this.#connections.delete(passage)
      client.destroy()
      server.destroy()
    }
    for (const socket of [client, server]) socket.on('error', end).on('close', end)
    if (this.#blockedPids.size === 0) this.#updateOne(passage)
    else this.#batch ??= setTimeout(() => this.#update(), BATCH_MS)
  }

  #update(): void {
    clearTimeout(this.#batch)
    this.#batch = undefined
    const ports = portsOf([...this.#blockedPids])
    for (const passage of this.#connections) {
      passage.isBlocked ||= ports.has(passage.client.remotePort ?? 0)
      this.#updateOne(passage)
    }
  }

  #updateOne(passage: GatedConnection): void {
    const { client, server } = passage
    const isOpen = !this.#isClosed && !passage.isBlocked
    if (isOpen === passage.isOpen) return
    passage.isOpen = isOpen
    if (isOpen) {
      client.pipe(server)
      server.pipe(client)
    } else {
      client.unpipe(server)
      server.unpipe(client)
      client.pause()
      server.pause()
    }
  }
}

/** A stream with an unbounded buffer that delays each chunk by a fixed time. */
function delayed(ms: number): Transform {
  return new Transform({
    highWaterMark: 64 * 1024 * 1024,
    transform(chunk, _, done) {
      setTimeout(() => this.push(chunk), ms)
      done()
    },
    flush(done) {
      setTimeout(done, ms)
    },
  })
}

/** The local ports of the sockets of these processes (Linux: /proc). */
function portsOf(pids: readonly number[]): ReadonlySet<number> {
  if (pids.length === 0) return new Set()
  const folders = pids.map((pid) => `/proc/${pid}/fd`).filter((folder) => existsSync(folder))
  const owned = new Set(folders.flatMap((folder) => readdirSync(folder).map((descriptor) => linkOf(`${folder}/${descriptor}`))))
  const ports = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => owned.has(`socket:[${fields[9]}]`))
    .map(([, local = '']) => Number.parseInt(local.slice(-4), 16))
  return new Set(ports)
}

function linkOf(path: string): string {
  try {
    return readlinkSync(path)
  } catch {
    return ''
  }
}
