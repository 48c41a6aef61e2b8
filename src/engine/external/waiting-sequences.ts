// SPDX-License-Identifier: Apache-2.0
// The publisher sequences in batches that wait for an upload or a handover. A release must not overtake such a batch: it may be a retransmission,
// which the log would store again once it has forgotten the sequence.
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'

export class WaitingSequences {
  /** By publisher and sequence: resolves when every batch with that sequence has an outcome. */
  readonly #publishers = new Map<number, Map<number, Promise<unknown>>>()

  /** Returns the function to call when the batch has its outcome. */
  add(batch: RecordBatch): () => void {
    let settle = (): void => {}
    const settled = new Promise<void>((resolve) => {
      settle = resolve
    })
    const record = new RecordCursor()
    for (record.reset(batch); record.next(); ) if (record.sequence >= 0) this.#add(record.publisher, record.sequence, settled)
    return settle
  }

  /** Resolves when the current batches with this sequence, or with any of the publisher's, have outcomes. Undefined if there are none. */
  settled(publisher: number, sequence?: number): Promise<unknown> | undefined {
    const sequences = this.#publishers.get(publisher)
    return sequence === undefined ? sequences && Promise.all(sequences.values()) : sequences?.get(sequence)
  }

  #add(publisher: number, sequence: number, batchSettled: Promise<void>): void {
    const sequences = this.#publishers.get(publisher) ?? new Map<number, Promise<unknown>>()
    const earlier = sequences.get(sequence)
    const settled = earlier === undefined ? batchSettled : Promise.all([earlier, batchSettled])
    this.#publishers.set(publisher, sequences.set(sequence, settled))
    void settled.then(() => {
      if (sequences.get(sequence) !== settled) return
      sequences.delete(sequence)
      if (sequences.size === 0) this.#publishers.delete(publisher)
    })
  }
}
