// SPDX-License-Identifier: Apache-2.0
// The number of dead letters that wait for each connector. Replays and retention lower it, so it is counted in the logs.
import { Measurement } from '#base/async/measurement'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Connectors } from '../run/connectors.ts'

/** A list of connectors waits this long for the counts. */
const WAIT_MS = 500

export class DeadLetterCounts {
  readonly #connectors: Pick<Connectors, 'deadLetterReader'>
  readonly #measurement: Measurement<ReadonlyMap<string, number>>
  #names: readonly string[] = []

  constructor(clock: Clock, connectors: Pick<Connectors, 'deadLetterReader'>) {
    this.#connectors = connectors
    this.#measurement = new Measurement<ReadonlyMap<string, number>>(clock, new Map(), () => this.#count())
  }

  /** `names` are all connectors that have ever had a dead letter. The result lacks those that are not counted yet, or cannot be. */
  async of(names: readonly string[]): Promise<ReadonlyMap<string, number>> {
    this.#names = names
    return names.length === 0 ? new Map() : (await this.#measurement.read(WAIT_MS)).value
  }

  async *#count(): AsyncGenerator<ReadonlyMap<string, number>, void> {
    const counts = new Map<string, number>()
    for (const name of this.#names) {
      const locations = await this.#connectors.deadLetterReader(name).locations().catch(ignoreFailure)
      yield locations === undefined ? counts : counts.set(name, locations.size)
    }
  }
}
