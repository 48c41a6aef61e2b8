// SPDX-License-Identifier: Apache-2.0
// Time-slices a connection's input validation: the schema checks of pipelined payloads, and the filters of a very large packet.
import type { PacketReader } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import type { Inbound } from './inbound.ts'

const SLICE_MS = 10

export class ValidationPacer {
  readonly #context: MqttContext
  readonly #reader: PacketReader
  readonly #inbound: Inbound
  readonly #afterSlice: () => void
  /** Since the connection last yielded. */
  #spentMs = 0
  /** Calls of `suspendFor` whose work has not ended. */
  #waits = 0

  constructor(context: MqttContext, reader: PacketReader, inbound: Inbound, afterSlice: () => void) {
    this.#context = context
    this.#reader = reader
    this.#inbound = inbound
    this.#afterSlice = afterSlice
  }

  /** Suspends input after the current packet once the slice is used up. */
  charge(elapsedMs: number): void {
    this.#spentMs += elapsedMs
    if (this.#spentMs < SLICE_MS) return
    this.#reader.suspend()
    this.#inbound.suspend()
    const { clock, changes } = this.#context
    // Waits for the end of the next turn, so that other sockets are polled first.
    clock.endOfTurn(() => clock.endOfTurn(() => changes.run(() => this.runSlice())))
  }

  /** Suspends input after the current packet until `work` has ended. */
  suspendFor(work: Promise<void>): void {
    this.#waits++
    this.#reader.suspend()
    this.#inbound.suspend()
    void work.then(() => {
      this.#waits--
      this.runSlice()
    })
  }

  /** Handles buffered packets for one slice, and resumes the channel if none is left. */
  runSlice(): void {
    if (this.#waits > 0) return
    this.#spentMs = 0
    this.#reader.unsuspend()
    this.#afterSlice()
    if (this.#spentMs < SLICE_MS && this.#waits === 0) this.#inbound.unsuspend()
  }
}
