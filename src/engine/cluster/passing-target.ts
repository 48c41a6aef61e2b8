// SPDX-License-Identifier: Apache-2.0
// Another node that has subscribers for what clients publish here and nobody stores.
import { byteCountOf, type Gathered } from '#base/binary/gathered'
import type { Clock, Timer } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { InterestTable } from '../interest/interest-table.ts'
import { decodeWants, encodeBatch, encodeProbing, encodeWanted, type FilterChange } from './passing-wire.ts'
import { WantedPart } from './wanted-part.ts'

/** What waits for a node that reads slowly. Above it messages are dropped: nobody has stored them, and nobody waits for them. */
const QUEUE_BYTES_MAX = 16 * 1024 * 1024
/** Stored messages wait so long for a node to take the passed ones before them. Well below the time that an election takes. */
const ECHO_MS_MAX = 500

interface Waiter {
  readonly probe: number
  readonly late: Timer
  readonly done: () => void
}

export class PassingTarget implements DuplexListener {
  readonly #stream: RpcDuplex
  readonly #clock: Clock
  /** A filter may be told of twice when a stream begins. */
  readonly #filters = new Set<string>()
  readonly #interest = new InterestTable()
  readonly #wanted = new WantedPart()
  readonly #dropped: Counter
  readonly #onEnd: (target: PassingTarget) => void
  #queue: Gathered[] = []
  #queueBytes = 0
  #isFull = false
  /** A batch was passed since the last probe. */
  #hasPassed = false
  #probe = 0
  #echo = 0
  #waiters: Waiter[] = []
  /** An echo did not come in time. The node is not waited for until it has answered all probes. */
  #isLate = false

  constructor(stream: RpcDuplex, clock: Clock, dropped: Counter, onEnd: (target: PassingTarget) => void) {
    this.#stream = stream
    this.#clock = clock
    this.#dropped = dropped
    this.#onEnd = onEnd
  }

  /** Passes on what the node wants of a batch. */
  offer(log: LogId, committed: RecordBatch): void {
    const batch = this.#wanted.of(committed, this.#interest)
    if (batch === undefined) return
    this.#hasPassed = true
    if (this.#isFull && this.#queueBytes + batch.bytes.length > QUEUE_BYTES_MAX) this.#dropped.add(batch.recordCount)
    else this.#send(encodeBatch(log, batch))
  }

  /** Resolves when the node has committed what was passed to it of these topics, or is not waited for any longer. Undefined when there is nothing to wait for. */
  taken(topics: readonly string[]): Promise<void> | undefined {
    if (!this.#interest.wantsAny(topics)) return undefined
    if (this.#hasPassed) this.#send(encodeProbing('probe', ++this.#probe))
    this.#hasPassed = false
    if (this.#isLate || this.#echo === this.#probe) return undefined
    return new Promise((done) => {
      const late = this.#clock.after(ECHO_MS_MAX, () => {
        this.#isLate = true
        this.#release(this.#probe)
      })
      this.#waiters.push({ probe: this.#probe, late, done })
    })
  }

  onMessage(frame: Buffer): void {
    const wants = decodeWants(frame)
    if ('filters' in wants) this.#change(wants)
    else if (wants.kind === 'probe') this.#send(encodeProbing('echo', wants.number))
    else {
      this.#echo = wants.number
      if (this.#echo === this.#probe) this.#isLate = false
      this.#release(this.#echo)
    }
  }

  #change({ kind, change, filters }: FilterChange): void {
    for (const filter of filters) {
      if (kind === 'drops') {
        if (this.#filters.delete(filter)) this.#interest.remove(filter)
      } else if (!this.#filters.has(filter)) {
        this.#filters.add(filter)
        this.#interest.add(filter)
      }
    }
    // What was committed before is not held back: it came before the subscription.
    this.#stream.write(encodeWanted(change))
  }

  onDrain(): void {
    this.#isFull = false
    let sent = 0
    while (!this.#isFull && sent < this.#queue.length) {
      const frame = this.#queue[sent++] as Gathered
      this.#queueBytes -= byteCountOf(frame)
      this.#isFull = !this.#stream.write(frame)
    }
    this.#queue = this.#queue.slice(sent)
  }

  onEnd(): void {
    this.#release(this.#probe)
    this.#onEnd(this)
  }

  /** Behind all that waits. */
  #send(frame: Gathered): void {
    if (!this.#isFull) this.#isFull = !this.#stream.write(frame)
    else {
      this.#queue.push(frame)
      this.#queueBytes += byteCountOf(frame)
    }
  }

  #release(upToProbe: number): void {
    const released = this.#waiters.filter(({ probe }) => probe <= upToProbe)
    this.#waiters = this.#waiters.slice(released.length)
    for (const { late, done } of released) {
      late.cancel()
      done()
    }
  }
}
