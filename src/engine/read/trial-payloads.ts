// SPDX-License-Identifier: Apache-2.0
// Reads the payloads of a trial copy whose intake objects the original has deleted. Any other restored cluster packs them from the
// original's packs, but a trial copy writes nothing, so each node that serves a reader takes them from there itself.
import { BoundedMap } from '#base/collection/bounded-map'
import { ignoreFailure, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Metrics } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import type { LogId } from '#contract/client/engine-client'
import type { Archives } from '#contract/client/pack-store'
import type { RecordBatch } from '#contract/record/record-batch'
import { type InheritedContext, InheritedPayloads } from '../archive/intake/inherited-payloads.ts'
import { PackReader } from '../archive/pack/pack-reader.ts'
import type { ExternalStores } from '../external/external-stores.ts'
import type { Payloads } from '../log/read/payloads.ts'

const LISTED_LOGS_MAX = 256
const NO_SERIES = { add: () => {}, observe: () => {} }
/** The series of the pack cache belong to the node's own reader. */
const UNMETERED: Metrics = { counter: () => NO_SERIES, gauge: () => {}, histogram: () => NO_SERIES }

export class TrialPayloads {
  readonly #payloads: Payloads
  readonly #packs: PackReader
  readonly #context: InheritedContext
  readonly #inherited = new BoundedMap<LogId, InheritedPayloads>(LISTED_LOGS_MAX)

  constructor({ clock, logger }: Pick<Ports, 'clock' | 'logger'>, archives: Archives, stores: ExternalStores, payloads: Payloads) {
    this.#payloads = payloads
    this.#packs = new PackReader({ clock, logger, disk: undefined, metrics: UNMETERED }, () => 0)
    this.#context = { archives, packs: this.#packs, access: { use: async (name, _work, call) => await call(stores.named(name)) } }
  }

  /** Undefined if a payload is in neither place, or a store fails. */
  async resolve(log: LogId, batches: readonly RecordBatch[]): Promise<readonly RecordBatch[] | undefined> {
    const inherited = this.#inherited.get(log) ?? new InheritedPayloads(this.#context, log)
    this.#inherited.set(log, inherited)
    const resolved: RecordBatch[] = []
    for (const batch of batches) {
      const one = await this.#resolveOne(batch, inherited).catch(ignoreFailure)
      if (one === undefined) {
        // The original may have written the pack since the listing.
        this.#inherited.delete(log)
        return undefined
      }
      resolved.push(one)
    }
    return resolved
  }

  stop(): Promise<void> {
    return this.#packs.stop()
  }

  async #resolveOne(batch: RecordBatch, inherited: InheritedPayloads): Promise<RecordBatch | undefined> {
    try {
      return (await this.#payloads.resolve([batch]))[0]
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
      return await inherited.resolve(batch)
    }
  }
}
