// SPDX-License-Identifier: Apache-2.0
// Brokers behind the socket port, on a manual clock. A test says how they answer each API.
import assert from 'node:assert/strict'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { OutgoingSocket, SocketAddress, SocketHandler } from '#base/port/source-client'
import type { RemoteCluster } from '#contract/client/kafka-gateway'
import { CryptoRandom, NodeCompression, NodeHashing } from '#runtime'
import { type Api, readHeader, readRequest, writeResponse } from '../../../../../src/protocol/kafka/codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../../../../../src/protocol/kafka/codec/field.ts'
import { API_VERSIONS } from '../../../../../src/protocol/kafka/connection/api-versions.ts'
import { METADATA } from '../../../../../src/protocol/kafka/topic/request/metadata.ts'
import { HandClock } from '../../../hand-clock.ts'

/** Brokers have the ids 1 and 2, which are also their ports. */
const BROKERS = [1, 2].map((id) => ({ nodeId: id, host: 'broker.test', port: id }))
const CHUNK_BYTES = 7
const STEP_MS = 50
const WAIT_MS_MAX = 60_000

export const TOPIC_ID = '1'.repeat(32)
export const REMOTE: RemoteCluster = { brokers: BROKERS, tls: undefined, login: undefined, clientId: 'test', timeoutMs: 5_000 }

interface Call {
  readonly broker: number
  readonly version: number
}

/** Undefined leaves the request, and so the connection, unanswered. */
type Answer<Request extends Shape, Response extends Shape> = (
  request: ReadShape<Request>,
  call: Call,
) => WrittenShape<Response> | undefined | Promise<WrittenShape<Response>>

export class ScriptedCluster {
  readonly clock = new HandClock()
  readonly ports = {
    clock: this.clock,
    random: new CryptoRandom(),
    hashing: new NodeHashing(1),
    compression: new NodeCompression(),
    sources: { socket: (address: SocketAddress, handler: SocketHandler) => this.#accept(address.port, handler) },
  }
  /** The leader of each partition of the only topic, 't'. */
  leaders = [1]
  topicId = TOPIC_ID
  /** The socket error of each broker that takes no connections. */
  readonly refusals = new Map<number, string>()
  /** The names of the requests so far. */
  readonly requests: string[] = []
  readonly sockets = new Set<SocketHandler>()
  readonly #apis = new Map<number, { readonly kind: Api; readonly answer: Answer<Shape, Shape> }>()

  constructor() {
    this.on(API_VERSIONS, () => ({
      error: 0,
      apis: [...this.#apis].map(([key, { kind }]) => ({ key, lowest: kind.versions[0], highest: kind.versions[1] })),
    }))
    this.on(METADATA, ({ topics }) => ({
      brokers: BROKERS,
      topics: (topics ?? []).map(({ name }) => ({
        error: 0,
        name,
        id: this.topicId,
        partitions: this.leaders.map((leader, index) => ({ index, leader, replicas: [], inSync: [] })),
      })),
    }))
  }

  on<Request extends Shape, Response extends Shape>(kind: Api<Request, Response>, answer: Answer<Request, Response>): void {
    this.#apis.set(kind.key, { kind, answer } as never)
  }

  /** Advances the clock until `condition` holds. */
  async until(condition: () => boolean): Promise<void> {
    for (const deadlineMs = this.clock.nowMs + WAIT_MS_MAX; ; this.clock.pass(STEP_MS)) {
      do await nextTurn()
      while (this.clock.endTurn())
      if (condition()) return
      assert.ok(this.clock.nowMs < deadlineMs, `timed out: ${condition}`)
    }
  }

  /** Advances the clock until `work` has settled. */
  async settle<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false
    void Promise.allSettled([work]).then(() => (isSettled = true))
    await this.until(() => isSettled)
    return await work
  }

  #accept(broker: number, handler: SocketHandler): OutgoingSocket {
    let input = Buffer.alloc(0)
    let served = Promise.resolve()
    const refusal = this.refusals.get(broker)
    if (refusal === undefined) this.sockets.add(handler)
    else queueMicrotask(() => handler.closed(refusal))
    return {
      write: (bytes) => {
        input = Buffer.concat([input, bytes])
        if (refusal !== undefined || input.length < 4 + input.readInt32BE(0)) return true
        const frame = input.subarray(4)
        input = Buffer.alloc(0)
        served = served.then(() => this.#serve(broker, frame, handler))
        return true
      },
      pause: () => {},
      resume: () => {},
      destroy: () => void this.sockets.delete(handler),
    }
  }

  async #serve(broker: number, frame: Buffer, handler: SocketHandler): Promise<void> {
    const { header, reader } = readHeader(frame)
    const { kind, answer } = this.#apis.get(header.key) ?? assert.fail(`API ${header.key} is not offered`)
    this.requests.push(kind.name)
    const response = await (answer(readRequest(kind, header.version, reader), { broker, version: header.version }) ??
      new Promise<never>(() => {}))
    const bytes = Buffer.concat(writeResponse(kind, header, response))
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) handler.received(bytes.subarray(at, at + CHUNK_BYTES))
  }
}
