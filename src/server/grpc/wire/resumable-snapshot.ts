// SPDX-License-Identifier: Apache-2.0
// Carries the parts of a snapshot (snapshot-stream.ts) over a series of wires, so that a broken connection repeats only the
// parts that were lost (D-2882).
//
//   sender   := opening part*        opening := transfer id u32 | parts known to be consumed u32
//   receiver := ack*                 ack     := parts consumed u32 | parts received u32
//
// The parts begin after those that the wire's first ack reports. The receiver ends or fails the wire to report the outcome, and the
// sender ends it to cancel.
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcPeer } from '#contract/client/cluster/rpc'
import { malformed } from '#contract/proto/message-codec'
import { WINDOW_BYTES } from '../grpc-options.ts'
import { toPeerError } from './status.ts'
import type { ClientWire, ServerWire, Wire } from './wire.ts'

export const RESUMABLE_SNAPSHOT_CALL = 'Peer/ResumableSnapshot'

/** How long both sides wait for the next connection. Meanwhile the transfer keeps its slot, and a new leader cannot send its own. */
const RESUME_MS = 20_000
const RETRY_MS = 250
const NUMBER_BYTES = 4

export class OutgoingSnapshot {
  readonly #clock: Clock
  readonly #id: number
  readonly #connect: () => Promise<ClientWire>
  readonly #unacknowledged: Buffer[] = []
  #acknowledgedCount = 0
  #wire: ClientWire | undefined
  /** The receiver has said where the current wire continues. */
  #isPositioned = false
  /** Set from a break until the receiver answers again. */
  #brokenAtMs: number | undefined
  #failure: PlatformError | undefined
  #isAccepted = false
  #wake: (() => void) | undefined

  /** `id` is unique within this process. */
  constructor(clock: Clock, id: number, connect: () => Promise<ClientWire>) {
    this.#clock = clock
    this.#id = id
    this.#connect = connect
  }

