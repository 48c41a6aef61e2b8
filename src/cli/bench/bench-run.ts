// SPDX-License-Identifier: Apache-2.0
// One benchmark run: connects, subscribes, publishes at the target rate, and waits for outstanding messages.

import { sleep } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import { BenchClient, type BenchEvents } from './bench-client.ts'
import type { Workload } from './bench-options.ts'
import { type Login, type PublishTemplate, publishTemplate } from './bench-packets.ts'
import type { BenchShell, SocketAddress } from './bench-shell.ts'
import { LatencyHistogram } from './latency-histogram.ts'

/** The counters and latency histograms of a run. */
export interface BenchStats {
  connected: number
  /** `failed` counts clients that never connected, and `lost` those disconnected later. */
  failed: number
  lost: number
  /** The reason for the first failure. */
  failure: string | undefined
  sent: number
  refused: number
  received: number
  /** Durations of the connect phase and of the measured phase. */
  connectSeconds: number
  seconds: number
  readonly connecting: LatencyHistogram
  readonly acknowledged: LatencyHistogram
  readonly delivered: LatencyHistogram
}

const TICK_MS = 5
/** Maximum concurrent connection attempts. */
const CONNECTING_MAX = 500
/** How long to wait for outstanding messages after the measured phase. */
const DRAIN_MS = 5_000

export class BenchRun implements BenchEvents {
  readonly stats: BenchStats = {
    connected: 0,
    failed: 0,
    lost: 0,
    failure: undefined,
    sent: 0,
    refused: 0,
    received: 0,
    connectSeconds: 0,
    seconds: 0,
    connecting: new LatencyHistogram(),
    acknowledged: new LatencyHistogram(),
    delivered: new LatencyHistogram(),
  }
  readonly #shell: BenchShell
  readonly #clock: Clock
  readonly #load: Workload
  readonly #address: SocketAddress
  readonly #login: Login
  readonly #publishers: BenchClient[] = []
  readonly #subscribers: BenchClient[] = []
  #subscribed = 0
  #isInterrupted = false
  /** Messages received before the measured phase are not counted. */
  #isMeasuring = false

  constructor(shell: BenchShell, load: Workload, address: SocketAddress, login: Login) {
    this.#shell = shell
    this.#clock = shell.clock
    this.#load = load
    this.#address = address
    this.#login = login
    void shell.interrupted.then(() => {
      this.#isInterrupted = true
    })
  }

