// SPDX-License-Identifier: Apache-2.0
// The faults of external storage, on top of those of any archive: nodes that die or are partitioned at its steps, zombies that return
// from an upload with an old epoch, objects that are slow to read, and stores that are down for a minute.
import { parseIntakeName } from '#contract/record/external-record'
import type { ArchiveCluster } from '../archive/archive-cluster.ts'
import { ArchiveFaults } from '../archive/archive-faults.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { ExtraFaults } from '../cluster/broker/workload-run.ts'
import type { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { ExternalConfiguration } from './external-configuration.ts'

const STEP = /^engine\.(intake|external|archive)\./
const LONG_OUTAGE_MS = 60_000
/** Leaves the cluster time to make progress between two faults at steps. */
const FAULTS_APART_MS = 3_000
/** From about when the object's epoch is sealed until after it is swept, but within the deadline of an upload. */
const ZOMBIE_MS = { min: 1_500, max: 9_000 }
const PARTITION_MS_MEAN = 3_000

export class ExternalFaults implements ExtraFaults {
  readonly #cluster: ArchiveCluster<ExternalConfiguration>
  readonly #random: SimRandom
  /** Set during the fault phase. */
  #ofArchives: ArchiveFaults | undefined
  /** How often each step has been reached. */
  readonly #steps = new Map<string, number>()
  /** By object name. */
  readonly #readableAtMs = new Map<string, number>()
  #nextFaultMs = 0

  constructor(cluster: ArchiveCluster<ExternalConfiguration>, random: SimRandom) {
    this.#cluster = cluster
    this.#random = random
    cluster.probe.watch((name) => {
      if (STEP.test(name)) this.#onStep(name.slice('engine.'.length), cluster.world.eventIncarnation)
    })
  }

  get isOver(): boolean {
    return [...this.#cluster.backends.values()].every(({ isInOutage }) => !isInOutage)
  }

  start(): void {
    const cluster = this.#cluster
    const { world, backends, configuration } = cluster
    cluster.disturb()
    this.#ofArchives = new ArchiveFaults(cluster, this.#random.stream('archives'))
    const { onCall } = cluster
    cluster.onCall = (call, incarnation, name) => {
      const isIntake = parseIntakeName(name) !== undefined
      if (call === 'put' && isIntake) this.#onUpload(incarnation, name)
      // A standalone node delivers its own uploads from memory.
      if (call === 'put' && (!isIntake || configuration.cluster.voters > 1)) this.#maySlowReads(name)
      const waitMs = call === 'read' ? (this.#readableAtMs.get(name) ?? 0) - world.nowMs : 0
      const { uploadMs } = configuration.externalFaults
      const isSlowUpload = call === 'put' && isIntake && uploadMs !== undefined && this.#ofArchives !== undefined
      return Math.max(waitMs, isSlowUpload ? this.#random.range(uploadMs.min, uploadMs.max) : 0) + onCall(call, incarnation, name)
    }
    const { longOutage } = configuration.externalFaults
    if (longOutage === undefined) return
    this.#later(this.#random.fraction() * configuration.durationMs, () => {
      cluster.probe.reached(`fault.store-${longOutage}`)
      for (const backend of backends.values()) backend.outage = { untilMs: world.nowMs + LONG_OUTAGE_MS, hangs: longOutage === 'hangs' }
    })
  }

  /** A long outage runs its course. */
  stop(): void {
    this.#ofArchives?.stop()
    this.#ofArchives = undefined
    this.#cluster.heal()
  }

  /** Epochs do not advance while a standalone node pauses, so there the store's response is held up instead. */
  #onUpload(incarnation: Incarnation, name: string): void {
    const { world, nodes, backends, probe, configuration } = this.#cluster
    this.#onStep('upload', incarnation)
    if (!this.#isFaultDue(configuration.externalFaults.zombieRatio)) return
    const delayMs = this.#random.range(ZOMBIE_MS.min, ZOMBIE_MS.max)
    const pauses = configuration.cluster.voters > 1 && this.#random.chance(0.7)
    probe.reached(pauses ? 'fault.zombie' : 'fault.slow-upload')
    if (pauses) nodes.nodeOf(incarnation)?.pause(delayMs)
    else for (const { heldResponses } of backends.values()) heldResponses.set(name, world.nowMs + delayMs)
  }

  #maySlowReads(name: string): void {
    const { world, probe, configuration } = this.#cluster
    if (this.#ofArchives === undefined || !this.#random.chance(configuration.externalFaults.slowReadRatio)) return
    probe.reached('fault.slow-read')
    this.#readableAtMs.set(name, world.nowMs + 5 * configuration.epochMs)
  }

  /** The probability falls each time that a step is reached, or the frequent steps would get all faults. */
  #onStep(step: string, incarnation: Incarnation | undefined): void {
    if (this.#ofArchives === undefined || incarnation === undefined) return
    const { nodes, probe, configuration } = this.#cluster
    const { deathRatio, partitionRatio } = configuration.externalFaults
    const count = (this.#steps.get(step) ?? 0) + 1
    this.#steps.set(step, count)
    const node = nodes.nodeOf(incarnation)
    if (node === undefined) return
    if (this.#isFaultDue(deathRatio / count)) {
      probe.reached(`fault.death-at.${step}`)
      const ending = this.#random.pick(['crash', 'crash', 'kill', 'stop'] as const)
      this.#later(this.#random.delayMs(this.#random.pick([0, 2, 2 * configuration.backend.delayMs])), () => node[ending]())
    } else if (configuration.cluster.voters > 1 && this.#isFaultDue(partitionRatio / count)) this.#partition(node)
  }

  /** The node still reaches the stores. */
  #partition({ id }: BrokerNode): void {
    const { nodes, probe } = this.#cluster
    const others = [...new Set([...nodes.nodes(), ...nodes.servers()])].filter((other) => other.id !== id)
    const links = others.flatMap((other) => [[id, other.id] as const, [other.id, id] as const])
    probe.reached('fault.partition-at-step')
    for (const [from, to] of links) nodes.peers.cut(from, to)
    this.#later(this.#random.delayMs(PARTITION_MS_MEAN), () => {
      for (const [from, to] of links) nodes.peers.restore(from, to)
    })
  }

  #isFaultDue(ratio: number): boolean {
    const { nowMs } = this.#cluster.world
    if (this.#ofArchives === undefined || nowMs < this.#nextFaultMs || !this.#random.chance(ratio)) return false
    this.#nextFaultMs = nowMs + FAULTS_APART_MS
    return true
  }

  #later(delayMs: number, act: () => void): void {
    this.#cluster.world.schedule('fault', undefined, delayMs, () => {
      if (this.#ofArchives !== undefined) act()
    })
  }
}
