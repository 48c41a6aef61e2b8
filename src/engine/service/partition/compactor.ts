// SPDX-License-Identifier: Apache-2.0
// Compacts the partitions of this node that ask for it, one after the other, so that the keys of one are in memory at a time. It works beside the rounds of retention, in steps: a
// long pass holds up neither these nor the search for room (D-807).
import { isPlatformError, messageOf } from '#base/error'
import type { Counter } from '#base/port/metrics'
import { LogCompaction } from '../../log/compaction/log-compaction.ts'
import type { Unpacker } from '../../log/read/unpacker.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { Upkeep } from '../care/upkeep.ts'
import type { EnginePorts } from '../engine-options.ts'
import type { PartitionCare } from './partition-care.ts'

export class Compactor {
  readonly #ports: EnginePorts
  readonly #care: PartitionCare
  readonly #upkeep: Upkeep
  readonly #unpacker: Unpacker
  readonly #compactions = new WeakMap<StripeMachine, LogCompaction>()
  readonly #bytes: Counter
  #isRunning = false

  constructor(ports: EnginePorts, care: PartitionCare, upkeep: Upkeep, unpacker: Unpacker) {
    this.#ports = ports
    this.#care = care
    this.#upkeep = upkeep
    this.#unpacker = unpacker
    this.#bytes = ports.metrics.counter('robustmq_engine_compaction_bytes_total', 'Bytes removed by the compaction of partitions.')
  }

  /** Looks at all partitions, unless the look before is still under way. It ends with the upkeep. */
  begin(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#compactAll().then(
      () => {
        this.#isRunning = false
      },
      (error: Error) => this.#ports.crash(error),
    )
  }

  async #compactAll(): Promise<void> {
    const { kv, clock, logger } = this.#ports
    const { format } = this.#unpacker
    if (format === undefined) return
    for (const { machine, files, keeping } of this.#care.all()) {
      const rules = keeping()?.compaction
      if (rules === undefined) continue
      const compaction = this.#compactions.get(machine) ?? new LogCompaction(machine, { kv, clock, files })
      this.#compactions.set(machine, compaction)
      try {
        // What an operator has just changed holds at once: the policy may have been a mistake.
        const bytes = await compaction.run(rules, format, (work) => this.#upkeep.step(async () => keeping()?.compaction && (await work())))
        this.#bytes.add(bytes)
        if (bytes > 0) logger.log('debug', 'compacted a log', { log: machine.log, bytes })
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (!machine.isAbandoned) logger.log('warn', 'a log is not compacted for now', { log: machine.log, reason: messageOf(error) })
      }
    }
  }
}
