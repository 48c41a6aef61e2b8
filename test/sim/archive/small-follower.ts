// SPDX-License-Identifier: Apache-2.0
// Three nodes, the last with half the disk space, which only archiving can free. Covers a backend outage, a restart on a nearly full disk,
// and catching up after downtime.

import { must } from '#base/assert'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { withSettings } from '../cluster/broker/broker-configuration.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { ArchiveCluster } from './archive-cluster.ts'
import { type ArchiveConfiguration, drawArchiveConfiguration } from './archive-configuration.ts'
import { Calls } from './calls.ts'
import { FinalPhase } from './final-phase.ts'
import { Ledger } from './ledger.ts'
import { append } from './workload.ts'

const DISK_BYTES = 4_000_000
const SMALL_DISK_BYTES = DISK_BYTES / 2
const RECORD_BYTES = 8_000
const APPEND_MS = 200
/** Longer than publishers take to fill the small disk. */
const OUTAGE_MS = 60_000
const TOPIC = 'kept/0'

export class SmallFollower {
  readonly #world: World
  readonly #cluster: ArchiveCluster
  readonly #calls: Calls
  readonly #ledger: Ledger
  #acknowledgedBytes = 0

  /** A pack is due when it has `packBytes`, or after an hour. */
  constructor(seed: number, packBytes = SMALL_DISK_BYTES / 16) {
    this.#world = new World({ seed })
    this.#cluster = new ArchiveCluster(this.#world, configurationOf(this.#world.random.stream('archive configuration'), packBytes))
    this.#calls = new Calls(this.#cluster)
    this.#ledger = new Ledger(() => this.#cluster.realtimeMs, true)
  }

  /** More is published than the small disk holds. */
  outgrowDisk(): Promise<void> {
    return this.#play(() => this.#acknowledge(1.5 * SMALL_DISK_BYTES))
  }

  /** The small node dies while the backend is down and publishers wait for its disk. */
  restartInOutage(): Promise<void> {
    return this.#play(async () => {
      const backend = must(this.#cluster.backends.get('first'), 'the topic has an archive')
      // The next leader must then hold publishers from its first moment.
      await this.#letSmallNodeLead()
      backend.state = 'down'
      await this.#world.runFor(OUTAGE_MS)
      await this.#restart()
      backend.state = 'up'
      await this.#acknowledge(SMALL_DISK_BYTES / 2)
    })
  }

  /** The small node is down while the others accept more than its free space, and must catch up when it starts. */
  comeBackBehind(): Promise<void> {
    return this.#play(async () => {
      await this.#acknowledge(1.25 * SMALL_DISK_BYTES)
      this.#cluster.nodes.freeze(this.#cluster.nodes.nodes().slice(-1))
      await this.#acknowledge(SMALL_DISK_BYTES / 4)
      this.#cluster.nodes.thaw()
      await this.#cluster.allServe()
    })
  }

  /** Throws on a violation. In the end every node has every record, on its disk or in the archive. */
  async #play(scenario: () => Promise<void>): Promise<void> {
    await this.#cluster.allServe()
    this.#calls.repeat('an append', this.#world.random.stream('workload'), { everyMs: APPEND_MS, atOnce: 2 }, async ({ engine }) => {
      const records = [this.#ledger.send(TOPIC, RECORD_BYTES)]
      if (await append(engine.defaultTenant, this.#ledger, engine.defaultTenant.logOf('segment', TOPIC), records))
        this.#acknowledgedBytes += RECORD_BYTES
    })
    await scenario()
    this.#calls.stop()
    await this.#cluster.until('all calls end', () => this.#calls.waiting)
    await this.#cluster.until('all replicas catch up', () => this.#behind())
    await new FinalPhase(this.#cluster, this.#calls).readAll(this.#ledger)
  }

  #behind(): readonly string[] {
    const isBehind = ({ program }: BrokerNode, log: number): boolean =>
      (program?.engine.defaultTenant.extent(log).end ?? 0) < this.#ledger.recordsOf(log).length
    const nodes = this.#cluster.nodes.nodes().filter((node) => this.#ledger.logs.some((log) => isBehind(node, log)))
    return nodes.map(({ id }) => `node ${id}`)
  }

  async #letSmallNodeLead(): Promise<void> {
    const { nodes } = this.#cluster
    const { id, program } = must(nodes.nodes().at(-1), 'there are nodes')
    const { engine, host } = must(program, 'all nodes serve')
    const group = GROUP.log + engine.defaultTenant.logOf('segment', TOPIC)
    void nodes.order({ action: 'transfer', node: id, group })
    await this.#cluster.until('the small node leads', () => (host.replicas.get(group)?.isLeader === true ? [] : ['another one does']))
  }

  async #restart(): Promise<void> {
    this.#cluster.nodes.nodes().at(-1)?.crash()
    await this.#cluster.allServe()
  }

  /** Runs until the given number of further bytes is acknowledged. */
  #acknowledge(bytes: number): Promise<void> {
    const goalBytes = this.#acknowledgedBytes + bytes
    const left = (): readonly string[] => (this.#acknowledgedBytes < goalBytes ? [`only ${this.#acknowledgedBytes} are`] : [])
    return this.#cluster.until(`${goalBytes} bytes are acknowledged`, left)
  }
}

function configurationOf(random: SimRandom, packBytes: number): ArchiveConfiguration {
  const drawn = drawArchiveConfiguration(random)
  const settings = withSettings(drawn.cluster.settings, ['engine.stripes=1', 'engine.default_replicas=3'])
  const host = { ...drawn.cluster.host, tickMs: 250, messageBytesMax: 16_384, segmentBytes: 16_384, walBytesMax: 65_536 }
  const files = { segmentBytes: SMALL_DISK_BYTES / 64, walBytes: 65_536, cacheBytes: 0, tailBytes: 64_000 }
  const packs = { packBytes, packAgeMs: 3_600_000, deleteAfterMs: 500 }
  return {
    ...drawn,
    cluster: { ...drawn.cluster, voters: 3, brokers: 0, moves: false, faults: {}, host, settings },
    sizes: { ...files, ...packs, diskBytes: DISK_BYTES, lastDiskBytes: SMALL_DISK_BYTES, retentionMs: 0 },
    tables: [{ filter: TOPIC, archive: 'first' }],
    topics: [{ name: TOPIC, storage: 'segment', model: 'shared' }],
  }
}
