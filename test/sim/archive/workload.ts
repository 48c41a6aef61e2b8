// SPDX-License-Identifier: Apache-2.0
// The engine workload of an archive run: appends, readers that begin anywhere and move between nodes, and an operator who changes settings
// and removes topics.
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import type { TopicTable } from '#contract/client/topic-settings-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import type { SimRandom } from '../world/random.ts'
import { type ArchiveCluster, confirmHolds, settingsOf } from './archive-cluster.ts'
import { isUnderPressure, type PlacedTopic } from './archive-configuration.ts'
import type { Calls } from './calls.ts'
import { type Ledger, type LedgerRecord, payloadOf } from './ledger.ts'
import { ARCHIVE_NAMES, kindOfTopic } from './topics.ts'

const QOS = 1
const NO_HEADERS = Buffer.alloc(0)
const BATCH_RECORDS_MAX = 6
const READERS = 3

interface Reader {
  readonly log: LogId
  readonly filters: readonly string[]
  from: Position
}

/** Appends records of topics that share a log, in one batch. Resolves with whether that was acknowledged. */
export async function append(engine: EngineClient, ledger: Ledger, log: LogId, records: readonly LedgerRecord[]): Promise<boolean> {
  const builder = new RecordBatchBuilder()
  for (const record of records) builder.append(builder.topic(record.topic), QOS, 0, 0, -1, NO_HEADERS, payloadOf(record), 0, record.bytes)
  return await new Promise((resolve) =>
    engine.append(log, builder.build(), (outcome) => {
      // A publisher may know a new log by a provisional number.
      const id = engine.describe(log)?.id
      if (outcome.kind === 'appended' && id !== undefined)
        for (const [at, record] of records.entries()) ledger.place(record, id, outcome.basePosition + at)
      resolve(outcome.kind === 'appended')
    }),
  )
}

export class Workload {
  readonly #cluster: ArchiveCluster
  readonly #ledger: Ledger
  readonly #random: SimRandom

