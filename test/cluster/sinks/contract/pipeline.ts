// SPDX-License-Identifier: Apache-2.0
// A real sink behind the real Delivery, without a node. Backoff runs on an accelerated clock.
import type { TestContext } from 'node:test'
import type { Logger } from '#base/port/logger'
import { decodeMessageProperties, encodeMessageProperties } from '#contract/record/message-properties'
import { ConnectorStatus } from '../../../../src/connector/run/connector-status.ts'
import { Delivery } from '../../../../src/connector/run/delivery.ts'
import { LogProgress } from '../../../../src/connector/run/log-progress.ts'
import { StoredRecord } from '../../../../src/connector/run/stored-record.ts'
import type { Sink, SinkType } from '../../../../src/connector/sink/sink.ts'
import { NodeClock } from '../../../../src/runtime/node-clock.ts'
import { until } from '../../eventually.ts'
import { openSink } from '../open-sink.ts'
import type { Message } from './messages.ts'

const SPEED_UP = 25
const LOGGER: Logger = { log: () => undefined, scope: () => LOGGER }
const FRAME = { cluster: '7a7a7a7a', decode: decodeMessageProperties }

class FastClock extends NodeClock {
  override monotonic(): number {
    return super.monotonic() * SPEED_UP
  }

  override after(ms: number, run: () => void): ReturnType<NodeClock['after']> {
    return super.after(Math.ceil(ms / SPEED_UP), run)
  }
}

export class Pipeline {
  /** Reasons by record position. */
  readonly deadLetters = new Map<number, string>()
  readonly finished = new Set<number>()
  readonly #standing: ConnectorStatus
  readonly #delivery: Delivery
  readonly #batchMax: number
  readonly #origin = new LogProgress(3, 0)
  readonly #startMs = Date.now()
  #position = 0

  static async open(context: TestContext, type: SinkType, settings: Readonly<Record<string, unknown>>): Promise<Pipeline> {
    const pipeline = new Pipeline(await openSink(context, type, settings), type.batch(type.schema.parse(settings)).records)
    context.after(() => pipeline.#delivery.stop())
    return pipeline
  }

  private constructor(sink: Sink, batchMax: number) {
    const clock = new FastClock()
    this.#batchMax = batchMax
    this.#standing = new ConnectorStatus('contract', clock, LOGGER)
    this.#delivery = new Delivery({
      scope: undefined,
      clock,
      random: { range: (min) => min },
      sink,
      deadLetters: {
        add: async ({ position }: StoredRecord, reason) => {
          this.deadLetters.set(position, reason)
          return true
        },
      },
      status: this.#standing,
      mayWrite: () => true,
      rate: Number.POSITIVE_INFINITY,
      finished: (records) => {
        for (const { position } of records) this.finished.add(position)
      },
    })
  }

  get isFailing(): boolean {
    return this.#standing.trouble !== undefined
  }

  records(payloads: readonly (string | Buffer)[]): readonly StoredRecord[] {
    return payloads.map((payload) => {
      const position = this.#position++
      const stored = { timeMs: this.#startMs + position, qos: 1, retain: false }
      return new StoredRecord(FRAME, this.#origin, position, `contract/${position}`, Buffer.from(payload), Buffer.alloc(0), stored)
    })
  }

  recordsOf(messages: readonly Message[]): readonly StoredRecord[] {
    return messages.map(({ key, payload, headers, contentType, reply, lifetimeMs, ...stored }) => {
      const userProperties = headers
      const encoded = encodeMessageProperties({ userProperties, contentType, responseTopic: reply.topic, correlationData: reply.data })
      const expiryMs = lifetimeMs === undefined ? 0 : Date.now() + lifetimeMs
      return new StoredRecord(FRAME, this.#origin, this.#position++, key, payload.bytes, encoded, { ...stored, expiryMs })
    })
  }

  /** Resolves when every record is written or dead-lettered, or when the test ends. */
  async start(records: readonly StoredRecord[], batchSize = this.#batchMax): Promise<void> {
    for (let at = 0; at < records.length; at += batchSize)
      await this.#delivery.deliver(records.slice(at, at + batchSize), () => records.slice(at + batchSize))
  }

  /** `start` with a deadline. */
  async deliver(records: readonly StoredRecord[], batchSize?: number): Promise<void> {
    const started = this.start(records, batchSize)
    await until(() => started.then(() => records.every(({ position }) => this.finished.has(position))), {
      timeoutMs: 45_000,
      what: () => `delivery; last error: ${this.#standing.lastError?.message}`,
    })
  }

  /** Waits until the connector reports a failed write. */
  async failure(): Promise<void> {
    await until(() => this.isFailing, { timeoutMs: 45_000, what: 'the connector reports a failure' })
  }
}
