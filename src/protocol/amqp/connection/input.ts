// SPDX-License-Identifier: Apache-2.0
// Holds back a connection's publishes while its scope is paused, and decides whether its socket is read. During an alarm or a rate limit,
// publishes wait in their channel's backlog and reading continues, so consumers on other channels can still acknowledge.
import { BACKPRESSURE_BYTES } from '#base/async/write-budget'
import { formatSize } from '#base/config/text/size'
import type { Timer } from '#base/port/clock'
import type { Channel } from '#base/port/network'
import type { ClientScope, PoolUser } from '#broker'
import type { ChannelInput, ChannelOutput } from '../channel/host.ts'
import { AmqpError } from '../codec/amqp-error.ts'
import type { ConnectionDeps } from './deps.ts'

export interface InputListener {
  readonly authorizer: { readonly scope: ClientScope }
  readonly output: Pick<ChannelOutput, 'isFull'>
  /** `reason` is undefined when the alarm has cleared. */
  onBlocked(reason: string | undefined): void
  resumeChannels(): void
  logRefusal(what: string): void
  fail(error: AmqpError, methodId: number): void
}

/** What a connection may buffer without a reservation in the pool. */
const UNRESERVED_BYTES_MAX = 128 * 1024
const BACKLOG_BYTES_MAX = 1024 * 1024
const IN_FLIGHT_MAX = 8192
const BACKPRESSURE_CHECK_MS = 2
const ALARM_CHECK_MS = 100
/** Messages in flight are checked for an alarm at this interval. */
const IN_FLIGHT_CHECK_MS = 250
/** Shorter backpressure is ordinary flow control, and is not logged. */
const LOGGED_WAIT_MS = 1_000
/** Schema validation yields to other connections after this long. */
const VALIDATION_SLICE_MS = 10

const blockedReasonOf = (pause: ClientScope['pause']): string =>
  pause === 'quota' ? "the tenant's quota stored_bytes is reached" : `low on ${pause}`

export class Input implements ChannelInput, PoolUser {
  backlogBytes = 0
  incompleteBytes = 0
  inFlight = 0
  readonly #deps: ConnectionDeps
  readonly #socket: Pick<Channel, 'pause' | 'resume'>
  readonly #listener: InputListener
  /** Runs while publishes are held back. */
  #timer: Timer | undefined
  /** Runs while messages are in flight, because their publisher may send nothing more until they are confirmed. */
  #inFlightTimer: Timer | undefined
  /** When the current backpressure began. */
  #busySinceMs: number | undefined
  #reservedBytes = 0
  /** When the reservation began, shrank considerably, or last waited for this node. */
  #progressMs = 0
  #validationMs = 0
  #waitsForNode = false
  #isBlocked = false
  #isPaused = false
  #isClosed = false

  constructor(deps: ConnectionDeps, socket: Pick<Channel, 'pause' | 'resume'>, listener: InputListener) {
    this.#deps = deps
    this.#socket = socket
    this.#listener = listener
    deps.inputPool.register(this)
  }

