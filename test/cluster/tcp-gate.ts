// SPDX-License-Identifier: Apache-2.0
// Stands in front of a port, and can be shut: what is under way stays where it is, as with a cut cable. Nobody is told. Or it is a long way: each byte comes some time later.
import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { Transform } from 'node:stream'
import type { TestLife } from './server-process.ts'

interface Passage {
  readonly client: Socket
  readonly server: Socket
  isOpen: boolean
}

export class TcpGate {
  readonly port: number
  readonly #passages = new Set<Passage>()
  #isClosed = false
  readonly #shunned = new Set<number>()
  readonly #delayMs: number

  /** `delayMs`: of each byte, each way. */
  static async open(context: TestLife, target: number, delayMs = 0): Promise<TcpGate> {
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

  /** Nothing passes, whoever sends it. */
  close(): void {
    this.#isClosed = true
    this.#update()
  }

  /** Nothing passes that this process sends. */
  closeTo(pid: number): void {
    this.#shunned.add(pid)
    this.#update()
  }

  /** Ends the connections that are open, without a word to either side. */
  cut(): void {
    for (const { client, server } of this.#passages) for (const socket of [client, server]) socket.destroy()
  }

  reopen(): void {
    this.#isClosed = false
    this.#shunned.clear()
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
    const passage: Passage = { client, server, isOpen: false }
    this.#passages.add(passage)
    const end = (): void => {
      this.#passages.delete(passage)
      client.destroy()
      server.destroy()
    }
    for (const socket of [client, server]) socket.on('error', end).on('close', end)
    this.#updateOne(passage)
  }

  #update(): void {
    for (const passage of this.#passages) this.#updateOne(passage)
  }

  #updateOne(passage: Passage): void {
    const { client, server } = passage
    const isOpen = !this.#isClosed && ![...this.#shunned].some((pid) => ownsPort(pid, client.remotePort ?? 0))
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

/** A way that holds any number of bytes: each chunk leaves so long after it has come. */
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

/** Whether a socket of the process has that local port (Linux: /proc). */
function ownsPort(pid: number, port: number): boolean {
  const wanted = `:${port.toString(16).toUpperCase().padStart(4, '0')}`
  const inodes = readFileSync(`/proc/${pid}/net/tcp`, 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => fields[1]?.endsWith(wanted))
    .map((fields) => `socket:[${fields[9]}]`)
  return readdirSync(`/proc/${pid}/fd`).some((descriptor) => inodes.includes(linkOf(`/proc/${pid}/fd/${descriptor}`)))
}

function linkOf(path: string): string {
  try {
    return readlinkSync(path)
  } catch {
    return ''
  }
}