  async run(): Promise<void> {
    const beganMs = this.#clock.monotonic()
    await this.#connect()
    this.stats.connectSeconds = (this.#clock.monotonic() - beganMs) / 1000
    if (this.stats.connected > 0) await this.#subscribe()
    this.#isMeasuring = true
    const startedMs = this.#clock.monotonic()
    if (this.stats.connected > 0) await this.#generateLoad(startedMs)
    this.stats.seconds = (this.#clock.monotonic() - startedMs) / 1000
    const deadlineMs = this.#clock.monotonic() + DRAIN_MS
    while (this.#outstanding > 0 && this.#clock.monotonic() < deadlineMs && !this.#isInterrupted) await sleep(this.#clock, TICK_MS)
    this.#isMeasuring = false
    for (const client of [...this.#publishers, ...this.#subscribers]) client.end()
  }

  // ---- client events

  connected(delayMs: number): void {
    this.stats.connected++
    this.stats.connecting.add(delayMs)
  }

  failed(reason: string, wasConnected: boolean): void {
    if (wasConnected) this.stats.lost++
    else this.stats.failed++
    this.stats.failure ??= reason
  }

  subscribed(isGranted: boolean): void {
    this.#subscribed++
    if (isGranted) return
    this.stats.refused++
    this.stats.failure ??= 'the broker refuses a subscription'
  }

  acknowledged(delayMs: number, isAccepted: boolean): void {
    if (isAccepted) this.stats.acknowledged.add(delayMs)
    else this.stats.refused++
  }

  received(bytes: Buffer, payloadAt: number, nowMs: number): void {
    if (!this.#isMeasuring) return
    this.stats.received++
    if (this.#load.scenario === 'latency') this.stats.delivered.add(nowMs - bytes.readDoubleBE(payloadAt))
  }

  // ---- phases

  async #connect(): Promise<void> {
    const { clients, connectRate, scenario, window } = this.#load
    const wanted = scenario === 'latency' ? clients * 2 : clients
    const beganMs = this.#clock.monotonic()
    const runId = this.#shell.random.uint32().toString(36)
    const settled = (): number => this.stats.connected + this.stats.failed
    let opened = 0
    while (settled() < wanted && !this.#isInterrupted) {
      const due = Math.min(wanted, Math.ceil(((this.#clock.monotonic() - beganMs) / 1000) * connectRate) + 1)
      while (opened < due && opened - settled() < CONNECTING_MAX) {
        const isSubscriber = scenario === 'sub' || (scenario === 'latency' && opened % 2 === 1)
        const list = isSubscriber ? this.#subscribers : this.#publishers
        list.push(new BenchClient(this.#shell, this.#address, `bench-${runId}-${opened++}`, this.#login, isSubscriber ? 1 : window, this))
      }
      await sleep(this.#clock, TICK_MS)
    }
  }

  async #subscribe(): Promise<void> {
    const wanted = this.#subscribers.filter(({ isConnected }) => isConnected).length
    for (const [at, client] of this.#subscribers.entries()) if (client.isConnected) client.subscribe(this.#topicOf(at), this.#load.qos)
    while (this.#subscribed + this.stats.lost < wanted && !this.#isInterrupted) await sleep(this.#clock, TICK_MS)
  }

  async #generateLoad(startedMs: number): Promise<void> {
    const { scenario, rate, seconds, qos, size } = this.#load
    const publishes = scenario === 'pub' || scenario === 'latency'
    const templates = publishes ? this.#publishers.map((_, at) => publishTemplate(this.#login.version, this.#topicOf(at), qos, size)) : []
    let pinged = 0
    for (;;) {
      const elapsed = (this.#clock.monotonic() - startedMs) / 1000
      if (elapsed >= seconds || this.#isInterrupted || this.stats.lost === this.stats.connected) return
      const due = rate === Number.POSITIVE_INFINITY ? rate : Math.ceil(rate * elapsed) - this.stats.sent
      if (publishes) this.#publish(templates, due)
      if (Math.floor(elapsed) > pinged) this.#ping(++pinged)
      await sleep(this.#clock, TICK_MS)
    }
  }

  /** Spreads `due` messages round-robin over the publishers, as their windows allow. */
  #publish(templates: readonly PublishTemplate[], due: number): void {
    const count = this.#publishers.length
    const first = this.stats.sent % count
    const each = due === Number.POSITIVE_INFINITY ? this.#load.window : Math.ceil(due / count)
    for (let turn = 0, left = due; turn < count && left > 0; turn++) {
      const at = (first + turn) % count
      const sent = this.#publishers[at]?.publish(templates[at] as PublishTemplate, Math.min(each, left)) ?? 0
      this.stats.sent += sent
      left -= sent
    }
  }

  /** Pings each client twice per keep-alive interval, spread evenly over the seconds. */
  #ping(second: number): void {
    const { keepaliveSeconds } = this.#login
    if (keepaliveSeconds === 0) return
    const period = Math.max(1, Math.floor(keepaliveSeconds / 2))
    for (const list of [this.#publishers, this.#subscribers])
      for (let at = second % period; at < list.length; at += period) list[at]?.ping()
  }

  /** The number of acknowledgements and deliveries still expected. */
  get #outstanding(): number {
    const unanswered = this.#publishers.reduce((sum, { pending }) => sum + pending, 0)
    const { scenario, qos } = this.#load
    return scenario === 'latency' && qos > 0 ? unanswered + this.stats.sent - this.stats.refused - this.stats.received : unanswered
  }

  #topicOf(at: number): string {
    return this.#load.topic.replaceAll('%i', String(at))
  }
}
