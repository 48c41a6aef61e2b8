// SPDX-License-Identifier: Apache-2.0
// Creates OpenTelemetry spans for individual messages. The trace context travels in the `traceparent` user property, so it reaches
// other nodes, offline sessions and subscribers.

import type { Clock } from '#base/port/clock'
import type { Random } from '#base/port/random'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { Draft, PublishOwner } from '#messaging'
import type { Span } from './span-exporter.ts'
import { formatTraceparent, parseTraceparent, type TraceContext } from './trace-context.ts'
import { traceparentIn, withTraceparent } from './trace-property.ts'

export interface SpanSettings {
  /** Samples one in this many messages; 0 traces only those that their publisher marked as sampled. */
  readonly oneIn: number
  /** The maximum number of arrival spans per second. Ten times as many delivery spans are allowed. */
  readonly rateMax: number
}

export interface TracedMessage {
  /** The protocol or other entry point; MQTT by default. */
  readonly system?: string
  readonly clientId: string
  readonly topic: string
  readonly qos: number
  readonly payloadBytes: number
}

/** A message that is being stored. */
export interface ArrivalSpan {
  /** The property to add to the message; undefined if it already has one. */
  readonly traceparent: string | undefined
  end(outcome: AppendOutcome): void
}

export interface DeliveredMessage extends TracedMessage {
  readonly traceparent: string
  /** When the message was appended to its log, in Unix ms. */
  readonly publishedMs: number
}

const DELIVERY_RATE_FACTOR = 10

export class MessageSpans {
  readonly #clock: Clock
  readonly #random: Random
  readonly #exporter: { add(span: Span): void }
  readonly #settings: SpanSettings
  #untilNext: number
  #second = -1
  #started = 0
  #delivered = 0

  constructor(clock: Clock, random: Random, exporter: { add(span: Span): void }, settings: SpanSettings) {
    this.#clock = clock
    this.#random = random
    this.#exporter = exporter
    this.#settings = settings
    this.#untilNext = settings.oneIn
  }

  /** If the message is sampled, adds the trace context to its headers, and returns an owner that also ends the span. */
  trace(system: string, topic: string, draft: Draft, owner: PublishOwner | undefined): PublishOwner | undefined {
    const { qos, headers, start, end, author } = draft
    const message = { system, clientId: author.clientId ?? '', topic, qos, payloadBytes: end - start }
    const span = this.arrive(message, traceparentIn(headers, 0, headers.length))
    if (span === undefined) return owner
    if (span.traceparent !== undefined) draft.headers = withTraceparent(headers, span.traceparent)
    return {
      publishEpoch: owner?.publishEpoch ?? 0,
      published: (tag, outcome) => {
        span.end(outcome)
        owner?.published(tag, outcome)
      },
    }
  }

  /** Starts a span, or returns undefined if the message is not sampled. `traceparent` is the publisher's. */
  arrive(message: TracedMessage, traceparent: string | undefined): ArrivalSpan | undefined {
    const parent = traceparent === undefined ? undefined : parseTraceparent(traceparent)
    if (!(parent === undefined ? this.#shouldSample() : parent.isSampled)) return undefined
    this.#advanceWindow()
    if (this.#started >= this.#settings.rateMax) return undefined
    this.#started++
    const context: TraceContext = { traceId: parent?.traceId ?? this.#id(16), spanId: this.#id(8), isSampled: true }
    const startMs = this.#clock.realtime()
    const startedMs = this.#clock.monotonic()
    return {
      // The publisher's value is forwarded unchanged, even if it is invalid.
      traceparent: traceparent === undefined ? formatTraceparent(context) : undefined,
      end: (outcome) =>
        this.#exporter.add({
          traceId: context.traceId,
          spanId: context.spanId,
          parentSpanId: parent?.spanId ?? '',
          name: `receive ${message.topic}`,
          kind: 'server',
          startMs,
          endMs: startMs + this.#clock.monotonic() - startedMs,
          attributes: attributesOf(message, 'receive'),
          problem: outcome.kind === 'appended' ? undefined : 'the message was not stored',
        }),
    }
  }

  /** Records the delivery of a traced message to a subscriber. */
  deliver({ traceparent, publishedMs, ...message }: DeliveredMessage): void {
    const context = parseTraceparent(traceparent)
    if (context?.isSampled !== true) return
    this.#advanceWindow()
    if (this.#delivered >= this.#settings.rateMax * DELIVERY_RATE_FACTOR) return
    this.#delivered++
    this.#exporter.add({
      traceId: context.traceId,
      spanId: this.#id(8),
      parentSpanId: context.spanId,
      name: `deliver ${message.topic}`,
      kind: 'producer',
      startMs: publishedMs,
      // Clocks of two nodes may differ.
      endMs: Math.max(publishedMs, this.#clock.realtime()),
      attributes: attributesOf(message, 'send'),
    })
  }

  #shouldSample(): boolean {
    if (this.#settings.oneIn === 0 || --this.#untilNext > 0) return false
    this.#untilNext = this.#settings.oneIn
    return true
  }

  #advanceWindow(): void {
    const second = Math.floor(this.#clock.monotonic() / 1000)
    if (second === this.#second) return
    this.#second = second
    this.#started = 0
    this.#delivered = 0
  }

  #id(bytes: number): string {
    return this.#random.bytes(bytes).toString('hex')
  }
}

/** Names of the semantic conventions for messaging. */
const attributesOf = ({ system = 'mqtt', clientId, topic, qos, payloadBytes }: TracedMessage, operation: 'receive' | 'send') => ({
  'messaging.system': system,
  'messaging.operation.type': operation,
  'messaging.destination.name': topic,
  'messaging.client.id': clientId,
  'messaging.message.body.size': payloadBytes,
  'mqtt.qos': qos,
})
