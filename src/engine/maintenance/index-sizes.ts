// SPDX-License-Identifier: Apache-2.0
// The disk space of each log's index: its rows in the store, and for a segment log its part of the index files.
//
// The store estimates a key range from its tables' own indexes, without reading a row. Estimates change only with the tables, so they are
// repeated only then, and only on demand.

import type { Clock } from '#base/port/clock'
import type { Kv } from '#base/port/kv'
import { bestEffort } from '#contract/http/preview'
import { INDEX_ROW_BYTES } from '#raft'
import { keysOfLog } from '../log/store/key-layout.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'

/** Thousands of logs take longer, and must not delay a node's report. */
const WAIT_MS_MAX = 250

export interface IndexSizePorts {
  readonly kv: Pick<Kv, 'tableBytes' | 'rangeBytes'>
  readonly clock: Clock
  readonly crash: (reason: Error) => void
}

export class IndexSizes {
  readonly #ports: IndexSizePorts
  readonly #machines: () => readonly StripeMachine[]
  /** Each log's estimate, and the size of all tables when it was made. */
  readonly #estimates = new WeakMap<StripeMachine, { readonly bytes: number; readonly tableBytes: number }>()
  #measuring: Promise<void> | undefined
  #isStopped = false

  constructor(ports: IndexSizePorts, machines: () => readonly StripeMachine[]) {
    this.#ports = ports
    this.#machines = machines
  }

  /** As of the last `refresh`. */
  of(machine: StripeMachine): number {
    return (this.#estimates.get(machine)?.bytes ?? 0) + indexFileBytesOf(machine)
  }

  /** Resolves when the estimates are current, or after a short time. Never rejects. */
  async refresh(): Promise<void> {
    const { kv, clock, crash } = this.#ports
    if (this.#isStopped) return
    const tableBytes = kv.tableBytes?.() ?? 0
    const stale = this.#machines().filter((machine) => (this.#estimates.get(machine)?.tableBytes ?? 0) !== tableBytes)
    if (stale.length === 0) return
    this.#measuring ??= this.#measure(stale, tableBytes).then(() => {
      this.#measuring = undefined
    }, crash)
    await bestEffort(clock, WAIT_MS_MAX, this.#measuring)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#measuring
  }

  async #measure(machines: readonly StripeMachine[], tableBytes: number): Promise<void> {
    for (const machine of machines) {
      const keys = machine.stored?.log.keys
      const hasReferences = machine.entries !== undefined && !machine.storesInline
      let bytes = 0
      for (const range of hasReferences ? [keysOfLog(machine.log)] : (keys?.withoutRuns ?? []))
        if (!this.#isStopped) bytes += (await this.#ports.kv.rangeBytes?.(range)) ?? 0
      this.#estimates.set(machine, { bytes, tableBytes })
    }
  }
}

/** An index file has a row for each Raft entry. Until retention has run, `neededFrom` is 0 and the number of records is the closer bound. */
export function indexFileBytesOf({ stored, neededFrom, start, end }: StripeMachine): number {
  const entries = (stored?.writer.writtenIndex ?? 0) - neededFrom
  return INDEX_ROW_BYTES * Math.max(0, Math.min(entries, end - start))
}
