// SPDX-License-Identifier: Apache-2.0
// The duties of a log's leader towards intake objects: it releases the pointers that are packed, closes sealed epochs, and unpins an
// epoch once it is closed and all its pointers are released (D-2020).
import type { Probe } from '#base/port/probe'
import type { Position } from '#contract/client/engine-client'
import type { IntakeEpochs, Pin } from '../../external/intake-epochs.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'

export class EpochCloser {
  readonly #probe: Probe
  readonly #epochs: IntakeEpochs

  constructor(probe: Probe, epochs: IntakeEpochs) {
    this.#probe = probe
    this.#epochs = epochs
  }

  async release(stripe: Stripe): Promise<void> {
    const to = releasableTo(stripe.machine)
    if (to <= stripe.machine.tables.intake.unreleasedFrom) return
    await stripe.changeIntake({ kind: 'release', to })
    this.#probe.reached('engine.intake.released')
  }

  /** `pin` is one of the log's, and its epoch is sealed. */
  async unpin(stripe: Stripe, pin: Pin): Promise<void> {
    const { intake } = stripe.machine.tables
    const owner = await this.#epochs.owner()
    if (intake.needs(owner, pin.epoch)) return
    if (intake.closedBefore(owner) <= pin.epoch) {
      await stripe.changeIntake({ kind: 'close', owner, before: pin.epoch + 1 })
      this.#probe.reached('engine.intake.closed')
    }
    // Batches that were in flight precede the closing, and are in the table now.
    if (intake.needs(owner, pin.epoch)) return
    await this.#epochs.unpin(pin)
    this.#probe.reached('engine.intake.unpinned')
  }
}

/**
 * How far the log's series have come, counting only packs that this replica has confirmed. Each series takes all topics of the log. The
 * trim position is no substitute, because it can be inside a record.
 */
function releasableTo({ archive, tables, start }: StripeMachine): Position {
  let packedTo = Math.max(tables.intake.unreleasedFrom, start)
  for (const { from, safeTo } of archive.series) if (from <= packedTo) packedTo = Math.max(packedTo, safeTo)
  return Math.min(packedTo, archive.unarchivedFrom)
}