  /** Resolves when the receiver has accepted the snapshot. Rejects with the receiver's error, `unreachable` or an error from `parts`. */
  async send(wire: ClientWire, parts: AsyncIterable<Buffer>): Promise<void> {
    this.#attach(wire)
    try {
      for await (const part of parts) {
        await this.#until(() => this.#isAccepted || bytesOf(this.#unacknowledged) < WINDOW_BYTES)
        if (this.#isAccepted) return
        this.#unacknowledged.push(part)
        if (this.#isPositioned) write(this.#wire, part)
        // A busy receiver refuses at once, and is asked often. That must not cost a window of chunks each time.
        await this.#until(() => this.#isAccepted || this.#acknowledgedCount > 0)
      }
      await this.#until(() => this.#isAccepted)
    } finally {
      this.#wire?.end()
    }
  }

  /** Keeps the transfer connected while it waits. */
  async #until(holds: () => boolean): Promise<void> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure
      if (this.#wire === undefined) await this.#reconnect()
      else if (holds()) return
      else
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
    }
  }

  async #reconnect(): Promise<void> {
    await sleep(this.#clock, RETRY_MS)
    try {
      this.#attach(await this.#connect())
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#onBreak(error)
    }
  }

  #attach(wire: ClientWire): void {
    this.#wire = wire
    this.#isPositioned = false
    wire.listen({
      onMessage: (ack) => this.#onAck(ack),
      onEnd: () => {
        this.#isAccepted = true
        this.#wake?.()
      },
      onBreak: (error) => this.#onBreak(error),
    })
    write(wire, encodeNumbers(this.#id, this.#acknowledgedCount))
  }

  #onAck(ack: Buffer): void {
    this.#brokenAtMs = undefined
    if (ack.length !== 2 * NUMBER_BYTES) this.#failure = malformed('a snapshot has an invalid acknowledgement')
    else {
      this.#acknowledgedCount += this.#unacknowledged.splice(0, ack.readUInt32BE() - this.#acknowledgedCount).length
      const missing = this.#isPositioned ? [] : this.#unacknowledged.slice(ack.readUInt32BE(NUMBER_BYTES) - this.#acknowledgedCount)
      for (const part of missing) write(this.#wire, part)
      this.#isPositioned = true
    }
    this.#wake?.()
  }

  #onBreak(error: PlatformError): void {
    const nowMs = this.#clock.monotonic()
    this.#wire = undefined
    this.#brokenAtMs ??= nowMs
    const mayPass = error.code === ERROR_CODES.unreachable && error.detail['isRefused'] !== true
    if (!mayPass || nowMs - this.#brokenAtMs >= RESUME_MS) this.#failure = error
    this.#wake?.()
  }
}

type Receive = (from: NodeId, parts: AsyncIterable<Buffer>) => Promise<void>

export class IncomingSnapshots {
  readonly #clock: Clock
  readonly #receive: Receive
  /** By the sender's incarnation and the transfer id. */
  readonly #transfers = new Map<string, IncomingSnapshot>()

  constructor(clock: Clock, receive: Receive) {
    this.#clock = clock
    this.#receive = receive
  }

  serve(wire: ServerWire, peer: RpcPeer): void {
    let transfer: IncomingSnapshot | undefined
    wire.listen({
      onMessage: (message) => {
        if (transfer === undefined) transfer = this.#open(wire, peer, message)
        else transfer.add(message)
      },
      onEnd: () => (transfer === undefined ? wire.end() : transfer.abort()),
      onBreak: () => transfer?.detach(),
    })
    wire.accept()
  }

  /** Gives up the transfers from one node, or from all. */
  abort(from?: NodeId): void {
    for (const transfer of this.#transfers.values()) if (from === undefined || transfer.from === from) transfer.abort()
  }

  #open(wire: ServerWire, { nodeId, bootEpoch }: RpcPeer, opening: Buffer): IncomingSnapshot | undefined {
    if (opening.length !== 2 * NUMBER_BYTES) return void wire.fail(malformed('a snapshot has an invalid opening'))
    const key = `${nodeId} ${bootEpoch} ${opening.readUInt32BE()}`
    const first = opening.readUInt32BE(NUMBER_BYTES)
    const known = this.#transfers.get(key)
    const transfer = known ?? new IncomingSnapshot(this.#clock, nodeId)
    if (!transfer.attach(wire, first)) return void wire.fail(givenUp())
    if (known !== undefined) return known
    this.#transfers.set(key, transfer)
    void this.#receive(nodeId, transfer.parts())
      .then(() => undefined, toPeerError)
      .then((error) => {
        this.#transfers.delete(key)
        transfer.finish(error)
      })
    return transfer
  }
}

class IncomingSnapshot {
  readonly from: NodeId
  readonly #clock: Clock
  readonly #queue: Buffer[] = []
  #consumedCount = 0
  #wire: ServerWire | undefined
  #expiry: Timer | undefined
  #isOver = false
  #wake: (() => void) | undefined

  constructor(clock: Clock, from: NodeId) {
    this.#clock = clock
    this.from = from
  }

  /** Ends early if the transfer is given up. */
  async *parts(): AsyncGenerator<Buffer, void> {
    while (this.#queue.length > 0 || !this.#isOver) {
      const [part] = this.#queue
      if (part === undefined)
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      else {
        yield part
        this.#queue.shift()
        this.#consumedCount++
        this.#acknowledge()
      }
    }
  }

  /** False if the transfer is over, or needs parts before `first`, which the sender has dropped. */
  attach(wire: ServerWire, first: number): boolean {
    if (this.#isOver || first > this.#consumedCount) return false
    this.#expiry?.cancel()
    // The sender may have noticed the break first.
    this.#wire?.fail(givenUp())
    this.#wire = wire
    this.#acknowledge()
    return true
  }

  add(part: Buffer): void {
    if (bytesOf(this.#queue) >= WINDOW_BYTES) this.finish(malformed('a snapshot exceeded its flow-control window'))
    else this.#queue.push(part)
    this.#wake?.()
  }

  detach(): void {
    this.#wire = undefined
    if (!this.#isOver) this.#expiry = this.#clock.after(RESUME_MS, () => this.abort())
  }

  abort(): void {
    this.finish(givenUp())
  }

  finish(error: PlatformError | undefined): void {
    this.#isOver = true
    this.#expiry?.cancel()
    if (error === undefined) this.#wire?.end()
    else this.#wire?.fail(error)
    this.#wire = undefined
    this.#wake?.()
  }

  #acknowledge(): void {
    write(this.#wire, encodeNumbers(this.#consumedCount, this.#consumedCount + this.#queue.length))
  }
}

const givenUp = (): PlatformError => new PlatformError(ERROR_CODES.notFound, 'the receiver has given up the snapshot')

const bytesOf = (parts: readonly Buffer[]): number => parts.reduce((sum, { length }) => sum + length, 0)

/** The acknowledgements limit what is in flight, so the wire's own backpressure is not needed. */
const write = (wire: Wire | undefined, message: Buffer): void => void wire?.write(message, () => {})

function encodeNumbers(...numbers: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(numbers.length * NUMBER_BYTES)
  for (const [at, number] of numbers.entries()) bytes.writeUInt32BE(number, at * NUMBER_BYTES)
  return bytes
}
