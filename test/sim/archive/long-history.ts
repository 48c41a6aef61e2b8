// SPDX-License-Identifier: Apache-2.0
// A long history behind a small disk, at a thousandth of the real sizes: 50 MB go through one node with 2 MB. Midway, the backend is down
// for an hour while publishers continue.
import { must } from '#base/assert'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { ArchiveKeys } from '../../../src/engine/log/archived/archive-keys.ts'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { withSettings } from '../cluster/broker/broker-configuration.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import type { LogCollector } from '../port/logger.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { ArchiveCluster, storeBytesOf } from './archive-cluster.ts'
import { type ArchiveConfiguration, drawArchiveConfiguration } from './archive-configuration.ts'
import { Calls } from './calls.ts'
import { FinalPhase } from './final-phase.ts'
import { Ledger } from './ledger.ts'
import { ArchiveViolation } from './violation.ts'
import { append } from './workload.ts'

const DISK_BYTES = 2_000_000
/** Between two disk space checks, a second apart, publishers must not exhaust the reserve of a sixteenth of the disk. */
const BYTES_PER_SECOND = 40_000
const TOPICS = 20
const APPENDS_AT_ONCE = 4
const BATCH_RECORDS = 10
const RECORD_BYTES = 1_000
const POLL_MS = 1_000
/** Beside the lists of packs, the key-value store of a node without local records has tables that do not grow with history. */
const TABLES_BYTES_MAX = 16_384
const DELETE_AFTER_MS = 30_000
/** Writes that add to the metadata's change history as time passes. A revision holds the key with its new and its previous value. */
const PERIODIC_WRITES = [
  // The archive's last 16 heartbeats, of 31 bytes each.
  { prefix: 'archive-writer/', intervalMs: DELETE_AFTER_MS / 3, revisionBytesMax: 1_200 },
  { prefix: 'table/clock-checkpoint/', intervalMs: 60_000, revisionBytesMax: 256 },
]
/** The node starts twice, and may write at once each time. */
const STARTS = 2

export interface HistoryOptions {
  readonly seed: number
  readonly recording?: boolean
  readonly historyBytes?: number
  readonly outageMs?: number
}

export interface HistoryResult {
  readonly storage: string
  readonly historyBytes: number
  readonly diskBytes: number
  readonly usedBytesMax: number
  /** The bytes acknowledged during the backend outage, and how long publishers were blocked. */
  readonly outageBytes: number
  readonly waitedMs: number
  readonly packs: number
  /** The final size of the key-value store: the pack lists, and everything else but the history of periodic writes. */
  readonly listBytes: number
  readonly tablesBytes: number
}

export class LongHistory {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: ArchiveConfiguration
  readonly #historyBytes: number
  readonly #outageMs: number
  readonly #cluster: ArchiveCluster
  readonly #calls: Calls
  readonly #ledger: Ledger
  #acknowledgedBytes = 0
  #acknowledgedAtMs = 0

  constructor({ seed, recording = false, historyBytes = 25 * DISK_BYTES, outageMs = 3_600_000 }: HistoryOptions) {
    this.world = new World({ seed, recording })
    this.#historyBytes = historyBytes
    this.#outageMs = outageMs
    this.configuration = configurationOf(this.world.random.stream('archive configuration'), seed % 2 === 0 ? 'rocksdb' : 'segment')
    this.#cluster = new ArchiveCluster(this.world, this.configuration)
    this.log = this.#cluster.log
    this.#calls = new Calls(this.#cluster)
    this.#ledger = new Ledger(() => this.#cluster.realtimeMs, true)
  }

