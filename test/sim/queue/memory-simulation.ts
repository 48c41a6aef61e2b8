// SPDX-License-Identifier: Apache-2.0
// Memory queues on whole nodes (U10, U11). Under faults a home may end at any time, so the clients check only what they receive. In the
// rounds without faults that follow, every confirmed message must arrive, also after the homes have crashed once more.
import type { Config } from '#base/config/schema'
import { isMemoryQueueLog, type QueueId, type QueueStats } from '#contract/client/queue-client'
import { BrokerCluster, type BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { WorkloadRun } from '../cluster/broker/workload-run.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import type { SeedOptions } from '../seed-runner.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { MEMORY_QUEUES, MemoryClients } from './memory-clients.ts'
import { drawQueueConfiguration, type QueueConfiguration } from './queue-configuration.ts'
import { QueueViolation } from './queue-ledger.ts'

const MEMORY_BYTES = 16 * 1024
/** Outlasts the leader's cache, so that requeued messages are read from the log. */
const HOLD_MS = 18_000
/** Outlasts the fence of a node that a fault has cut off just before the cluster healed. */
const SETTLE_MS = 10_000
/** Outlasts the TTL of 'expiring'. */
const EXPIRY_MS = 1_000

export class MemoryQueueSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: QueueConfiguration
  readonly #random: SimRandom
  readonly #probe: SimProbe
  readonly #cluster: BrokerCluster
  readonly #run: WorkloadRun
  readonly #clients: MemoryClients

  constructor({ seed, recording = false }: SeedOptions) {
    const world = new World({ seed, recording })
    this.world = world
    this.log = new LogCollector(world)
    this.configuration = drawQueueConfiguration(world.random.stream('queue configuration'))
    const drawn = this.configuration.cluster
    const adjust = (given: Config): Config => {
      const config = drawn.adjust?.(given) ?? given
      return { ...config, engine: { ...config.engine, memoryBytes: MEMORY_BYTES } }
    }
    const network = new SimNetwork(world, world.random.stream('network'), drawn.network)
    this.#random = world.random.stream('queue faults')
    this.#probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    this.#cluster = new BrokerCluster(world, { ...drawn, adjust }, network, this.log, this.#probe)
    this.#run = new WorkloadRun(this.#cluster, this.#random, () => this.#describe())
    this.#clients = new MemoryClients(this.#cluster, network)
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    await this.#run.start()
    await this.#run.finish('the queues are declared', this.#clients.declareAll())
    await this.#run.underFaults(this.#clients, this.configuration.durationMs, () => {
      if (this.#random.chance(0.3)) for (const node of this.#homes().slice(0, 1)) node.crash()
    })
    await this.world.runFor(SETTLE_MS)
    await this.#losslessRound(HOLD_MS)
    for (const node of this.#homes()) node.crash()
    await this.world.runFor(SETTLE_MS)
    await this.#losslessRound(0)
    await this.#run.until('memory and spill files are freed', () =>
      this.#nodes().every(({ program }) => program?.engine.queueMemory.isEmpty !== false),
    )
    return this.#probe.counts()
  }

  async #losslessRound(holdMs: number): Promise<void> {
    const clients = this.#clients
    await this.#untilIdle()
    const [first, logs] = [clients.sent.length, this.#logs()]
    await this.#run.finish('the publishers are answered', Promise.all([clients.publish(), clients.publish()]))
    const replies = await this.#run.finish('a request is answered', clients.request())
    await this.#run.finish('messages are held and requeued', clients.hold('work', holdMs))
    await this.world.runFor(EXPIRY_MS)
    await this.#untilIdle()
    await this.#run.finish('the queues are drained', Promise.all((['work', 'stalled', 'dead'] as const).map((one) => clients.drain(one))))
    if (this.#logs() !== logs) return
    const lost =
      clients.sent
        .slice(first)
        .find(({ queue, isConfirmed, isAcknowledged }) => isConfirmed && !isAcknowledged && !queue.startsWith('amq.')) ??
      replies?.find(({ isReceived }) => !isReceived)
    if (lost !== undefined) throw new QueueViolation('lost', `message ${lost.id} to ${lost.queue} did not arrive, although its home lives`)
    this.#probe.reached('queue.memory-round-checked')
  }

  #untilIdle(): Promise<void> {
    return this.#run.until('each memory queue has one home, and the temporary ones are gone', () => {
      const queues = this.#nodes().flatMap((node) => this.#queuesAt(node))
      const isQuiet = queues.every(({ leased, consumers, deadLetters }) => leased + consumers + deadLetters === 0)
      return this.#cluster.isServing && isQuiet && queues.length === MEMORY_QUEUES.length
    })
  }

  #nodes(): readonly BrokerNode[] {
    return [...new Set([...this.#cluster.withRole('engine'), ...this.#cluster.servers()])]
  }

  #homes(): readonly BrokerNode[] {
    return this.#nodes().filter((node) => this.#queuesAt(node).length > 0)
  }

  #queuesAt({ program }: BrokerNode): readonly (QueueId & QueueStats)[] {
    return [...(this.#cluster.viewOf(program)?.queues.led('amqp') ?? [])].filter(({ log }) => isMemoryQueueLog(log))
  }

  #logs(): string {
    return [...new Set(this.#nodes().flatMap((node) => this.#queuesAt(node).map(({ log }) => log)))].sort().join()
  }

  #describe(): string {
    const queues = this.#nodes().flatMap((node) => this.#queuesAt(node).map((queue) => `node ${node.id}: ${JSON.stringify(queue)}`))
    return [...queues, this.#cluster.describe()].join('\n  ')
  }
}
