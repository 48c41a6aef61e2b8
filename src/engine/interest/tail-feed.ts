// SPDX-License-Identifier: Apache-2.0
// Hands committed batches to the broker, if it wants any of their topics (D4), and to the consumers of shared groups. Packed records are unpacked once for all of them, and only if one of them wants the topic.
import { assert } from '#base/assert'
import type { LogId, Position, TailSink } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { Unpacker } from '../log/read/unpacker.ts'
import type { CommitListener } from '../log/stripe-machine.ts'
import { InterestTable } from './interest-table.ts'
import { ShareTable } from './share-table.ts'

export class TailFeed implements CommitListener {
  readonly interest = new InterestTable()
  readonly shares = new ShareTable()
  readonly unpacker = new Unpacker()
  #sink: TailSink | undefined

  attach(sink: TailSink): void {
    assert(this.#sink === undefined, 'an in-process engine has one client')
    this.#sink = sink
  }

  onCommitted(log: LogId, batch: RecordBatch): void {
    if (!batch.hasPacked) this.#hand(log, batch)
    else if (this.interest.wantsAny(batch.topics) || this.shares.wantsAny(batch.topics))
      for (const messages of this.unpacker.plain(log, batch)) this.#hand(log, messages)
  }

  #hand(log: LogId, batch: RecordBatch): void {
    if (this.#sink !== undefined && this.interest.wantsAny(batch.topics)) this.#sink.onCommitted(log, batch)
    this.shares.onCommitted(log, batch)
  }

  onSkipped(log: LogId, from: Position): void {
    this.#sink?.onSkipped?.(log, from)
    this.shares.onSkipped(log, from)
  }
}
