// SPDX-License-Identifier: Apache-2.0
// Warms up and measures one row on one set of brokers.
import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PerfTools, Run } from './perf-tools.ts'
import { jsonRecords, type Row } from './rows.ts'
import type { Brokers } from './systems.ts'

export interface Result {
  readonly row: string
  readonly recordsPerSecond: number
  readonly p99Ms: number | undefined
  readonly cpuUsPerRecord: number
  readonly residentMiB: number
}

export interface Bench {
  readonly tools: PerfTools
  readonly brokers: Brokers
  /** For payload files. */
  readonly directory: string
}

/** The first run must write to every partition, because that creates its files. */
const FIRST_RUN_BYTES = 4 * 1024 * 1024
const FIRST_LONE_RECORDS = 500
/** Limits how far a short run's rate is extrapolated. */
const GROWTH_MAX = 8

/** A new topic with the load of a row. */
export class Workload {
  readonly #bench: Bench
  readonly #row: Row
  readonly #topic = `bench-${randomUUID()}`
  #records = 0
  #recordsPerSecond = 0

  constructor(bench: Bench, row: Row) {
    this.#bench = bench
    this.#row = row
  }

  /** Creates the topic, and produces at full speed in growing runs, which also find the rate. */
  async warmUp(seconds: number): Promise<void> {
    const { tools, brokers, directory } = this.#bench
    const { partitions, recordBytes, rate, isJson } = this.#row
    await tools.createTopic(brokers.bootstrap, this.#topic, partitions, brokers.pids.length)
    if (isJson) writeFileSync(join(directory, this.#topic), jsonRecords(recordBytes))
    let { records } = await this.#produce(rate === undefined ? FIRST_RUN_BYTES / recordBytes : FIRST_LONE_RECORDS)
    for (let leftSeconds = seconds; leftSeconds > seconds / 4; ) {
      records = Math.min(GROWTH_MAX * records, Math.max(records, leftSeconds * this.#recordsPerSecond))
      leftSeconds -= (await this.#produce(records)).seconds
    }
  }

  /** The tool takes a count of records. If the warm-up has underestimated the rate by half, the run is repeated with more. */
  async measureProducer(seconds: number): Promise<Result> {
    const { name, rate } = this.#row
    for (;;) {
      const perSecond = rate ?? this.#recordsPerSecond
      const result = await this.#measure(`produce ${name}`, () => this.#produce(seconds * perSecond, rate))
      if (result.recordsPerSecond < 2 * perSecond) return result
    }
  }

  /** Reads the whole topic as often as fits into the time, and at least once. */
  measureConsumer(seconds: number): Promise<Result> {
    const { tools, brokers } = this.#bench
    return this.#measure(`consume ${this.#row.name}`, async () => {
      const total = { records: 0, seconds: 0 }
      const endMs = performance.now() + seconds * 1000
      do {
        const run = await tools.consume(brokers.bootstrap, this.#topic, this.#records)
        total.records += run.records
        total.seconds += run.seconds
      } while (performance.now() < endMs)
      return total
    })
  }

  /** Idle partitions would add to the cost of later rows. */
  deleteTopic(): Promise<void> {
    return this.#bench.tools.deleteTopic(this.#bench.brokers.bootstrap, this.#topic)
  }

  async #measure(row: string, run: () => Promise<Run>): Promise<Result> {
    const { brokers, directory } = this.#bench
    // Otherwise the kernel writes an earlier run's pages during this one.
    execFileSync('sync', ['--file-system', directory])
    const beforeUs = await brokers.settledCpuUs()
    const { records, seconds, p99Ms } = await run()
    const residentMiB = brokers.residentMiB.now
    const cpuUsPerRecord = ((await brokers.settledCpuUs()) - beforeUs) / records
    return { row, recordsPerSecond: records / seconds, p99Ms, cpuUsPerRecord, residentMiB }
  }

  async #produce(records: number, rate = -1): Promise<Run> {
    const { tools, brokers, directory } = this.#bench
    const { recordBytes, isJson, transactionMs, properties = [] } = this.#row
    const run = await tools.produce(brokers.bootstrap, this.#topic, Math.ceil(records), [
      ...['--throughput', rate],
      ...(isJson ? ['--payload-file', join(directory, this.#topic)] : ['--record-size', recordBytes]),
      ...(transactionMs === undefined ? [] : ['--transaction-duration-ms', transactionMs]),
      ...(properties.length === 0 ? [] : ['--command-property', ...properties]),
    ])
    this.#records += run.records
    this.#recordsPerSecond = run.records / run.seconds
    return run
  }
}
