// SPDX-License-Identifier: Apache-2.0
// What the application tests share: a steady input of numbered records, the kills, and a reader that is not the application's own.
import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import kafkajs, { type Admin } from 'kafkajs'
import { until } from '../eventually.ts'
import type { JavaProcess } from '../java.ts'
import { runKcat } from '../kafka/kcat.ts'
import type { MetaCluster } from '../meta-cluster.ts'

export const PARTITIONS = 3
export const KEYS = 10
const ROUND_RECORDS = 20
const ROUND_PAUSE_MS = 200

export interface KeyValue {
  readonly key: string
  readonly value: string
}

export const programPath = (name: string): string => resolve('test/cluster/kafka-applications/programs', name)

export const propertiesText = (properties: Readonly<Record<string, string | number | boolean>>): string =>
  Object.entries(properties)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('')

/** The input records from number `first`. The value is the record's number. */
export const numbered = (count: number, first = 0): KeyValue[] =>
  Array.from({ length: count }, (_, at) => ({ key: `k${(first + at) % KEYS}`, value: String(first + at) }))

/** Appends to each value the sum of its key's values so far, so a record that is lost or counted twice changes all later ones. */
export function withRunningSums(records: readonly KeyValue[]): KeyValue[] {
  const sums = new Map<string, number>()
  return records.map(({ key, value }) => {
    sums.set(key, (sums.get(key) ?? 0) + Number(value))
    return { key, value: `${value},${sums.get(key)}` }
  })
}

/** The values of each key in order, which is the order that Kafka guarantees. */
export function byKey(records: readonly KeyValue[]): Map<string, string[]> {
  const values = new Map<string, string[]>()
  for (const { key, value } of records) values.get(key)?.push(value) ?? values.set(key, [value])
  return values
}

export const toLines = (records: readonly KeyValue[]): string => records.map(({ key, value }) => `${key}\t${value}\n`).join('')

export function fromLine(line: string): KeyValue {
  const [key = '', value = ''] = line.split('\t')
  return { key, value }
}

export async function withAdmin<T>(bootstrap: string, use: (admin: Admin) => Promise<T>): Promise<T> {
  const admin = new kafkajs.Kafka({ brokers: bootstrap.split(','), logLevel: kafkajs.logLevel.NOTHING }).admin()
  await admin.connect()
  return await use(admin).finally(() => admin.disconnect())
}

export async function createTopics(bootstrap: string, ...names: readonly string[]): Promise<void> {
  await withAdmin(bootstrap, (admin) => admin.createTopics({ topics: names.map((topic) => ({ topic, numPartitions: PARTITIONS })) }))
}

export async function produce(bootstrap: string, topic: string, records: readonly KeyValue[]): Promise<void> {
  await runKcat(bootstrap, `-P -E -t ${topic} -K \t -X enable.idempotence=true`, toLines(records))
}

/** The committed records of a topic. A topic that the application has yet to create has none. */
export async function committedRecords(bootstrap: string, topic: string): Promise<KeyValue[]> {
  if (!(await runKcat(bootstrap, '-L -E')).some((line) => line.includes(`topic "${topic}"`))) return []
  return (await runKcat(bootstrap, `-C -E -e -q -t ${topic} -X isolation.level=read_committed -f %k\t%s\n`)).map(fromLine)
}

export interface Workload {
  readonly application: JavaProcess
  /** Gives the application more input. */
  write(records: readonly KeyValue[]): unknown
  /** The number of input records whose results are visible. */
  processed(): number | Promise<number>
}

/** Feeds an application without a break, so that a failure meets it at work. */
export class SteadyInput {
  readonly #context: TestContext
  readonly #workload: Workload
  readonly #writing: Promise<void>
  #written = 0
  #isStopped = false

  constructor(context: TestContext, workload: Workload) {
    this.#context = context
    this.#workload = workload
    this.#writing = this.#write()
    // `untilProgress` and `finish` report the failure.
    this.#writing.catch(() => undefined)
    context.after(() => {
      this.#isStopped = true
    })
  }

  /** Waits until the application has processed input that was written after this call. */
  async untilProgress(): Promise<void> {
    await Promise.race([this.#untilProcessed(this.#written + ROUND_RECORDS + 1), this.#writing])
  }

  /** Kills every node in turn, and with it each leader and coordinator. The application must progress without the node. */
  async killEachNode(cluster: MetaCluster): Promise<void> {
    for (const node of cluster.nodes) {
      await this.untilProgress()
      await cluster.process(node).kill()
      const killedAtMs = performance.now()
      await this.untilProgress()
      this.#context.diagnostic(`new results ${Math.round(performance.now() - killedAtMs)} ms after the kill of node ${node}`)
      await (await cluster.spawn(node)).untilReady()
    }
  }

  /** Ends the input, and resolves with all of it once the application has processed it. */
  async finish(): Promise<KeyValue[]> {
    this.#isStopped = true
    await this.#writing
    await this.#untilProcessed(this.#written)
    return numbered(this.#written)
  }

  async #write(): Promise<void> {
    while (!this.#isStopped) {
      await this.#workload.write(numbered(ROUND_RECORDS, this.#written))
      this.#written += ROUND_RECORDS
      await pause(ROUND_PAUSE_MS)
    }
  }

  async #untilProcessed(count: number): Promise<void> {
    await untilApplication(
      this.#workload.application,
      `${count} records are processed`,
      async () => (await this.#workload.processed()) >= count,
    )
  }
}

/** Waits for `condition`. Fails at once if the application exits. */
export async function untilApplication(application: JavaProcess, what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const exit = application.exited.then((code) => assert.fail(`the application exited with ${code} before ${what}:\n${application.stderr}`))
  await until(() => Promise.race([condition(), exit]), { what, intervalMs: 1_000 })
}
