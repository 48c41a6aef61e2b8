// SPDX-License-Identifier: Apache-2.0
// One engine run: producers, readers and a follower under faults. After healing, every log is read in full before and after a power loss
// (T9, T14).
import { must } from '#base/assert'
import { messageOf } from '#base/error'
import type { LogId } from '#contract/client/engine-client'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import { type Run, scenarioIn } from '../scenario.ts'
import { FaultSchedule } from '../workload/fault-schedule.ts'
import { SimFailure, World } from '../world/world.ts'
import type { LogChecker } from './checker/log-checker.ts'
import { checkRead, wantedByFilters } from './checker/read-checker.ts'
import { drawEngineConfiguration, type EngineSimConfiguration } from './engine-configuration.ts'
import { EngineNode, type EngineProcess } from './engine-node.ts'
import { ENGINE_PRESETS } from './engine-presets.ts'
import { FakeMeta } from './fake-meta.ts'
import type { EngineActor } from './workload/engine-actor.ts'
import { FollowerActor } from './workload/follower-actor.ts'
import { PackedActor } from './workload/packed-actor.ts'
import { ProducerActor } from './workload/producer-actor.ts'
import { ReaderActor } from './workload/reader-actor.ts'
import { RemoverActor } from './workload/remover-actor.ts'
import { SequenceActor } from './workload/sequence-actor.ts'
import { TopicPlan } from './workload/topic-plan.ts'

/** The time allowed after healing. A publisher with a full window may have a thousand records outstanding. */
const SETTLED_MS_MAX = 120_000
const POLL_MS = 50
/** The number of filtered reads of each log, besides the full read. */
const WAYS_OF_READING = 2
const WHOLE_READ_BYTES = 256 * 1024
/** An engine has no client connections. */
const NO_NETWORK = { delayMs: 1, splitRatio: 0, stallRatio: 0, stallMsMax: 1, windowBytes: 65_536, halfOpenRatio: 0 }

export interface EngineResult {
  readonly hash: string
  readonly events: number
  readonly virtualMs: number
  readonly records: number
  readonly reads: number
  readonly tailBatches: number
  readonly faults: number
  readonly deaths: number
  /** Hit counts by probe. */
  readonly reached: ReadonlyMap<string, number>
}

