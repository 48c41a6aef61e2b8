// SPDX-License-Identifier: Apache-2.0
// Queries and releases, across all logs, the sequences that deduplicate a publisher's retransmissions.
import type { LogId } from '#contract/client/engine-client'
import type { Stripe } from '../log/stripe.ts'

export interface SequenceLogs {
  readonly get: (log: LogId) => Stripe | undefined
  /** Resolves with the logs once they have caught up. Rejects with notReady or stopping. */
  readonly caughtUp: () => Promise<readonly Stripe[]>
  /** Resolves with true if the log may have applied more entries. */
  readonly catchUp: (log: LogId) => Promise<boolean>
}

export class PublisherSequences {
  readonly #logs: SequenceLogs

  constructor(logs: SequenceLogs) {
    this.#logs = logs
  }

  release(publisher: number, sequence: number, log: LogId | undefined, epoch = 0): Promise<boolean> {
    return log === undefined ? this.#releaseAnywhere(publisher, sequence, epoch) : this.#releaseIn(log, publisher, sequence, epoch)
  }

  async forget(publishers: readonly number[]): Promise<void> {
    const holders = (await this.#logs.caughtUp()).filter(({ machine }) =>
      publishers.some((publisher) => machine.tables.sequences.knows(publisher)),
    )
    await Promise.all(holders.map((stripe) => stripe.forget(publishers)))
  }

  async unreleased(publisher: number): Promise<readonly { readonly sequence: number; readonly log: LogId }[]> {
    const holders = (await this.#logs.caughtUp()).filter(({ machine }) => machine.tables.sequences.knows(publisher))
    return holders.flatMap(({ machine }) =>
      machine.tables.sequences.committed(publisher, machine.end).map((sequence) => ({ sequence, log: machine.log })),
    )
  }

  async #releaseIn(log: LogId, publisher: number, sequence: number, epoch: number): Promise<boolean> {
    const stripe = this.#logs.get(log)
    if (stripe === undefined) return false
    if (await stripe.release(publisher, sequence, epoch)) return true
    // Another node may lead the log, and have stored the message a moment ago.
    return (await this.#logs.catchUp(log)) && (await stripe.release(publisher, sequence, epoch))
  }

  async #releaseAnywhere(publisher: number, sequence: number, epoch: number): Promise<boolean> {
    const holders = (await this.#logs.caughtUp()).filter(
      ({ machine }) => machine.tables.sequences.position(publisher, sequence) !== undefined,
    )
    const known = await Promise.all(holders.map((stripe) => stripe.release(publisher, sequence, epoch)))
    return known.includes(true)
  }
}
