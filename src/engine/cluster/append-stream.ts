// SPDX-License-Identifier: Apache-2.0
// The stream that carries appends to the logs led by one peer. It is opened on demand, also after a failure.
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { AppendNumber } from '../log/append/append-number.ts'
import type { LeaderReply } from './append-lane.ts'
import { decodeReplies, encodeRequest } from './append-wire.ts'

/** The service that takes appends from other nodes, and its stream. */
export const LOG_SERVICE = 'Log'
export const WRITE_STREAM = 'write'

/** Minimum interval between connection attempts. */
const REOPEN_MS = 100

type ReplyCallback = (reply: LeaderReply) => void

interface Unanswered {
  readonly number: number
  reply: ReplyCallback
}

export class AppendStream implements DuplexListener {
  readonly #client: RpcClient
  readonly #node: NodeId
  readonly #clock: Clock
  /** A short array per log. A Map keyed by number would promote the batches to the old generation (D-837). */
  readonly #unanswered = new Map<LogId, Unanswered[]>()
  #stream: RpcDuplex | undefined
  #openedAtMs = Number.NEGATIVE_INFINITY

  constructor(client: RpcClient, node: NodeId, clock: Clock) {
    this.#client = client
    this.#node = node
    this.#clock = clock
  }

  append(log: LogId, number: Omit<AppendNumber, 'node'>, batch: RecordBatch, reply: ReplyCallback): void {
    const stream = this.#stream ?? this.#open()
    if (stream === undefined) {
      queueMicrotask(() => reply(LOST))
      return
    }
    let pending = this.#unanswered.get(log)
    if (pending === undefined) {
      pending = []
      this.#unanswered.set(log, pending)
    }
    const sentBefore = pending.find((other) => other.number === number.number)
    if (sentBefore === undefined) pending.push({ number: number.number, reply })
    else sentBefore.reply = reply
    stream.write(encodeRequest(log, number, batch))
  }

  /** Forgets a removed log, whose lane has failed its batches. */
  forget(log: LogId): void {
    this.#unanswered.delete(log)
  }

  close(): void {
    this.#stream?.end()
    this.#failPending()
  }

  onMessage(frame: Buffer): void {
    for (const { log, number, outcome } of decodeReplies(frame)) {
      const pending = this.#unanswered.get(log) ?? []
      const at = pending.findIndex((other) => other.number === number)
      if (at >= 0) pending.splice(at, 1)[0]?.reply(outcome)
    }
  }

  /** The lanes already bound the data in flight. */
  onDrain(): void {}

  onEnd(): void {
    this.#failPending()
  }

  #open(): RpcDuplex | undefined {
    const nowMs = this.#clock.monotonic()
    if (nowMs < this.#openedAtMs + REOPEN_MS) return undefined
    this.#openedAtMs = nowMs
    this.#stream = this.#client.duplex(this.#node, `${LOG_SERVICE}/${WRITE_STREAM}`, this)
    return this.#stream
  }

  #failPending(): void {
    this.#stream = undefined
    const lost = [...this.#unanswered.values()].flat()
    this.#unanswered.clear()
    for (const { reply } of lost) reply(LOST)
  }
}

const LOST: LeaderReply = Object.freeze({ kind: 'lost' })
