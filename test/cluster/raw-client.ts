// SPDX-License-Identifier: Apache-2.0
// A client that does what the test says and nothing by itself: no reconnecting, no resending, acknowledgements only on request.
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { generate, type IConnackPacket, type IConnectPacket, type Packet, parser } from 'mqtt-packet'
import { until } from './eventually.ts'

export type ConnectOptions = Partial<Omit<IConnectPacket, 'cmd'>>

const SERVER_UNAVAILABLE_V3 = 3
const SERVER_UNAVAILABLE_V5 = 0x88

export class RawClient {
  readonly #socket: Duplex
  readonly #version: 3 | 4 | 5
  readonly #received: Packet[] = []
  #wake: (() => void) | undefined
  #closed = false
  /** Called for each packet before it is queued; true keeps it out of the queue. */
  onPacket: ((packet: Packet) => boolean) | undefined

  private constructor(socket: Duplex, version: 3 | 4 | 5) {
    this.#socket = socket
    this.#version = version
    const reader = parser({ protocolVersion: version })
    reader.on('packet', (packet: Packet) => {
      if (this.onPacket?.(packet)) return
      this.#received.push(packet)
      this.#wake?.()
    })
    socket.on('data', (chunk: Buffer) => reader.parse(chunk))
    socket.on('error', () => undefined)
    socket.on('close', () => {
      this.#closed = true
      this.#wake?.()
    })
  }

  /** Opens the socket and nothing more. */
  static async open(port: number, version: 3 | 4 | 5 = 4): Promise<RawClient> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    await once(socket, 'connect')
    return new RawClient(socket, version)
  }

  /** Uses a connection that is already open, such as a TLS socket. */
  static over(socket: Duplex, version: 3 | 4 | 5): RawClient {
    return new RawClient(socket, version)
  }

  /** Opens, sends CONNECT and waits for CONNACK. */
  static async connect(
    port: number,
    clientId: string,
    options: ConnectOptions = {},
  ): Promise<{ client: RawClient; connack: IConnackPacket }> {
    const client = await RawClient.open(port, (options.protocolVersion ?? 4) as 3 | 4 | 5)
    return { client, connack: await client.handshake(clientId, options) }
  }

  /** Retries while the server reports that it is unavailable, as it may during leader changes. */
  static async connectPatiently(
    port: number,
    clientId: string,
    options: ConnectOptions = {},
  ): Promise<{ client: RawClient; connack: IConnackPacket }> {
    return await until(async () => {
      const { client, connack } = await RawClient.connect(port, clientId, options)
      if (connack.returnCode !== SERVER_UNAVAILABLE_V3 && connack.reasonCode !== SERVER_UNAVAILABLE_V5) return { client, connack }
      client.destroy()
      return false
    })
  }

  /** Sends CONNECT and waits for CONNACK. */
  async handshake(clientId: string, options: ConnectOptions = {}): Promise<IConnackPacket> {
    this.send({
      cmd: 'connect',
      clientId,
      protocolId: this.#version === 3 ? 'MQIsdp' : 'MQTT',
      protocolVersion: this.#version,
      clean: true,
      keepalive: 0,
      ...options,
    } as Packet)
    return (await this.next('connack')) as IConnackPacket
  }

  get closed(): boolean {
    return this.#closed
  }

  send(packet: Packet): void {
    this.#socket.write(generate(packet, { protocolVersion: this.#version }))
  }

  sendBytes(bytes: Buffer | string): void {
    this.#socket.write(bytes)
  }

  /** Resolves when the kernel has accepted the bytes, or with false if the connection has closed. */
  async sendAndFlush(bytes: Buffer): Promise<boolean> {
    return await new Promise((resolve) => {
      const lost = (): void => resolve(false)
      this.#socket.once('close', lost)
      this.#socket.write(bytes, (error) => {
        this.#socket.off('close', lost)
        resolve(!error)
      })
    })
  }

  /** Leaves what arrives in the kernel's buffers, which then fill. */
  stopReading(): void {
    this.#socket.pause()
  }

  startReading(): void {
    this.#socket.resume()
  }

  /** The next packet, of the kind that is expected. Rejects when the connection closes first. */
  async next<C extends Packet['cmd']>(cmd: C): Promise<Extract<Packet, { cmd: C }>> {
    const packet = await this.#take()
    if (packet === undefined) throw new Error(`the connection was closed while waiting for ${cmd}`)
    if (packet.cmd !== cmd) throw new Error(`${packet.cmd} came instead of ${cmd}: ${JSON.stringify(packet)}`)
    return packet as Extract<Packet, { cmd: C }>
  }

  /** Returns every packet that arrives before the response to a PINGREQ, which serves as a barrier. */
  async drain(): Promise<Packet[]> {
    this.send({ cmd: 'pingreq' })
    const packets: Packet[] = []
    for (;;) {
      const packet = await this.#take()
      if (packet === undefined || packet.cmd === 'pingresp') return packets
      packets.push(packet)
    }
  }

  async untilClosed(): Promise<Packet[]> {
    const packets: Packet[] = []
    for (let packet = await this.#take(); packet !== undefined; packet = await this.#take()) packets.push(packet)
    return packets
  }

  /** Closes the socket without DISCONNECT. */
  destroy(): void {
    this.#socket.destroy()
  }

  async disconnect(): Promise<void> {
    this.send({ cmd: 'disconnect' } as Packet)
    await this.untilClosed()
  }

  async #take(): Promise<Packet | undefined> {
    while (this.#received.length === 0) {
      if (this.#closed) return undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    return this.#received.shift()
  }
}