export class EngineSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: EngineSimConfiguration
  readonly #node: EngineNode
  readonly #meta: FakeMeta
  readonly #probe: SimProbe
  readonly #plan: TopicPlan
  readonly #actors: EngineActor[] = []
  readonly #readers: ReaderActor[] = []
  readonly #reached = new Map<string, number>()

  constructor({ seed, scenario, recording = false }: Run & { readonly recording?: boolean }) {
    const world = new World({ seed, recording })
    this.world = world
    const drawn = drawEngineConfiguration(world.random.stream('engine configuration'))
    this.configuration = scenarioIn(ENGINE_PRESETS, scenario)?.(drawn) ?? drawn
    this.log = new LogCollector(world)
    this.#probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    const network = new SimNetwork(world, world.random.stream('network'), NO_NETWORK)
    this.#meta = new FakeMeta(world, world.random.stream('meta'), this.configuration.retain)
    this.#node = new EngineNode({ world, network, log: this.log, probe: this.#probe }, this.configuration, this.#meta)
    this.#plan = new TopicPlan(this.#node, this.configuration.workload, this.configuration.engine.independentLogsMax > 0)
  }

  /** Throws on the first violation. */
  async run(): Promise<EngineResult> {
    const { world, configuration } = this
    const { machine } = this.#node
    machine.start()
    await this.#until('the engine serves', () => machine.serving)
    this.#createActors()
    const faults = new FaultSchedule(world, world.random.stream('faults'), machine, configuration.faults)
    await world.runFor(configuration.workload.durationMs)
    faults.heal()
    this.#meta.heal()
    for (const actor of this.#actors) actor.settle()
    // A process whose disk has just failed still serves until it exits.
    const isStable = (): boolean => machine.serving && !machine.mayExit
    await this.#until('everything that was begun has ended', () => isStable() && this.#actors.every(({ settled }) => settled))
    await this.#checkAll()
    machine.crash()
    await this.#until('the engine serves after the last power loss', () => machine.serving)
    await this.#checkAll()
    await this.#stop()
    for (const { tail } of this.#node.processes) tail.check()
    return this.#result(faults.faults)
  }

  /** A hash of the trace so far, and the next random number (T5). */
  hash(): string {
    return `${this.world.trace.hash()}-${this.world.random.uint32().toString(16)}`
  }

  #createActors(): void {
    const { world, configuration } = this
    const { workload } = configuration
    const dependencies = { world, node: this.#node, plan: this.#plan, workload }
    const random = world.random.stream('actors')
    for (let at = 1; at <= workload.producers; at++) this.#actors.push(new ProducerActor(dependencies, random.stream(`producer ${at}`), at))
    for (let at = 1; at <= workload.sequencers; at++)
      this.#actors.push(new SequenceActor(dependencies, random.stream(`sequencer ${at}`), 100 + at))
    for (let at = 1; at <= configuration.packers; at++) this.#actors.push(new PackedActor(dependencies, random.stream(`packer ${at}`), at))
    for (let at = 1; at <= workload.readers; at++)
      this.#readers.push(new ReaderActor(dependencies, random.stream(`reader ${at}`), workload.actionMs))
    this.#actors.push(...this.#readers, new FollowerActor(dependencies, random.stream('follower')))
    if (workload.removalMs !== undefined)
      this.#actors.push(new RemoverActor(dependencies, random.stream('remover'), workload.removalMs, workload.sequencers > 0))
  }

  /** Checks every log in full. Only the engine's background work may still be running. */
  async #checkAll(): Promise<void> {
    const process = must(this.#node.process, 'a node that serves has a process')
    const { engine, tail } = process
    const random = this.world.random.stream('last readers')
    for (const { id, storage } of engine.defaultTenant.logs()) {
      const { first, end } = engine.defaultTenant.extent(id)
      const log = must(this.#node.log(process, id), 'a log that is listed is there')
      log.extent(first, end)
      await this.#readWhole(process, log, ['#'])
      for (let way = 0; way < WAYS_OF_READING; way++) await this.#readWhole(process, log, this.#plan.drawFilters(random))
      if (storage !== 'memory' && end > 0) {
        await this.world.runUntil(engine.defaultTenant.retainedUpTo(id, end))
        log.checkRetained()
      }
      log.checkWhole(engine.defaultTenant.extent(id).first)
      tail.checkTo(id, end)
    }
    this.#node.checkThere(process)
    this.#note(process)
  }

  async #readWhole(process: EngineProcess, log: LogChecker, filters: readonly string[]): Promise<void> {
    const id: LogId = log.log
    for (let next = 0; ; ) {
      const request = { log: id, from: next, filters, bytesMax: WHOLE_READ_BYTES }
      const askedAtMs = this.world.nowMs
      const failed = (error: unknown): never => log.fail('read', `a read was rejected: ${messageOf(error)}`)
      const result = await this.world.runUntil(process.engine.defaultTenant.read(request).catch(failed))
      checkRead(log, next, wantedByFilters(filters), result, askedAtMs)
      next = result.next
      if (next >= process.engine.defaultTenant.extent(id).end) return
    }
  }

  async #stop(): Promise<void> {
    let stopped = false
    this.world.schedule('check', undefined, 0, () => {
      this.#node.machine.stop(() => {
        stopped = true
      })
    })
    await this.#until('the engine stops', () => stopped)
  }

  async #until(what: string, holds: () => boolean): Promise<void> {
    if (!(await this.world.reaches(SETTLED_MS_MAX, POLL_MS, holds))) throw new SimFailure(`not within ${SETTLED_MS_MAX} ms: ${what}`)
  }

  /** Accumulates the engine's own statistics across checks. */
  #note({ engine }: EngineProcess): void {
    for (const { plans, start } of engine.storage()) {
      for (const [plan, count] of Object.entries(plans)) this.#add(`plan ${plan}`, count)
      this.#add('positions retired', start)
    }
  }

  #add(name: string, count: number): void {
    if (count > 0) this.#reached.set(name, (this.#reached.get(name) ?? 0) + count)
  }

  #result(faults: number): EngineResult {
    const { world } = this
    for (const [name, count] of this.#probe.counts()) this.#add(name, count)
    this.#add('indexes damaged', this.#node.damages)
    for (const actor of this.#actors) if (actor instanceof RemoverActor) this.#add('topics removed', actor.removals)
    return {
      hash: this.hash(),
      events: world.events,
      virtualMs: world.nowMs,
      records: this.#node.records,
      reads: this.#readers.reduce((sum, { reads }) => sum + reads, 0),
      tailBatches: this.#node.processes.reduce((sum, { tail }) => sum + tail.batches, 0),
      faults,
      deaths: this.#node.machine.deaths,
      reached: this.#reached,
    }
  }
}
