// SPDX-License-Identifier: Apache-2.0
// One connection of a link, on either side: framing, the reassembly and acknowledgement of batches, and liveness.

import { isPlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { MarkedScope } from '../sink/sink.ts'
import { BATCH_BYTES_MAX, type OutgoingBatch } from './batch-compression.ts'
import {
  type ControlFrame,
  encodeControl,
  FRAME_BYTES_MAX,
  type FrameOf,
  FrameParser,
  type PartFrame,
  REASON_LENGTH_MAX,
  violation,
} from './frames.ts'
import { Outbox } from './outbox.ts'
import type { KeptPayloads } from './partial-batches.ts'

const TICK_MS = 5_000
/** A ping is sent after this many ticks without output. */
const PING_TICKS = 2
/** The connection is closed after this many ticks without input: within 30 s. */
const SILENT_TICKS = 6
/** The frames that may wait for `next`. */
const QUEUED_MAX = 256
/** The compressed batches that may be incomplete at a time. */
const PARTIAL_BYTES_MAX = 2 * BATCH_BYTES_MAX

/** The WebSocket, as a byte stream. */
export interface Wire {
  /** Counts the traffic. */
  scope?(): Pick<MarkedScope, 'sent'> | undefined
  /** False signals backpressure. */
  write(bytes: Buffer): boolean
  /** Sends what was written, if the other side still reads. */
  close(): void
}

export interface ReceivedBatch {
  readonly type: 'batch'
  readonly route: number
  readonly bytes: Buffer
}

export type Ack = Omit<FrameOf<'ack'>, 'type' | 'route'>
export type Received = FrameOf<'hello' | 'welcome' | 'state' | 'status'> | ReceivedBatch

export interface ConnectionEnd {
  readonly reason: string
  /** An operator must act before another attempt can succeed. */
  readonly isPermanent: boolean
}

/** A batch that is arriving, or awaits `acknowledge`. */
interface IncomingBatch {
  parts: Buffer[]
  isComplete: boolean
  /** `skipped` belongs at byte `at` of the parts. */
  resume?: { readonly digest: string; readonly at: number; skipped: Buffer }
}

const NO_BYTES: Buffer = Buffer.alloc(0)

export class LinkConnection {
  /** When input last arrived, in ms since 1970; 0 for never. */
  contactMs = 0
  readonly #clock: Clock
  readonly #wire: Wire
  readonly #outbox: Outbox
  readonly #parser = new FrameParser()
  readonly #queue: Received[] = []
  /** By route. */
  readonly #incoming = new Map<number, IncomingBatch>()
  readonly #unacknowledged = new Map<number, (ack: Ack | undefined) => void>()
  readonly #probes = new Set<(isAlive: boolean) => void>()
  #kept: KeptPayloads | undefined
  /** The other side's partial batches. Undefined if it cannot resume. */
  #keptByPeer: Map<string, number> | undefined
  #partialBytes = 0
  #wakeReader: (() => void) | undefined
  #timer: Timer
  #quietTicks = 0
  #silentTicks = 0
  #isAdmitted = false
  #hasGreeted = false
  #end: ConnectionEnd | undefined

  constructor(clock: Clock, wire: Wire) {
    this.#clock = clock
    this.#wire = wire
    const write = (bytes: Buffer): boolean => {
      this.#quietTicks = 0
      // The route's sender has charged the messages to the tenant's delivery rate.
      wire.scope?.()?.sent(0, bytes.length, 0)
      return wire.write(bytes)
    }
    this.#outbox = new Outbox(clock, write)
    this.#timer = clock.after(TICK_MS, () => this.#tick())
  }

  /** Undefined while the connection is open. */
  get end(): ConnectionEnd | undefined {
    return this.#end
  }

  /** Trusts the other side with more than one small frame. */
  admit(byteRate = 0): void {
    this.#isAdmitted = true
    this.#parser.bytesMax = FRAME_BYTES_MAX
    this.#outbox.byteRate = byteRate
  }

  /** The next frame; undefined once the connection has ended. Calls must not overlap. */
  async next(): Promise<Received | undefined> {
    while (this.#end === undefined && this.#queue.length === 0)
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve
      })
    return this.#queue.shift()
  }

  /** Like `next`, but another type of frame ends the connection. */
  async expect<Type extends Received['type']>(type: Type): Promise<Extract<Received, { type: Type }> | undefined> {
    const frame = await this.next()
    if (frame?.type === type) return frame as Extract<Received, { type: Type }>
    if (frame !== undefined) this.refuse(violation(`${frame.type} instead of ${type}`).message, true)
    return undefined
  }

  send(frame: ControlFrame): void {
    if (this.#end === undefined) this.#outbox.control(encodeControl(frame))
  }

  /** Sends this side's state, and offers to resume batches. Those that this connection leaves unacknowledged go to `kept`. */
  greet(state: FrameOf<'state'>, kept: KeptPayloads): void {
    this.#kept = kept
    this.send({ ...state, partial: kept.list() })
  }

  /** Resolves with undefined if the connection ends first. A route has one transfer at a time. */
  transfer(route: number, priority: number, batch: OutgoingBatch): Promise<Ack | undefined> {
    if (this.#end !== undefined) return Promise.resolve(undefined)
    return new Promise((resolve) => {
      this.#unacknowledged.set(route, resolve)
      this.#outbox.transfer(route, priority, this.#announce(route, batch))
    })
  }

  acknowledge(route: number, ack: Ack): void {
    this.#incoming.delete(route)
    this.send({ type: 'ack', route, ...ack })
  }

  /** Whether the other side answers within the time. */
  probe(withinMs: number): Promise<boolean> {
    if (this.#end !== undefined) return Promise.resolve(false)
    return new Promise((resolve) => {
      const settle = (isAlive: boolean): void => {
        timer.cancel()
        this.#probes.delete(settle)
        resolve(isAlive)
      }
      const timer = this.#clock.after(withinMs, () => settle(false))
      this.#probes.add(settle)
      this.send({ type: 'probe' })
    })
  }

  /** Closes the connection, and tells the other side why. */
  refuse(reason: string, isRetriable: boolean): void {
    this.send({ type: 'refuse', reason: reason.slice(0, 4 * REASON_LENGTH_MAX), isRetriable })
    this.close(reason)
  }

  close(reason: string, isPermanent = false): void {
    if (this.#end !== undefined) return
    this.#end = { reason, isPermanent }
    this.#timer.cancel()
    this.#outbox.close()
    this.#wire.close()
    this.#queue.length = 0
    for (const { parts, resume } of this.#incoming.values())
      if (resume !== undefined) this.#kept?.keep(resume.digest, Buffer.concat([resume.skipped, Buffer.concat(parts).subarray(resume.at)]))
    this.#incoming.clear()
    for (const settle of this.#unacknowledged.values()) settle(undefined)
    for (const settle of this.#probes) settle(false)
    this.#wakeReader?.()
  }

  // ---- called by the wire

  received(chunk: Buffer): void {
    if (this.#end !== undefined) return
    this.#silentTicks = 0
    this.contactMs = this.#clock.realtime()
    try {
      for (const frame of this.#parser.push(chunk)) if (this.#end === undefined) this.#handle(frame)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.refuse(error.message, true)
    }
  }

  drained(): void {
    this.#outbox.drained()
  }

  #handle(frame: ControlFrame | PartFrame): void {
    if (frame.type === 'ping') return
    if (!this.#isAdmitted && (frame.type !== 'hello' || this.#hasGreeted)) throw violation(`${frame.type} before it was admitted`)
    this.#hasGreeted = true
    if (frame.type === 'state') this.#keptByPeer = frame.partial && new Map(frame.partial)
    if (frame.type === 'probe') this.send({ type: 'pong' })
    else if (frame.type === 'pong') for (const settle of this.#probes) settle(true)
    else if (frame.type === 'refuse') this.close(`the other side closed the link: ${frame.reason}`, !frame.isRetriable)
    else if (frame.type === 'ack') this.#settle(frame)
    else if (frame.type === 'part') this.#assemble(frame)
    else if (frame.type === 'resume') this.#resume(frame)
    else this.#enqueue(frame as Received)
  }

  #settle(ack: FrameOf<'ack'>): void {
    const settle = this.#unacknowledged.get(ack.route)
    if (settle === undefined) throw violation('an ack without a batch')
    this.#unacknowledged.delete(ack.route)
    settle(ack)
  }

  /** Returns the bytes that the other side lacks. */
  #announce(route: number, { head, payloads }: OutgoingBatch): Buffer {
    if (payloads === undefined) return head
    const { digest, bytes } = payloads
    const skipped = Math.min(this.#keptByPeer?.get(digest) ?? 0, bytes.length)
    if (this.#keptByPeer !== undefined) this.send({ type: 'resume', route, digest, at: head.length, skipped })
    this.#keptByPeer?.delete(digest)
    return Buffer.concat([head, bytes.subarray(skipped)])
  }

  #resume({ route, digest, at, skipped }: FrameOf<'resume'>): void {
    if (this.#incoming.has(route)) throw tooEarly()
    const kept = this.#kept?.take(digest) ?? NO_BYTES
    // Other links may have displaced it since the greeting. The next connection starts over.
    if (kept.length < skipped) throw violation('the rest of a batch whose beginning is no longer kept')
    this.#partialBytes += skipped
    this.#incoming.set(route, { parts: [], isComplete: false, resume: { digest, at, skipped: kept.subarray(0, skipped) } })
  }

  #assemble({ route, isLast, bytes }: PartFrame): void {
    const batch = this.#incoming.get(route) ?? { parts: [], isComplete: false }
    if (batch.isComplete) throw tooEarly()
    this.#partialBytes += bytes.length
    if (this.#partialBytes > PARTIAL_BYTES_MAX) throw violation(`more than ${PARTIAL_BYTES_MAX} bytes of incomplete batches`)
    // A copy, so that a small part does not pin a large read buffer.
    batch.parts.push(Buffer.from(bytes))
    this.#incoming.set(route, batch)
    if (!isLast) return
    const whole = complete(batch)
    this.#partialBytes -= whole.length
    this.#enqueue({ type: 'batch', route, bytes: whole })
  }

  #enqueue(frame: Received): void {
    if (this.#queue.length >= QUEUED_MAX) throw violation('too many frames at once')
    this.#queue.push(frame)
    this.#wakeReader?.()
  }

  #tick(): void {
    this.#timer = this.#clock.after(TICK_MS, () => this.#tick())
    if (++this.#silentTicks >= SILENT_TICKS) this.close('the other side has stopped responding')
    else if (++this.#quietTicks >= PING_TICKS) this.send({ type: 'ping' })
  }
}

const tooEarly = (): Error => violation('a batch before the previous one was acknowledged')

/** Joins all bytes of the batch into its only part. */
function complete(batch: IncomingBatch): Buffer {
  const { resume } = batch
  let whole = Buffer.concat(batch.parts)
  if (resume !== undefined && resume.skipped.length > 0) {
    whole = Buffer.concat([whole.subarray(0, resume.at), resume.skipped, whole.subarray(resume.at)])
    resume.skipped = NO_BYTES
  }
  batch.parts = [whole]
  batch.isComplete = true
  return whole
}
