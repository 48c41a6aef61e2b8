// SPDX-License-Identifier: Apache-2.0
// One simulated machine: its durable state and its current process, if any.

import { must } from '#base/assert'
import type { Component } from '#base/component'
import { messageOf } from '#base/error'
import type { Ports } from '#base/port/ports'
import { NodeCompression } from '#runtime'
import { Node } from '../../roles/node.ts'
import type { ServerHistory } from './client/client-observer.ts'
import type { DataCopy } from './cluster/cluster-node.ts'
import { ABSENT_PORTS } from './port/absent-ports.ts'
import { type ClockOptions, SimClock } from './port/clock.ts'
import { type DiskOperation, SimDisk } from './port/disk.ts'
import { SimHashing } from './port/hashing.ts'
import { type KvConditions, SimKvStore } from './port/kv.ts'
import type { LogCollector } from './port/logger.ts'
import { ENOUGH_MEMORY } from './port/memory.ts'
import { SimMetrics } from './port/metrics.ts'
import type { SimNetwork } from './port/network.ts'
import { NO_FILES } from './port/no-files.ts'
import { NO_SOURCES } from './port/no-sources.ts'
import type { SimProbe } from './port/probe.ts'
import type { SortedMap } from './port/sorted-map.ts'
import { Incarnation } from './world/incarnation.ts'
import type { SimRandom } from './world/random.ts'
import { SimFailure, type World } from './world/world.ts'

/** Builds a node's components. The simulator uses the same function as production. */
export type Compose = (ports: Ports, unready: () => readonly string[]) => readonly Component[]

export interface DiskConditions {
  readonly delayMs: number
  readonly syncDelayMs: number
}

export interface NodeConditions {
  readonly clock: ClockOptions
  readonly kv: KvConditions
  readonly disk: DiskConditions
}

/** The dependencies that all nodes of a world share. */
export interface NodeDependencies {
  readonly world: World
  readonly network: SimNetwork
  readonly log: LogCollector
  readonly probe: SimProbe
}

/** How the process ended. 'crash' includes a power loss, and 'exit' is its own reaction to a disk failure. */
export type Ending = 'kill' | 'crash' | 'exit' | 'stop'

export class SimNode implements ServerHistory {
  readonly mayLag = false
  readonly id: number
  readonly #dependencies: NodeDependencies
  readonly #random: SimRandom
  readonly #conditions: NodeConditions
  readonly #compose: Compose
  readonly #kv: SimKvStore
  #disk: SimDisk
  #incarnation: Incarnation
  #process: Node | undefined
  #components: readonly Component[] = []
  #metrics = new SimMetrics()
  #serving = false
  #deaths = 0
  /** An injected disk failure is about to end the process. */
  #exitExpected = false

  constructor(id: number, dependencies: NodeDependencies, conditions: NodeConditions, compose: Compose) {
    this.id = id
    this.#dependencies = dependencies
    this.#random = dependencies.world.random.stream(`node ${id}`)
    this.#conditions = conditions
    this.#compose = compose
    this.#kv = new SimKvStore(dependencies.world, this.#random.stream('kv'), conditions.kv)
    this.#incarnation = new Incarnation(id, 0)
    this.#incarnation.end()
    this.#disk = new SimDisk()
  }

  get incarnation(): Incarnation {
    return this.#incarnation
  }

  /** A process runs, though it may not serve yet. */
  get alive(): boolean {
    return this.#incarnation.alive
  }

  /** Whether all components have started and the process is not paused. */
  get serving(): boolean {
    return this.#serving && this.#incarnation.alive && this.#incarnation.pausedUntilUs <= this.#dependencies.world.nowUs
  }

  /** Processes that have run here, this one included. */
  get incarnations(): number {
    return this.#incarnation.number
  }

  /** The number of processes that ended without `stop`, losing their volatile state. */
  get deaths(): number {
    return this.#deaths
  }

  get metrics(): SimMetrics {
    return this.#metrics
  }

  /** The components of the node's current incarnation. */
  get components(): readonly Component[] {
    return this.#components
  }

  get stored(): SortedMap {
    return this.#kv.view()
  }

  copyData(): DataCopy {
    return { disk: this.#disk.clone(), stored: this.stored.fork() }
  }

  /** Sets the data that the next start finds. */
  preload(stored: SortedMap, disk = this.#disk): void {
    this.#disk = disk
    this.#kv.restore(stored)
  }

  /** Starts a process. A start that fails while nothing is broken is a failure of the run. */
  start(): void {
    const incarnation = new Incarnation(this.id, this.#incarnation.number + 1)
    this.#incarnation = incarnation
    this.#serving = false
    this.#exitExpected = false
    this.#disk = this.#disk.kill({ delay: this.#diskDelay(incarnation) })
    this.note('start')
    const ports = this.#ports(incarnation)
    const process = new Node(ports.clock, ports.logger)
    this.#process = process
    this.#run(incarnation, async () => {
      this.#components = this.#compose(ports, () => process.unready())
      await process.start(this.#components)
      this.#serving = true
      this.note('serving')
    })
  }

  /** Stops gracefully, then ends the process. `done` is called unless a kill comes first. */
  stop(done: () => void): void {
    const incarnation = this.#incarnation
    const process = must(this.#process, 'a node that stops has started')
    this.#serving = false
    this.note('stop')
    this.#run(incarnation, async () => {
      const outcome = await process.stop()
      if (!incarnation.alive) return
      if (outcome.kind === 'unclean') throw new SimFailure(outcome.problems.join('; '))
      this.#end('stop')
      done()
    })
  }

