// SPDX-License-Identifier: Apache-2.0
// Compacts partitions one at a time, so that only one key map is in memory. It works in steps, so a long pass blocks neither retention
// nor purging.

import { isPlatformError, messageOf } from '#base/error'
import type { Counter } from '#base/port/metrics'
import type { EnginePorts } from '../engine-options.ts'
import { KEYS_MAX } from '../log/compaction/latest-positions.ts'
import { LogCompaction } from '../log/compaction/log-compaction.ts'
import type { WalResidence } from '../log/maintenance/segment-retention.ts'
import type { Unpacker } from '../log/read/unpacker.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { PartitionRegistry } from './partition-registry.ts'

export class Compactor {
  readonly #ports: EnginePorts
  readonly #registry: PartitionRegistry
  readonly #maintenance: Maintenance
  readonly #unpacker: Unpacker
  readonly #compactions = new WeakMap<StripeMachine, LogCompaction>()
  readonly #bytes: Counter
  /** The partitions whose erased values may remain in the write-ahead log. */
  readonly #erased = new Set<WalResidence>()
  #running: Promise<void> | undefined

  constructor(ports: EnginePorts, registry: PartitionRegistry, maintenance: Maintenance, unpacker: Unpacker) {
    this.#ports = ports
    this.#registry = registry
    this.#maintenance = maintenance
    this.#unpacker = unpacker
    this.#bytes = ports.metrics.counter('robustmq_engine_compaction_bytes_total', 'Bytes removed by the compaction of partitions.')
  }

  /** Starts a pass over all partitions unless one is running. The pass ends when maintenance stops. */
  start(): void {
    this.#running ??= this.#compactAll().then(
      () => {
        this.#running = undefined
      },
      (error: Error) => this.#ports.crash(error),
    )
  }

  /** Resolves after a pass that began after the call. */
  async run(): Promise<void> {
    await this.#running
    this.start()
    await this.#running
  }

  async #compactAll(): Promise<void> {
    const { kv, clock, logger } = this.#ports
    const { format } = this.#unpacker
    if (format === undefined) return
    for (const { machine, files, policy } of this.#registry.all()) {
      const rules = policy()?.compaction
      if (rules === undefined) continue
      const onErased = (): void => void (files.wal && this.#erased.add(files.wal))
      const deps = { kv, clock, files, onErased }
      const compaction = this.#compactions.get(machine) ?? new LogCompaction(machine, { ...deps, keysMax: KEYS_MAX })
      this.#compactions.set(machine, compaction)
      try {
        // Recheck the policy at each step, so that an operator can undo a mistake at once.
        const bytes = await compaction.run(rules, format, (work) =>
          this.#maintenance.step(async () => policy()?.compaction && (await work())),
        )
        this.#bytes.add(bytes)
        if (bytes > 0) logger.log('debug', 'compacted a log', { log: machine.log, bytes })
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (!machine.isAbandoned) logger.log('warn', 'log compaction failed; will retry', { log: machine.log, reason: messageOf(error) })
      }
    }
    await this.#eraseFromWal()
  }

  /** Erasing the write-ahead log compacts every group in it, so the partitions leave it first and never need that again. */
  async #eraseFromWal(): Promise<void> {
    for (const wal of this.#erased) await wal.leave()
    for (const wal of this.#erased) await this.#maintenance.step(() => wal.erase())
    this.#erased.clear()
  }
}