  /** Throws on the first violation. */
  async run(): Promise<HistoryResult> {
    const cluster = this.#cluster
    const node = must(cluster.nodes.nodes()[0], 'a cluster has a node')
    const backend = must(cluster.backends.get('first'), 'the topics have an archive')
    await cluster.allServe()
    this.#publish(this.world.random.stream('workload'))
    await this.#acknowledge(this.#historyBytes / 3)
    const beforeBytes = this.#acknowledgedBytes
    backend.state = 'down'
    await this.world.runFor(this.#outageMs)
    const outage = { outageBytes: this.#acknowledgedBytes - beforeBytes, waitedMs: this.world.nowMs - this.#acknowledgedAtMs }
    backend.state = 'up'
    await this.#acknowledge((2 * this.#historyBytes) / 3)
    node.crash()
    await this.#acknowledge(this.#historyBytes)
    this.#calls.stop()
    const ending = new FinalPhase(cluster, this.#calls)
    await ending.catchUp()
    await ending.readAll(this.#ledger)
    await ending.sweep()
    const { usedBytesMax } = cluster
    if (usedBytesMax >= DISK_BYTES) throw new ArchiveViolation('disk', `the node has had ${usedBytesMax} bytes on a disk of ${DISK_BYTES}`)
    const listBytes = listBytesOf(node)
    const tablesBytes = storeBytesOf(node) - listBytes - checkPeriodicWrites(node, this.world.nowMs)
    const hasCopies = this.configuration.tables.some((table) => table['keep_local'] === undefined)
    if (!hasCopies && tablesBytes > TABLES_BYTES_MAX)
      throw new ArchiveViolation('disk', `with all records in the archive, the store has ${tablesBytes} bytes beside the lists of packs`)
    const storage = `${this.configuration.topics[0]?.storage}, ${hasCopies ? 'copies go for room' : 'copies go by keep_local'}`
    const sizes = { historyBytes: this.#acknowledgedBytes, diskBytes: DISK_BYTES, usedBytesMax, listBytes, tablesBytes }
    return { storage, ...sizes, ...outage, packs: backend.objects.size }
  }

  #publish(random: SimRandom): void {
    const everyMs = (1000 * BATCH_RECORDS * RECORD_BYTES) / BYTES_PER_SECOND
    this.#calls.repeat('an append', random, { everyMs, atOnce: APPENDS_AT_ONCE }, async ({ engine }) => {
      const { topics } = this.configuration
      const { name, storage } = random.pick(topics)
      const log = engine.defaultTenant.logOf(storage, name)
      const neighbours = topics.filter((topic) => engine.defaultTenant.logOf(storage, topic.name) === log)
      const records = Array.from({ length: BATCH_RECORDS }, () => this.#ledger.send(random.pick(neighbours).name, RECORD_BYTES))
      if (!(await append(engine.defaultTenant, this.#ledger, log, records))) return
      this.#acknowledgedBytes += BATCH_RECORDS * RECORD_BYTES
      this.#acknowledgedAtMs = this.world.nowMs
    })
  }

  /** Runs until the given number of bytes is acknowledged, requiring at least a quarter of the publishers' rate. */
  async #acknowledge(bytes: number): Promise<void> {
    const limitMs = 30_000 + (4 * 1000 * (bytes - this.#acknowledgedBytes)) / BYTES_PER_SECOND
    if (!(await this.world.reaches(limitMs, POLL_MS, () => this.#acknowledgedBytes >= bytes)))
      throw new LivenessBroken(`not within ${limitMs} ms: ${bytes} bytes are acknowledged; only ${this.#acknowledgedBytes} are`)
  }
}

/**
 * Files, log and cache get the same share of the disk as in production. Packs are larger in proportion, since an entry of their list does
 * not shrink. Neither do heartbeats, which would fill the disk with a shorter `delete_after`.
 */
function configurationOf(random: SimRandom, storage: 'segment' | 'rocksdb'): ArchiveConfiguration {
  const drawn = drawArchiveConfiguration(random)
  const settings = withSettings(drawn.cluster.settings, ['engine.stripes=2', 'engine.default_replicas=1'])
  const host = { ...drawn.cluster.host, tickMs: 250 }
  const files = { segmentBytes: DISK_BYTES / 64, walBytes: DISK_BYTES / 16, cacheBytes: DISK_BYTES / 16, tailBytes: 64_000 }
  return {
    ...drawn,
    cluster: { ...drawn.cluster, voters: 1, brokers: 0, moves: false, faults: {}, host, settings },
    sizes: { ...files, diskBytes: DISK_BYTES, retentionMs: 0, packBytes: 128_000, packAgeMs: 60_000, deleteAfterMs: DELETE_AFTER_MS },
    tables: [{ filter: 'kept/#', archive: 'first', ...(random.chance(0.5) && { keep_local: '10s' }) }],
    topics: Array.from({ length: TOPICS }, (_, at) => ({ name: `kept/${at}`, storage, model: 'shared' })),
  }
}

function listBytesOf({ stored, program }: BrokerNode): number {
  let bytes = 0
  for (const { id } of program?.engine.defaultTenant.logs() ?? []) {
    const { table, all } = new ArchiveKeys(id)
    stored.walk(table.lt.toString('latin1'), all.lt.toString('latin1'), false, (key, value) => {
      bytes += key.length + value.length
      return true
    })
  }
  return bytes
}

/** Bounds the number and size of periodic writes in the metadata's change history, and returns their bytes. */
function checkPeriodicWrites({ stored }: BrokerNode, elapsedMs: number): number {
  const keyOf = (revision: number): string => new GroupKeys(GROUP.metadata).kvEvents(revision).toString('latin1')
  let bytes = 0
  for (const { prefix, intervalMs, revisionBytesMax } of PERIODIC_WRITES) {
    const sizes: number[] = []
    stored.walk(keyOf(0), keyOf(Number.MAX_SAFE_INTEGER), false, (key, value) => {
      if (value.includes(prefix)) sizes.push(key.length + value.length)
      return true
    })
    const countMax = STARTS + Math.floor(elapsedMs / intervalMs)
    if (sizes.length > countMax) throw new ArchiveViolation('disk', `${prefix} has ${sizes.length} revisions, more than ${countMax}`)
    for (const size of sizes) {
      if (size > revisionBytesMax)
        throw new ArchiveViolation('disk', `a revision of ${prefix} has ${size} bytes, more than ${revisionBytesMax}`)
      bytes += size
    }
  }
  return bytes
}
