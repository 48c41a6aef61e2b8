// SPDX-License-Identifier: Apache-2.0
// A simulated Kafka connection, with pipelined requests.

import type { Api } from '../../../src/protocol/kafka/codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../../../src/protocol/kafka/codec/field.ts'
import { FrameDecoder } from '../../../src/protocol/kafka/connection/frame-decoder.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { readResponse, requestFrame } from '../../cluster/kafka/wire-client.ts'
import type { Endpoint } from '../port/connection.ts'
import type { SimNetwork } from '../port/network.ts'
import type { World } from '../world/world.ts'
import { KafkaViolation } from './kafka-ledger.ts'

const REQUEST_TIMEOUT_MS = 5_000

export interface Message<Request extends Shape, Response extends Shape> {
  readonly api: Api<Request, Response>
  readonly version: number
  readonly body: NoInfer<WrittenShape<Request>>
}

export interface ClientProcess {
  readonly world: World
  readonly network: SimNetwork
  /** The clients of a killed process send nothing, and their waits never end. */
  readonly isKilled?: () => boolean
}

export const never = (): Promise<never> => new Promise(() => {})

interface InFlight {
  readonly correlationId: number
  readonly frame: Buffer
  resolve(response: Buffer | undefined): void
}

export class KafkaConnection {
  readonly #process: ClientProcess
  readonly #name: string
  readonly #decoder = new FrameDecoder()
  readonly #inFlight: InFlight[] = []
  #endpoint: Endpoint | undefined
  #requests = 0
  #isOpen = true

  /** Logs in if the run's clients do. A refusal ends the connection. */
  constructor(process: ClientProcess, client: string, port: number) {
    const { network } = process
    this.#process = process
    this.#name = `${client}:${port}`
    network.connect(port, {
      refused: () => this.close(),
      opened: (endpoint) => {
        this.#endpoint = endpoint
        if (!this.#isOpen || process.isKilled?.()) endpoint.destroy()
        for (const { frame } of this.#inFlight) endpoint.write(frame)
        return { onData: (chunk) => this.#onData(chunk), onDrain: () => {}, onEnd: () => {}, onClose: () => this.close() }
      },
    })
    if (network.login === undefined) return
    const message = Buffer.from(`\0${network.login.username}\0${network.login.password}`)
    void this.send({ api: SASL_HANDSHAKE, version: 1, body: { mechanism: 'PLAIN' } })
    void this.send({ api: SASL_AUTHENTICATE, version: 1, body: { message } })
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Resolves with undefined if the connection ends first. A request that times out ends it. */
  async send<Request extends Shape, Response extends Shape>({
    api,
    version,
    body,
  }: Message<Request, Response>): Promise<ReadShape<Response> | undefined> {
    if (this.#process.isKilled?.()) return await never()
    const correlationId = ++this.#requests
    const frame = requestFrame(api, body, { version, correlationId })
    this.#note(`> ${api.name} v${version}`, body)
    this.#endpoint?.write(frame)
    const timeout = this.#process.world.schedule('client', undefined, REQUEST_TIMEOUT_MS, () => this.close())
    const received = await new Promise<Buffer | undefined>((resolve) => this.#inFlight.push({ correlationId, frame, resolve }))
    timeout.run = undefined
    if (this.#process.isKilled?.()) return await never()
    const response = received && readResponse(api, version, received)
    this.#note(`< ${api.name}`, response ?? 'disconnected')
    return response
  }

  close(): void {
    this.#isOpen = false
    this.#endpoint?.destroy()
    for (const { resolve } of this.#inFlight.splice(0)) resolve(undefined)
  }

  #onData(chunk: Buffer): void {
    for (this.#decoder.add(chunk); this.#decoder.nextKey !== undefined; ) {
      const frame = this.#decoder.take()
      const request = this.#inFlight.shift()
      if (request?.correlationId !== frame.readInt32BE(0)) throw new KafkaViolation('protocol', `${this.#name} got a response out of order`)
      request.resolve(frame)
    }
  }

  #note(what: string, fields: unknown): void {
    const { trace, nowMs } = this.#process.world
    if (!trace.recording) return
    const text = JSON.stringify(fields, (key, value: unknown) => (key === 'records' || value === null ? undefined : value))
    trace.line(`${nowMs.toFixed(3).padStart(12)} ${this.#name} ${what} ${text.replaceAll('"', '')}`)
  }
}
