// SPDX-License-Identifier: Apache-2.0
// Exports spans as OTLP/HTTP JSON (opentelemetry.io/docs/specs/otlp). A slow collector causes no backpressure: excess spans are
// dropped and counted.

import { sleep } from '#base/async/sleep'
import type { Clock, Timer } from '#base/port/clock'
import type { HttpClient } from '#base/port/http'
import type { Logger } from '#base/port/logger'
import type { Counter, Metrics } from '#base/port/metrics'
import { VERSION } from '#base/version'

export interface Span {
  readonly traceId: string
  readonly spanId: string
  /** Empty for a root span. */
  readonly parentSpanId: string
  readonly name: string
  /** 'server' for an arrival, 'producer' for a delivery. */
  readonly kind: 'server' | 'producer'
  /** Unix time, with fractions. */
  readonly startMs: number
  readonly endMs: number
  readonly attributes: Readonly<Record<string, string | number>>
  /** The error message of a failed operation. */
  readonly problem?: string | undefined
}

export interface Resource {
  readonly cluster: string
  readonly node: number
}

const KIND = Object.freeze({ server: 2, producer: 4 })
const STATUS_ERROR = 2
const QUEUE_MAX = 4_096
const BATCH_MAX = 512
const FLUSH_MS = 1_000
const TIMEOUT_MS = 3_000
const SHUTDOWN_TIMEOUT_MS = 1_000
const ATTEMPTS_MAX = 3

export class SpanExporter {
  readonly #clock: Clock
  readonly #http: HttpClient
  readonly #logger: Logger
  readonly #dropped: Counter
  readonly #url: string
  readonly #resource: Resource
  #queue: Span[] = []
  #timer: Timer | undefined
  #sending: Promise<void> | undefined
  #isFailing = false
  #isClosed = false

  constructor(ports: { clock: Clock; http: HttpClient; metrics: Metrics }, logger: Logger, url: string, resource: Resource) {
    this.#clock = ports.clock
    this.#http = ports.http
    this.#logger = logger
    this.#dropped = ports.metrics.counter('robustmq_trace_spans_dropped_total', 'Spans that could not be exported to tracing.endpoint.')
    this.#url = url
    this.#resource = resource
  }

  add(span: Span): void {
    if (this.#queue.length >= QUEUE_MAX) {
      this.#dropped.add(1)
      return
    }
    this.#queue.push(span)
    if (this.#sending === undefined) this.#timer ??= this.#clock.after(FLUSH_MS, () => this.#flush())
  }

  /** Flushes the queue. Takes a few seconds at most. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#sending
    this.#flush()
    await this.#sending
  }

  #flush(): void {
    this.#timer = undefined
    if (this.#queue.length === 0) return
    this.#sending = this.#sendAll().then(() => {
      this.#sending = undefined
    })
  }

  async #sendAll(): Promise<void> {
    while (this.#queue.length > 0) {
      const batch = this.#queue.slice(0, BATCH_MAX)
      this.#queue = this.#queue.slice(BATCH_MAX)
      await this.#send(batch)
      if (!this.#isClosed || !this.#isFailing) continue
      this.#dropped.add(this.#queue.length)
      this.#queue = []
    }
  }

  async #send(spans: readonly Span[]): Promise<void> {
    const body = JSON.stringify(exportRequest(spans, this.#resource))
    const headers = { 'content-type': 'application/json' }
    let problem = ''
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const timeoutMs = this.#isClosed ? SHUTDOWN_TIMEOUT_MS : TIMEOUT_MS
      const outcome = await this.#http.send({ method: 'POST', url: this.#url, headers, body, timeoutMs })
      if (outcome.kind === 'answered' && outcome.status >= 200 && outcome.status < 300) {
        this.#isFailing = false
        return
      }
      problem = outcome.kind === 'failed' ? outcome.reason : `HTTP status ${outcome.status}`
      const isRetryable = outcome.kind === 'failed' || outcome.status === 429 || outcome.status > 500
      if (!isRetryable || this.#isClosed || attempt === ATTEMPTS_MAX) break
      await sleep(this.#clock, FLUSH_MS * attempt)
    }
    this.#dropped.add(spans.length)
    if (!this.#isFailing) this.#logger.log('warn', 'cannot export spans to tracing.endpoint', { problem })
    this.#isFailing = true
  }
}

const exportRequest = (spans: readonly Span[], { cluster, node }: Resource) => ({
  resourceSpans: [
    {
      resource: {
        attributes: attributesOf({
          'service.name': 'robustmq',
          'service.namespace': cluster,
          'service.instance.id': String(node),
          'service.version': VERSION,
        }),
      },
      scopeSpans: [{ scope: { name: 'robustmq', version: VERSION }, spans: spans.map(encodeSpan) }],
    },
  ],
})

const encodeSpan = ({ kind, startMs, endMs, attributes, problem, parentSpanId, ...span }: Span) => ({
  ...span,
  ...(parentSpanId !== '' && { parentSpanId }),
  kind: KIND[kind],
  startTimeUnixNano: nanoseconds(startMs),
  endTimeUnixNano: nanoseconds(endMs),
  attributes: attributesOf(attributes),
  ...(problem !== undefined && { status: { code: STATUS_ERROR, message: problem } }),
})

const attributesOf = (attributes: Readonly<Record<string, string | number>>) =>
  Object.entries(attributes).map(([key, value]) => ({
    key,
    value: typeof value === 'string' ? { stringValue: value } : { intValue: String(value) },
  }))

/** Built as a string, because the value exceeds the safe integer range. */
const nanoseconds = (timeMs: number): string => `${Math.floor(timeMs)}${String(Math.floor((timeMs % 1) * 1e6)).padStart(6, '0')}`
