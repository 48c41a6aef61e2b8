// SPDX-License-Identifier: Apache-2.0
// A TCP proxy that injects network and overload faults in front of a test server. It is protocol-agnostic, but can answer HTTP itself.
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { TestScope } from './server-process.ts'

export type Fault =
  /** Delays the server's responses. */
  | { readonly kind: 'delay'; readonly ms: number }
  /** The clients share a line of this rate. What a closed connection had sent still takes its time. */
  | { readonly kind: 'throttle'; readonly bytesPerSecond: number }
  /** A connection ends when its client has sent so many bytes from now on. The server gets no more than those. */
  | { readonly kind: 'cut'; readonly afterBytes: number }
  /** Once a client has sent what matches, the server still gets everything, but the client never hears from it again. */
  | { readonly kind: 'swallow'; readonly after: RegExp }
  /** Connections are accepted, and nothing passes on them ever again. */
  | { readonly kind: 'hang' }
  /** As if the server were down: all connections are reset. */
  | { readonly kind: 'stop' }
  /** Every request of HTTP gets this error, in the words of S3, and does not reach the server. */
  | { readonly kind: 'answer'; readonly status: number; readonly code: string; readonly headers?: Readonly<Record<string, string>> }

export class FaultProxy {
  /** How often a fault has hit a connection or a request: a test waits for that, instead of sleeping. */
  hits = 0
  /** The total number of accepted connections. */
  connections = 0
  readonly #target: number
  readonly #listener = createServer((client) => this.#accept(client))
  readonly #clients = new Set<Socket>()
  #fault: Fault | undefined
  /** When a throttled line has carried all that it was given. */
  #lineFreeAtMs = 0

  /** `target`: a port of 127.0.0.1. */
  static async open(context: TestScope, target: number): Promise<FaultProxy> {
    const proxy = new FaultProxy(target)
    await once(proxy.#listener.listen(0, '127.0.0.1'), 'listening')
    context.after(() => {
      proxy.#listener.close()
      proxy.cut()
    })
    return proxy
  }

  private constructor(target: number) {
    this.#target = target
  }

  get port(): number {
    return (this.#listener.address() as AddressInfo).port
  }

  get openConnections(): number {
    return this.#clients.size
  }

  /** The fault stays active until the next `inject` or `heal`. */
  inject(fault: Fault): void {
    this.#fault = fault
    if (fault.kind === 'stop' || fault.kind === 'answer') this.cut()
  }

  /** Clears the fault. Connections that have lost bytes stay dead until their clients close them. */
  heal(): void {
    this.#fault = undefined
  }

  /** Ends the connections that are open now. */
  cut(): void {
    for (const client of this.#clients) client.destroy()
  }

  #accept(client: Socket): void {
    this.connections++
    this.#clients.add(client)
    client.on('error', () => undefined).on('close', () => this.#clients.delete(client))
    const fault = this.#fault
    if (fault?.kind === 'answer') this.#answer(client, fault)
    else if (fault?.kind !== 'stop') this.#pass(client)
    else {
      this.hits++
      client.resetAndDestroy()
    }
  }

  #answer(client: Socket, { status, code, headers }: Extract<Fault, { kind: 'answer' }>): void {
    const server = createHttpServer((request, response) => {
      this.hits++
      request.resume().on('end', () => {
        response.writeHead(status, { 'content-type': 'application/xml', connection: 'close', ...headers })
        response.end(`<?xml version="1.0" encoding="UTF-8"?><Error><Code>${code}</Code></Error>`)
      })
    })
    server.emit('connection', client)
  }

  #sendSlowly(client: Socket, server: Socket, chunk: Buffer, bytesPerSecond: number): void {
    const nowMs = performance.now()
    this.#lineFreeAtMs = Math.max(this.#lineFreeAtMs, nowMs) + (1000 * chunk.length) / bytesPerSecond
    client.pause()
    setTimeout(() => server.write(chunk, () => client.resume()), this.#lineFreeAtMs - nowMs)
  }

  #pass(client: Socket): void {
    const server = connect({ port: this.#target, host: '127.0.0.1', noDelay: true }).on('error', () => undefined)
    let lost: 'nothing' | 'answers' | 'all' = 'nothing'
    let sentBytes = 0
    /** Keeps later responses in order behind delayed ones. */
    let answered = Promise.resolve()
    const lose = (what: 'answers' | 'all'): void => {
      if (lost === 'nothing') this.hits++
      if (lost !== 'all') lost = what
    }
    client.setNoDelay(true).on('close', () => server.destroySoon())
    server.on('close', () => void answered.then(() => lost === 'nothing' && client.destroySoon()))
    client.on('data', (chunk: Buffer) => {
      const fault = this.#fault
      if (fault?.kind === 'hang') lose('all')
      if (fault?.kind === 'swallow' && fault.after.test(chunk.toString('latin1'))) lose('answers')
      sentBytes = fault?.kind === 'cut' ? sentBytes + chunk.length : 0
      if (fault?.kind === 'cut' && sentBytes > fault.afterBytes) {
        lose('all')
        client.destroy()
      }
      if (lost === 'all') return
      if (fault?.kind === 'throttle') this.#sendSlowly(client, server, chunk, fault.bytesPerSecond)
      else server.write(chunk)
    })
    server.on('data', (chunk: Buffer) => {
      const fault = this.#fault
      if (fault?.kind === 'hang') lose('all')
      if (lost !== 'nothing') return
      if (fault?.kind === 'delay') this.hits++
      const due = fault?.kind === 'delay' ? new Promise((resolve) => setTimeout(resolve, fault.ms)) : undefined
      answered = answered.then(() => due).then(() => void client.write(chunk))
    })
  }
}
