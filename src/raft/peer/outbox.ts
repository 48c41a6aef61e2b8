// SPDX-License-Identifier: Apache-2.0
// Batches one turn's outgoing messages into one frame per peer and traffic class, so the heartbeats of all groups share a frame.
import { assertNever } from '#base/assert'
import type { Clock, Timer } from '#base/port/clock'
import type { PeerTransport, TrafficClass } from '#base/port/peer-transport'
import type { NodeId } from '../core/message.ts'
import { encodeFrame } from '../wire/message-codec.ts'
import type { FrameMessage } from '../wire/peer-message.ts'

/** Approximate frame size limit, so that no frame blocks its receiver for long. */
const FRAME_BYTES = 1 << 20

/** The longest that a non-urgent message waits for a frame to its peer. */
const HELD_MS_MAX = 20
/** Half of a leader's in-flight window, so that delayed acknowledgements never stall it. */
const HELD_MAX = 32

interface Envelope {
  messages: FrameMessage[]
  bytes: number
}

export class Outbox {
  readonly #transport: PeerTransport
  // Replaced by each flush: a cleared Map would keep the sent entries alive until a full collection (D-1404).
  #control = new Map<NodeId, Envelope>()
  #append = new Map<NodeId, Envelope>()
  readonly #clock: Clock
  readonly #held = new Map<NodeId, FrameMessage[]>()
  #timer: Timer | undefined

  constructor(transport: PeerTransport, clock: Clock) {
    this.#transport = transport
    this.#clock = clock
  }

  /** Delays a control message until the next frame to the peer, or the next tick. Order within the class is preserved. */
  holdUntilTick(to: NodeId, message: FrameMessage): void {
    const held = this.#held.get(to)
    if (this.#control.has(to) || (held?.length ?? 0) >= HELD_MAX) this.push(to, message)
    else if (held === undefined) this.#held.set(to, [message])
    else held.push(message)
  }

  /** Like `holdUntilTick`, for HELD_MS_MAX at most. */
  hold(to: NodeId, message: FrameMessage): void {
    this.holdUntilTick(to, message)
    if (this.#held.has(to)) this.#timer ??= this.#clock.after(HELD_MS_MAX, this.#sendHeld)
  }

  /** The next `flush` sends the delayed messages, in one frame with the heartbeats of this tick. */
  tick(): void {
    for (const to of this.#held.keys()) for (const message of this.#takeHeld(to)) this.push(to, message)
  }

  /** Drops the delayed messages. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#held.clear()
  }

  push(to: NodeId, message: FrameMessage): void {
    const bytes = bulkBytes(message)
    const traffic = bytes === 0 ? 'control' : 'append'
    const envelopes = traffic === 'control' ? this.#control : this.#append
    let envelope = envelopes.get(to)
    if (envelope === undefined) {
      envelope = { messages: traffic === 'control' ? this.#takeHeld(to) : [], bytes: 0 }
      envelopes.set(to, envelope)
    }
    envelope.messages.push(message)
    envelope.bytes += bytes
    if (envelope.bytes >= FRAME_BYTES) {
      envelopes.delete(to)
      this.#send(to, traffic, envelope)
    }
  }

  /** Sends everything pushed since the last call. */
  flush(): void {
    this.#control = this.#flush('control', this.#control)
    this.#append = this.#flush('append', this.#append)
  }

  #takeHeld(to: NodeId): FrameMessage[] {
    const held = this.#held.get(to) ?? []
    this.#held.delete(to)
    return held
  }

  readonly #sendHeld = (): void => {
    this.#timer = undefined
    for (const to of this.#held.keys()) this.#send(to, 'control', { messages: this.#takeHeld(to), bytes: 0 })
  }

  /** Returns an empty map for the next messages. */
  #flush(traffic: TrafficClass, envelopes: Map<NodeId, Envelope>): Map<NodeId, Envelope> {
    for (const [to, envelope] of envelopes) this.#send(to, traffic, envelope)
    return envelopes.size === 0 ? envelopes : new Map()
  }

  #send(to: NodeId, traffic: TrafficClass, { messages }: Envelope): void {
    this.#transport.send(to, traffic, encodeFrame(messages))
  }
}

/** Positive for appends and proposals, which use a separate traffic class so that they cannot delay elections and reads. */
function bulkBytes(message: FrameMessage): number {
  switch (message.kind) {
    case 'proposeRequest':
      return message.data.length + 1
    // Shares a frame with the entry that it announces.
    case 'proposeResponse':
      return 1
    case 'consensus': {
      if (message.message.kind !== 'appendRequest') return 0
      let bytes = 1
      for (const entry of message.message.entries) bytes += entry.data.length
      return bytes
    }
    case 'readRequest':
    case 'readResponse':
    case 'stateHash':
    case 'nodeHeartbeat':
    case 'nodeHeartbeatResponse':
    case 'slowDisk':
    case 'diskLatency':
      return 0
    default:
      return assertNever(message)
  }
}