  get isBlocked(): boolean {
    return this.#isBlocked
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  get stalledSinceMs(): number {
    return this.#reservedBytes === 0 || this.#waitsForNode ? Number.POSITIVE_INFINITY : this.#progressMs
  }

  onPublished(bodyBytes: number): void {
    this.#inFlightTimer ??= this.#deps.ports.clock.after(IN_FLIGHT_CHECK_MS, this.#checkInFlight)
    if (bodyBytes < UNRESERVED_BYTES_MAX / 2) return
    this.#progressMs = this.#deps.ports.clock.monotonic()
    this.#reserve(this.#reservedBytes - bodyBytes > UNRESERVED_BYTES_MAX ? this.#reservedBytes - bodyBytes : 0)
  }

  chargeValidation(elapsedMs: number): void {
    this.#validationMs += elapsedMs
  }

  admitPublish(): boolean {
    return this.#timer === undefined && this.#checkLimits()
  }

  update(): void {
    if (this.#isClosed) return
    this.#validationMs = 0
    const { inputPool, ports } = this.#deps
    const bytes = this.backlogBytes + this.incompleteBytes
    if (bytes > inputPool.bytesMax) {
      const text = `incomplete messages and open transactions exceed ${formatSize(Math.floor(inputPool.bytesMax))}`
      this.#listener.fail(new AmqpError('RESOURCE_ERROR', text), 0)
      return
    }
    if (this.#waitsForNode) this.#progressMs = ports.clock.monotonic()
    this.#waitsForNode = this.#timer !== undefined || this.backlogBytes > UNRESERVED_BYTES_MAX
    const hasMemory = this.#reserve(bytes > UNRESERVED_BYTES_MAX ? bytes : 0)
    if (!hasMemory) this.#listener.logRefusal('an AMQP connection waits for memory for a large message or transaction')
    if (this.#listener.output.isFull)
      this.#listener.logRefusal('an AMQP connection is not read, because its client does not read the replies')
    const isThrottled = this.#timer !== undefined && this.#busySinceMs !== undefined
    this.#setPaused(!hasMemory || isThrottled || this.backlogBytes > BACKLOG_BYTES_MAX || this.#listener.output.isFull)
  }

  onMemoryAvailable(): void {
    this.update()
  }

  evict(): void {
    this.#listener.fail(new AmqpError('RESOURCE_ERROR', 'a large message or transaction is incomplete, and others wait for its memory'), 0)
  }

  /** Reading resumes, because the client's close-ok is still to come. */
  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#inFlightTimer?.cancel()
    this.#reserve(0)
    this.#deps.inputPool.unregister(this)
    this.#setPaused(false)
  }

  /** Returns whether publishing may continue. If not, schedules the next check. */
  #checkLimits(): boolean {
    const { engine, streams, ports } = this.#deps
    const { scope } = this.#listener.authorizer
    const pause = scope.gate(engine.queues.isBlocked)
    const isBlocked = pause === 'disk' || pause === 'memory' || pause === 'quota'
    if (isBlocked !== this.#isBlocked) {
      this.#isBlocked = isBlocked
      this.#listener.onBlocked(isBlocked ? blockedReasonOf(pause) : undefined)
    }
    const isBusy =
      pause === 'backlog' ||
      this.inFlight >= IN_FLIGHT_MAX ||
      this.#validationMs >= VALIDATION_SLICE_MS ||
      engine.queues.pendingBytes + streams.pendingBytes > BACKPRESSURE_BYTES
    if (isBusy && !isBlocked) this.#onBusy()
    else this.#busySinceMs = undefined
    if (pause === 'none' && !isBusy) return true
    this.#validationMs = 0
    this.#timer = ports.clock.after(isBlocked ? ALARM_CHECK_MS : scope.throttleMs || BACKPRESSURE_CHECK_MS, this.#recheck)
    return false
  }

  #onBusy(): void {
    const nowMs = this.#deps.ports.clock.monotonic()
    this.#busySinceMs ??= nowMs
    if (nowMs - this.#busySinceMs < LOGGED_WAIT_MS) return
    this.#busySinceMs = nowMs
    this.#listener.logRefusal('an AMQP publisher waits, because earlier messages are still being stored or delivered')
  }

  readonly #checkInFlight = (): void => {
    this.#inFlightTimer = undefined
    if (this.inFlight === 0) return
    this.#inFlightTimer = this.#deps.ports.clock.after(IN_FLIGHT_CHECK_MS, this.#checkInFlight)
    if (!this.admitPublish()) this.update()
  }

  readonly #recheck = (): void => {
    this.#timer = undefined
    if (this.#checkLimits()) this.#listener.resumeChannels()
    this.update()
  }

  /** Returns false if the reservation has to wait. */
  #reserve(bytes: number): boolean {
    const { inputPool, ports } = this.#deps
    const change = bytes - this.#reservedBytes
    if (change === 0) return true
    if (change > 0 && !inputPool.request(this, change)) return false
    if (this.#reservedBytes === 0 || change < -UNRESERVED_BYTES_MAX) this.#progressMs = ports.clock.monotonic()
    this.#reservedBytes = bytes
    inputPool.change(change)
    return true
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    if (isPaused) this.#socket.pause()
    else this.#socket.resume()
  }
}
