// SPDX-License-Identifier: Apache-2.0
// Forwards locally published, unstored messages to one peer that has subscribers for them.

import { waitAtMost } from '#base/async/deadline'
import { byteCountOf, type Gathered } from '#base/binary/gathered'
import type { Clock, Timer } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import { PeerInterest } from '../interest/peer-interest.ts'
import { tenantOfMemoryLog } from '../log/tenant-name.ts'
import { BatchFilter } from './batch-filter.ts'
import {
  decodeSubscriberFrame,
  encodeBatch,
  encodeConfirmation,
  encodeProbing,
  encodeSyncing,
  type FilterChange,
} from './forwarding-wire.ts'

/** Queue limit for a slow peer. Further messages are dropped, because forwarding is best effort. */
const QUEUE_BYTES_MAX = 16 * 1024 * 1024
/** How long a stored message waits for the peer to commit earlier forwarded ones. Well below the election timeout. */
const ECHO_MS_MAX = 500
/** How long a will message waits for the peer to deliver it. */
const SYNC_MS_MAX = 1_000

interface Waiter {
  readonly probe: number
  readonly timeout: Timer
  readonly done: () => void
}

export class ForwardingTarget implements DuplexListener {
  readonly #stream: RpcDuplex
  readonly #clock: Clock
  readonly #interest: PeerInterest
  readonly #batchFilter = new BatchFilter()
  readonly #dropped: Counter
  readonly #onEnd: (target: ForwardingTarget) => void
  #queue: Gathered[] = []
  #queueBytes = 0
  #isFull = false
  /** A batch was forwarded since the last probe. */
  #hasForwarded = false
  #probe = 0
  #echo = 0
  #waiters: Waiter[] = []
  /** An echo timed out. Nothing waits for the peer until it has answered all probes. */
  #isLate = false
  #sync = 0
  /** The unanswered syncs by number, oldest first. */
  readonly #syncs = new Map<number, { readonly sinceMs: number; readonly done: () => void }>()

  constructor(stream: RpcDuplex, clock: Clock, dropped: Counter, onEnd: (target: ForwardingTarget) => void) {
    this.#stream = stream
    this.#clock = clock
    this.#interest = new PeerInterest(clock)
    this.#dropped = dropped
    this.#onEnd = onEnd
  }

  wants(tenant: TenantId, topic: string): boolean {
    return this.#interest.of(tenant)?.wants(topic) === true
  }

  /** Forwards the records that match the peer's filters. */
  offer(log: LogId, committed: RecordBatch): void {
    const interest = this.#interest.of(tenantOfMemoryLog(log))
    const batch = interest && this.#batchFilter.of(committed, interest)
    if (batch === undefined) return
    this.#hasForwarded = true
    if (this.#isFull && this.#queueBytes + batch.bytes.length > QUEUE_BYTES_MAX) this.#dropped.add(batch.recordCount)
    else this.#send(encodeBatch(log, batch))
  }

  /** Resolves when the peer has committed the forwarded messages of these topics, or on timeout. Undefined if none are pending. */
  whenCommitted(tenant: TenantId, topics: readonly string[]): Promise<void> | undefined {
    if (this.#interest.of(tenant)?.wantsAny(topics) !== true) return undefined
    if (this.#hasForwarded) this.#send(encodeProbing('probe', ++this.#probe))
    this.#hasForwarded = false
    if (this.#isLate || this.#echo === this.#probe) return undefined
    return new Promise((done) => {
      const timeout = this.#clock.after(ECHO_MS_MAX, () => {
        this.#isLate = true
        this.#release(this.#probe)
      })
      this.#waiters.push({ probe: this.#probe, timeout, done })
    })
  }

  /** Resolves when the peer has delivered what the stored log has committed, or on timeout. Nothing waits behind an overdue request. */
  async whenDelivered(log: LogId): Promise<void> {
    const nowMs = this.#clock.monotonic()
    const [oldest] = this.#syncs.values()
    if (oldest !== undefined && nowMs - oldest.sinceMs >= SYNC_MS_MAX) return
    const number = ++this.#sync
    const synced = new Promise<void>((done) => this.#syncs.set(number, { sinceMs: nowMs, done }))
    // The request may bypass the queue, which has only unstored messages.
    this.#stream.write(encodeSyncing({ kind: 'sync', number, log }))
    await waitAtMost(this.#clock, SYNC_MS_MAX, synced)
  }

  onMessage(frame: Buffer): void {
    const message = decodeSubscriberFrame(frame)
    if ('filters' in message) this.#change(message)
    else if (message.kind === 'probe') this.#send(encodeProbing('echo', message.number))
    else if ('log' in message) {
      this.#syncs.get(message.number)?.done()
      this.#syncs.delete(message.number)
    } else {
      this.#echo = message.number
      if (this.#echo === this.#probe) this.#isLate = false
      this.#release(this.#echo)
    }
  }

  #change({ kind, change, filters }: FilterChange): void {
    this.#interest.change(kind, filters)
    // The confirmation may bypass the queue, whose messages predate the subscription.
    this.#stream.write(encodeConfirmation(change))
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
    for (const { done } of this.#syncs.values()) done()
    this.#onEnd(this)
  }

  /** Sends a frame after everything already queued. */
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
    for (const { timeout, done } of released) {
      timeout.cancel()
      done()
    }
  }
}