  /** Kills the process. Its writes survive in the page cache. */
  kill(): void {
    this.#end('kill')
  }

  /** Cuts the power. Unsynced writes may be partly lost. */
  crash(): void {
    this.#end('crash')
  }

  /** Pauses the process, like a long garbage collection. */
  pause(durationMs: number): void {
    const { world } = this.#dependencies
    this.note(`pause ${durationMs.toFixed(0)} ms`)
    this.#incarnation.pauseUntil(world.nowUs + Math.ceil(durationMs * 1000))
  }

  /** The next sync of a file fails; the process must end itself (R48). */
  failNextSync(): void {
    this.note('next sync fails')
    this.#exitExpected = true
    this.#disk.fail('sync')
  }

  /** Limits the disk's free space, or lifts the limit if undefined. The process must wait for space rather than exit (R49). */
  limitDisk(roomBytes: number | undefined): void {
    this.note(roomBytes === undefined ? 'disk has room again' : `disk has room for ${roomBytes} bytes`)
    const used = this.#disk.paths().reduce((sum, path) => sum + this.#disk.bytes(path).length, 0)
    this.#disk.setCapacity(roomBytes === undefined ? Number.MAX_SAFE_INTEGER : used + roomBytes)
  }

  /** One bit of a file that `isVictim` accepts changes on the disk. False when there is no such file. */
  flipBit(random: SimRandom, isVictim: (path: string) => boolean): boolean {
    const paths = this.#disk.paths().filter((path) => isVictim(path) && this.#disk.bytes(path).length > 0)
    if (paths.length === 0) return false
    const path = random.pick(paths)
    const offset = random.range(0, this.#disk.bytes(path).length - 1)
    this.#disk.damage(path, offset, 1 << random.range(0, 7))
    this.note(`a bit of ${path} at ${offset} has flipped`)
    return true
  }

  /** Cancels pending disk faults. One that has already fired must still end the process. */
  heal(): void {
    if (this.#disk.heal()) this.#exitExpected = false
    this.#disk.setCapacity(Number.MAX_SAFE_INTEGER)
  }

  /** A disk failure was injected: the process may be about to end itself. */
  get mayExit(): boolean {
    return this.#exitExpected
  }

  #end(ending: Ending): void {
    if (!this.#incarnation.alive) return
    this.note(ending)
    this.#incarnation.end()
    this.#serving = false
    if (ending !== 'stop') this.#deaths++
    this.#dependencies.network.end(this.#incarnation, ending === 'crash')
    if (ending === 'crash') {
      this.#kv.crash()
      this.#disk = this.#disk.crash(this.#random.stream('power loss'))
    } else {
      this.#kv.kill()
      this.#disk = this.#disk.kill()
    }
  }

  #run(incarnation: Incarnation, work: () => Promise<void>): void {
    work().catch((error: unknown) => {
      if (!incarnation.alive) return
      if (this.mayExit) this.#end('exit')
      else this.#dependencies.world.fail(new SimFailure(`node ${this.id} could not start or stop: ${messageOf(error)}`, { cause: error }))
    })
  }

  #ports(incarnation: Incarnation): Ports {
    const { world, network, log, probe } = this.#dependencies
    const random = this.#random.stream('process')
    this.#metrics = new SimMetrics()
    return {
      ...ABSENT_PORTS,
      clock: new SimClock(world, incarnation, random.stream('turns'), this.#conditions.clock),
      random,
      hashing: new SimHashing(world, incarnation, random.stream('hashing')),
      compression: new NodeCompression(),
      memory: ENOUGH_MEMORY,
      disk: this.#disk,
      files: NO_FILES,
      kv: this.#kv.open(incarnation),
      network: network.forIncarnation(incarnation),
      sources: NO_SOURCES,
      logger: log.forIncarnation(incarnation),
      metrics: this.#metrics,
      probe,
      crash: (reason) => this.#exit(incarnation, reason),
    }
  }

  /** Simulates the process exiting. The current call is aborted, and errors thrown while it unwinds are ignored. */
  #exit(incarnation: Incarnation, reason: Error): void {
    const { world } = this.#dependencies
    if (incarnation.alive) {
      if (this.mayExit) this.#end('exit')
      else world.fail(new SimFailure(`node ${this.id} ended itself: ${reason.message}`, { cause: reason }))
    }
    world.processEnded()
    throw reason
  }

  #diskDelay(incarnation: Incarnation): (operation: DiskOperation) => Promise<void> {
    const { world } = this.#dependencies
    const random = this.#random.stream('disk')
    const { delayMs, syncDelayMs } = this.#conditions.disk
    return (operation) =>
      new Promise((resolve) => {
        const mean = operation === 'sync' || operation === 'syncDirectory' ? syncDelayMs : delayMs
        world.trace.mix(operation.length)
        world.schedule('disk', incarnation, random.delayMs(mean), resolve)
      })
  }

  note(text: string): void {
    const { world } = this.#dependencies
    if (world.trace.recording)
      world.trace.line(`${world.nowMs.toFixed(3).padStart(12)} node ${this.id}.${this.#incarnation.number}: ${text}`)
  }
}