  constructor(cluster: ArchiveCluster, calls: Calls, ledger: Ledger, random: SimRandom) {
    const { appendMs, orderMs, hasSessions } = cluster.configuration
    this.#cluster = cluster
    this.#ledger = ledger
    this.#random = random
    if (orderMs !== undefined) calls.repeat('an order', random, { everyMs: orderMs, atOnce: 1 }, (program) => this.#order(program))
    if (hasSessions) return
    calls.repeat('an append', random, { everyMs: appendMs, atOnce: 8 }, ({ engine }) => this.#append(engine.defaultTenant))
    calls.repeat('a fetch', random, { everyMs: 300, atOnce: 2 }, ({ engine }, who) => this.#fetch(engine.defaultTenant, who))
    calls.repeat('a search by time', random, { everyMs: 300, atOnce: 2 }, ({ engine }, who) => this.#search(engine.defaultTenant, who))
    for (let at = 0; at < READERS; at++) {
      let reader: Reader | undefined
      calls.repeat(`a read of reader ${at}`, random, { everyMs: 150, atOnce: 1 }, async ({ engine }, who) => {
        if (reader === undefined || random.chance(0.15)) reader = this.#drawReader()
        if (reader !== undefined) await this.#read(engine.defaultTenant, who, reader)
      })
    }
  }

  async #append(engine: EngineClient): Promise<void> {
    const { topics, payloadBytesMax } = this.#cluster.configuration
    const random = this.#random
    const { name, storage, model } = random.pick(topics)
    const log = engine.logOf(storage, name, model)
    const isNeighbour = (other: PlacedTopic): boolean =>
      other.name === name || (model === 'shared' && other.model === model && engine.logOf(other.storage, other.name) === log)
    const neighbours = random.chance(0.5) ? topics.filter(isNeighbour).map((topic) => topic.name) : [name]
    const records = Array.from({ length: random.range(1, BATCH_RECORDS_MAX) }, () =>
      this.#ledger.send(random.pick(neighbours), random.range(0, payloadBytesMax)),
    )
    await append(engine, this.#ledger, log, records)
  }

  #drawReader(): Reader | undefined {
    const random = this.#random
    const log = this.#anyLog()
    if (log === undefined) return undefined
    const filter = (): string => {
      const { name } = random.pick(this.#cluster.configuration.topics)
      return random.pick([name, name, `${kindOfTopic(name)}/#`, 'kept/+', '+/0', '#'])
    }
    const from = random.chance(0.3) ? 0 : random.range(0, this.#ledger.recordsOf(log).length)
    return { log, from, filters: random.chance(0.8) ? [filter()] : [filter(), filter()] }
  }

  async #read(engine: EngineClient, who: string, reader: Reader): Promise<void> {
    const { log, filters, from } = reader
    if (engine.describe(log) === undefined || from > engine.extent(log).end) return
    const limits = { bytesMax: this.#random.pick([1, 2_000, 100_000]), recordsMax: this.#random.pick([3, 1_000, 1_000]) }
    const request = { log, filters, from, ...limits }
    const topic = engine.describe(log)?.topic
    const result = await engine.read(request)
    this.#ledger.checkRead(who, request, result, topic)
    reader.from = result.next
  }

  async #fetch(engine: EngineClient, who: string): Promise<void> {
    const log = this.#anyLog()
    const end = log === undefined || engine.describe(log) === undefined ? 0 : engine.extent(log).end
    if (log === undefined || end === 0) return
    const drawn = Array.from({ length: this.#random.range(1, 6) }, () => this.#random.range(0, end - 1))
    const positions = [...new Set(drawn)].sort((a, b) => a - b)
    this.#ledger.checkFetch(who, log, positions, await engine.fetch(log, positions))
  }

  async #search(engine: EngineClient, who: string): Promise<void> {
    const log = this.#anyLog()
    if (log === undefined || engine.describe(log) === undefined) return
    const records = this.#ledger.recordsOf(log)
    const timeMs = records[this.#random.range(0, records.length)]?.sentMs ?? 0
    const { end } = engine.extent(log)
    this.#ledger.checkPositionAt(who, log, timeMs, await engine.positionAt(log, timeMs), end)
  }

  #anyLog(): LogId | undefined {
    const { logs } = this.#ledger
    return logs.length === 0 ? undefined : this.#random.pick(logs)
  }

  async #order(program: BrokerProgram): Promise<void> {
    const { topics, sizes, hasSessions } = this.#cluster.configuration
    const random = this.#random
    if (await confirmHolds(program)) this.#cluster.probe.reached('operator.confirmation')
    const removable = topics.filter(({ name }) => kindOfTopic(name) === 'gone')
    if (removable.length > 0 && program.engine.archives !== undefined && random.chance(0.3))
      return await this.#remove(program, random.pick(removable))
    const [order, filter] = random.pick([...(hasSessions ? ['t/0/#', 't/#'] : ['kept/0', 'kept/#', 'late/#', 'late/#']).entries()])
    const name = filter.replace(/\W/g, '-')
    const archived: TopicTable = { filter, archive: random.pick(ARCHIVE_NAMES), keep_local: random.pick(['1s', '2s']) }
    // Under retention or disk pressure, a topic without an archive loses its records.
    const table = !isUnderPressure(sizes) && random.chance(0.25) ? { filter } : archived
    this.#ledger.hasOtherSettings = true
    const entry = random.chance(0.2) ? undefined : { name, order, table }
    const previous = (await settingsOf(program).list()).find((stored) => stored.name === name)
    await settingsOf(program).replace([{ name, previous, entry }])
    this.#cluster.probe.reached('operator.settings')
  }

  async #remove({ engine }: BrokerProgram, { name, storage }: PlacedTopic): Promise<void> {
    this.#cluster.packs.markForDeletion(name)
    const done = this.#ledger.beginRemoval(name)
    if (await engine.defaultTenant.removeTopic(storage, name)) done()
    this.#cluster.probe.reached('operator.removal')
  }
}
