// SPDX-License-Identifier: Apache-2.0
// Enforces the connect timeout, and the keep alive with its grace factor of 1.5 [MQTT-3.1.2-22].
import type { Clock } from '#base/port/clock'
import type { DeadlineWheel, Expiring } from '#broker'
import type { ConnectPacket } from '../codec/index.ts'

export interface KeepAliveClient {
  /** The broker holds back the client's input, so silence is not the client's fault. */
  readonly isHeld: boolean
  /** Bytes queued for the client. */
  readonly waitingBytes: number
  /** Bytes that the transport has sent so far. */
  readonly takenBytes: number
  onTimeout(): void
}

/**
 * This many bytes count as activity: a large message on a slow link can outlast the keep alive, and the client cannot ping meanwhile.
 * A slower trickle does not count.
 */
const ACTIVITY_BYTES_MIN = 256

export class KeepAlive implements Expiring {
  readonly #clock: Clock
  readonly #deadlines: DeadlineWheel
  readonly #client: KeepAliveClient
  /** 0 before CONNECT and without a keep alive. */
  #periodMs = 0
  /** Bytes received since the deadline was last extended. */
  #receivedBytes = 0
  /** `takenBytes` at the last deadline; -1 if the client has been active since. */
  #takenBytes = -1
  /** With a numeric initializer, V8 updates the value in place instead of allocating one per chunk. */
  deadlineMs = 0

  constructor(clock: Clock, deadlines: DeadlineWheel, connectTimeoutMs: number, client: KeepAliveClient) {
    this.#clock = clock
    this.#deadlines = deadlines
    this.#client = client
    this.deadlineMs = clock.monotonic() + connectTimeoutMs
    deadlines.add(this)
  }

  /** The granted keep alive; 0 for none. */
  get intervalMs(): number {
    return this.#periodMs / 1.5
  }

  /** Switches from the connect timeout to the keep alive; 0 disables it. */
  begin(keepAliveSeconds: number): void {
    this.#deadlines.remove(this)
    if (keepAliveSeconds === 0) return
    this.#periodMs = keepAliveSeconds * 1500
    this.extend()
    this.#deadlines.add(this)
  }

  onReceived(bytes: number, isPacket: boolean, nowMs?: number): void {
    if (this.#periodMs === 0) return
    this.#receivedBytes += bytes
    if (!isPacket && this.#receivedBytes < ACTIVITY_BYTES_MIN) return
    this.#takenBytes = -1
    this.extend(nowMs)
  }

  extend(nowMs = this.#clock.monotonic()): void {
    this.#receivedBytes = 0
    this.deadlineMs = this.#periodMs === 0 ? Number.POSITIVE_INFINITY : nowMs + this.#periodMs
  }

  onDeadline(): void {
    if (this.#periodMs === 0 || !(this.#client.isHeld || this.#isDownloading())) {
      this.#client.onTimeout()
      return
    }
    this.extend()
    this.#deadlines.add(this)
  }

  end(): void {
    this.#deadlines.remove(this)
  }

  /** Whether the client is still downloading queued output. Progress can be judged only from the second deadline on. */
  #isDownloading(): boolean {
    const { waitingBytes, takenBytes } = this.#client
    if (waitingBytes === 0 || takenBytes === this.#takenBytes) return false
    this.#takenBytes = takenBytes
    return true
  }
}

/** The protocol's maximum. A configured maximum this high imposes no limit, and allows 0. */
const KEEP_ALIVE_LIMIT = 65_535

/** The keep alive in seconds; 0 for none. Only MQTT 5 clients can be given less than they requested. */
export function grantedKeepAlive({ version, keepAliveSeconds: requested }: ConnectPacket, maxMs: number): number {
  const secondsMax = Math.floor(maxMs / 1000)
  return version === 5 && (requested === 0 || requested > secondsMax) && secondsMax < KEEP_ALIVE_LIMIT ? secondsMax : requested
}
