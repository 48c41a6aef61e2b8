// SPDX-License-Identifier: Apache-2.0
// Keeps a throttled client connected (D-2862). Once a pause has lasted, a little input is buffered without being handled, which reveals
// the client's PINGREQs and the end of its connection. A PINGREQ behind more input than that is answered unseen, once the
// backlog is spooled as far as memory allows.
import type { Timer } from '#base/port/clock'
import type { Channel } from '#base/port/network'
import { InputSpool, type SpoolOwner } from '#broker'
import { countPackets, PACKET } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'

export type ReadAheadDeps = Pick<MqttContext, 'clock' | 'spoolBudget'>

export interface ThrottledClient extends SpoolOwner {
  /** The reader's input that precedes the buffered chunks. It begins with a packet. */
  readonly unread: Buffer
  /** 0 for none. */
  readonly keepAliveMs: number
  sendPingresp(): void
}

/** Shorter pauses are ordinary backpressure. Two checks fit into the shortest keep alive. */
const CHECK_MS = 250
const BYTES_MAX = 16 * 1024
/** The memory of a buffered chunk besides its bytes. */
const CHUNK_BYTES = 128
const PINGREQ_BYTES = 2
/** Clients commonly wait half of their keep alive for a PINGRESP. */
const ANSWERS_PER_KEEP_ALIVE = 3

export class ReadAhead {
  readonly #deps: ReadAheadDeps
  readonly #channel: Channel
  readonly #client: ThrottledClient
  /** Holds the input behind `#chunks`, if a backlog has lasted. */
  #spool: InputSpool | undefined
  #chunks: Buffer[] = []
  #bytes = 0
  /** PINGREQs that are answered, but that the reader has not reached. */
  #answered = 0
  /** Undefined between pauses. */
  #pausedAtMs: number | undefined
  #isBuffering = false
  /** When no PINGREQ was last known to be waiting. A client with a long backlog has many pauses meanwhile. */
  #clearAtMs = 0
  #filledAtMs = 0
  #timer: Timer | undefined

  constructor(deps: ReadAheadDeps, channel: Channel, client: ThrottledClient) {
    this.#deps = deps
    this.#channel = channel
    this.#client = client
  }

  /** Whether the socket is being read, and the client waits for nothing. Its silence is then its own. */
  get isCaughtUp(): boolean {
    return this.#seesAll && !this.holdsInput
  }

  /** Whether input other than answered PINGREQs waits in memory. */
  get holdsInput(): boolean {
    if ((this.#spool?.bytes ?? 0) > 0) return true
    return this.#pausedAtMs !== undefined && this.#bytes + this.#client.unread.length > this.#answered * PINGREQ_BYTES
  }

  /** Whether input may be waiting in the socket. */
  get blocksSocket(): boolean {
    return this.#spool?.isFilling === true ? !this.#spool.hasAll : this.#pausedAtMs !== undefined && !this.#seesAll
  }

  /** The channel, or the spool that stands in for it. */
  get source(): Pick<Channel, 'pause' | 'resume'> {
    return this.#spool ?? this.#channel
  }

  get #seesAll(): boolean {
    return this.#isBuffering && this.#bytes + this.#chunks.length * CHUNK_BYTES < BYTES_MAX
  }

  pause(): void {
    if (this.#pausedAtMs !== undefined) return
    this.#pausedAtMs = this.#deps.clock.monotonic()
    this.source.pause()
    if (this.#timer !== undefined) return
    this.#clearAtMs = this.#pausedAtMs
    this.#timer = this.#deps.clock.after(CHECK_MS, this.#check)
  }

  /** Ends the pause, and returns the buffered input. The caller resumes the source. */
  endPause(): Buffer | undefined {
    this.#pausedAtMs = undefined
    this.#isBuffering = false
    this.#bytes = 0
    return this.#chunks.length === 0 ? undefined : Buffer.concat(this.#chunks.splice(0))
  }

  discard(): void {
    this.endPause()
    this.#spool?.discard()
  }

  /** Returns false if the chunk is to be handled now. */
  buffer(chunk: Buffer): boolean {
    if (!this.#isBuffering) return false
    this.#chunks.push(Buffer.from(chunk))
    this.#bytes += chunk.length
    if (!this.#seesAll) this.source.pause()
    return true
  }

  /** Called when the reader reaches a PINGREQ. Returns whether that one is answered already. */
  takeAnswer(): boolean {
    if (this.#answered === 0) return false
    this.#answered--
    return true
  }

  readonly #check = (): void => {
    this.#timer = undefined
    if (this.#pausedAtMs === undefined) return
    this.#timer = this.#deps.clock.after(CHECK_MS, this.#check)
    const nowMs = this.#deps.clock.monotonic()
    if (this.#seesAll) this.#clearAtMs = nowMs
    if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks)]
    const seen = countPackets(PACKET.pingreq, this.#client.unread, this.#chunks[0])
    for (; this.#answered < seen; this.#answered++) this.#client.sendPingresp()
    this.#isBuffering ||= nowMs - this.#pausedAtMs >= CHECK_MS
    if (this.#seesAll) this.source.resume()
    else this.#answerUnseen(nowMs)
  }

  #answerUnseen(nowMs: number): void {
    const { keepAliveMs } = this.#client
    const dueMs = keepAliveMs / ANSWERS_PER_KEEP_ALIVE
    if (keepAliveMs === 0 || nowMs - this.#clearAtMs < dueMs / 2) return
    this.#spool ??= new InputSpool(this.#deps.clock, this.#deps.spoolBudget, this.#channel, this.#client)
    // The spool gets at least one interval before the write.
    const wasFilling = this.#filledAtMs > this.#clearAtMs
    this.#filledAtMs = nowMs
    this.#spool.fill()
    if (!wasFilling || nowMs - this.#clearAtMs < dueMs) return
    this.#clearAtMs = nowMs
    this.#client.sendPingresp()
  }
}
