// SPDX-License-Identifier: Apache-2.0
// One machine of a simulated cluster: its durable state and its current process, if any.

import { assert, must } from '#base/assert'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { NodeCompression } from '#runtime'
import { Node } from '../../../roles/node.ts'
import { ABSENT_PORTS } from '../port/absent-ports.ts'
import { type DiskOperation, SimDisk } from '../port/disk.ts'
import { SimHashing } from '../port/hashing.ts'
import { type KvConditions, SimKvStore } from '../port/kv.ts'
import type { LogCollector } from '../port/logger.ts'
import { ENOUGH_MEMORY } from '../port/memory.ts'
import { SimMetrics } from '../port/metrics.ts'
import type { SimNetwork } from '../port/network.ts'
import { NO_FILES } from '../port/no-files.ts'
import { NO_SOURCES } from '../port/no-sources.ts'
import type { SimProbe } from '../port/probe.ts'
import { SortedMap } from '../port/sorted-map.ts'
import { type DiskStall, stallDelayMs } from '../port/stall.ts'
import { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import { SimFailure, type World } from '../world/world.ts'
import type { PeerNetwork } from './network/peer-network.ts'
import type { NodeTime } from './node-time.ts'

/** The composed program that runs on a node. */
export interface Program {
  readonly components: readonly Component[]
}

export type ComposeProgram<P extends Program> = (node: number, ports: Ports, transport: PeerTransport) => P

export interface MachineConditions {
  readonly kv: KvConditions
  readonly disk: { readonly delayMs: number; readonly syncDelayMs: number }
}

export interface ClusterDependencies {
  readonly world: World
  readonly peers: PeerNetwork
  /** The client-facing network. */
  readonly network: SimNetwork
  readonly log: LogCollector
  readonly probe: SimProbe
  /** Whether the node is being or has been removed, and may therefore exit. */
  readonly isLeaving?: (node: number) => boolean
  /** Observes what a node writes to a file or, without a path, to its key-value store. */
  readonly onWrite?: WriteObserver
}

export type WriteObserver = (node: number, bytes: Buffer, path?: string) => void

/** A point-in-time copy of a machine's data. */
export interface DataCopy {
  readonly disk: SimDisk
  readonly stored: SortedMap
}

/** Less than the header of a frame. */
const PARTIAL_FRAME_BYTES = 10

/** The data as if each log had been truncated within the first frame that was written after the copy. */
export function withTornTails({ disk, stored }: DataCopy): DataCopy {
  const torn = disk.clone()
  const logFiles = torn.paths().filter((path) => path.endsWith('.log'))
  const newest = new Map(logFiles.sort().map((path) => [path.slice(0, path.lastIndexOf('/')), path]))
  for (const path of newest.values()) torn.resize(path, torn.bytes(path).length + PARTIAL_FRAME_BYTES)
  return { disk: torn, stored }
}

/** 'crash' includes a power loss. 'exit' is the process's own reaction to an injected fault. */
export type NodeEnding = 'kill' | 'crash' | 'exit' | 'stop'

/** The longest operation on a slow disk, which may start just before the disk recovers. */
const OPERATION_MS_MAX = 30_000

export class ClusterNode<P extends Program> {
  readonly id: number
  readonly time: NodeTime
  readonly #dependencies: ClusterDependencies
  readonly #random: SimRandom
  readonly #conditions: MachineConditions
  readonly #compose: ComposeProgram<P>
  readonly #kv: SimKvStore
  #disk = new SimDisk()
  #incarnation: Incarnation
  #process: Node | undefined
  #program: P | undefined
  #serving = false
  /** A disk that fails may end the process. */
  #exitAllowed = false
  #damaged = false
  #hasLostData = false
  #slowness = 1
  #storeSlowness = 1
  #stall: (DiskStall & { readonly endMs: number }) | undefined

  constructor(id: number, dependencies: ClusterDependencies, time: NodeTime, conditions: MachineConditions, compose: ComposeProgram<P>) {
    this.id = id
    this.time = time
    this.#dependencies = dependencies
    this.#random = dependencies.world.random.stream(`node ${id}`)
    this.#conditions = conditions
    this.#compose = compose
    const slowness = (): number => this.#storeSlowness
    const kv = {
      get delayMs(): number {
        return conditions.kv.delayMs * slowness()
      },
      syncDelayMs: conditions.kv.syncDelayMs,
      stallMs: (isSync: boolean) => this.#stallMs('store', isSync),
      onWrite: (value: Buffer) => dependencies.onWrite?.(id, value),
    }
    this.#kv = new SimKvStore(dependencies.world, this.#random.stream('kv'), kv)
    this.#incarnation = new Incarnation(id, 0)
    this.#incarnation.end()
  }

  get incarnation(): Incarnation {
    return this.#incarnation
  }

  get alive(): boolean {
    return this.#incarnation.alive
  }

  get paused(): boolean {
    return this.#incarnation.pausedUntilUs > this.#dependencies.world.nowUs
  }

  /** Whether the process has started and is not paused. */
  get serving(): boolean {
    return this.#serving && this.#incarnation.alive && !this.paused
  }

  /** The program of the current process. */
  get program(): P | undefined {
    return this.#incarnation.alive ? this.#program : undefined
  }

  get components(): readonly Component[] {
    return this.program?.components ?? []
  }

  /** The contents of the key-value store, whether or not a process is running. */
  get stored(): SortedMap {
    return this.#kv.view()
  }

  get paths(): readonly string[] {
    return this.#disk.paths()
  }

  /** Empty if there is no such file. */
  bytesOf(path: string): Buffer {
    return this.#disk.paths().includes(path) ? this.#disk.bytes(path) : Buffer.alloc(0)
  }

  /** The reasons in the node's response to `/health/ready`. */
  get unready(): readonly string[] {
    return this.#process?.unready() ?? []
  }

  /** The node's warnings, including alarms. */
  get warnings(): readonly string[] {
    return this.#process?.warnings() ?? []
  }

  /** Whether the node has lost durable state and must never restart. */
  get hasLostData(): boolean {
    return this.#hasLostData
  }

  /** Whether the node's data is untouched by faults. */
  get isIntact(): boolean {
    return !this.#hasLostData && !this.#damaged
  }

  /** Resolves with the errors of the components. */
  reload(config: Config): Promise<readonly string[]> {
    return must(this.#process, 'only a running node reloads').reload(config)
  }

  /** Sets the data that the next start finds. */
  preload(stored: SortedMap, disk = this.#disk): void {
    this.#disk = disk
    this.#kv.restore(stored)
  }

  start(): void {
    const incarnation = new Incarnation(this.id, this.#incarnation.number + 1)
    this.#incarnation = incarnation
    this.#serving = false
    const onWrite = (path: string, bytes: Buffer): void => this.#dependencies.onWrite?.(this.id, bytes, path)
    this.#disk = this.#disk.kill({ delay: this.#diskDelay(incarnation), onWrite })
    this.note('start')
    const ports = this.#ports(incarnation)
    const process = new Node(ports.clock, ports.logger)
    const program = this.#compose(this.id, ports, this.#dependencies.peers.forIncarnation(incarnation))
    this.#process = process
    this.#program = program
    this.#run(incarnation, async () => {
      const outcome = await process.start(program.components)
      this.#serving = outcome === 'running'
      if (this.#serving) this.note('serving')
    })
  }

  stop(): void {
    const incarnation = this.#incarnation
    const process = this.#process
    if (!incarnation.alive || process === undefined) return
    this.#serving = false
    this.note('stop')
    this.#run(incarnation, async () => {
      const outcome = await process.stop()
      if (!incarnation.alive) return
      // Without a quorum, a stopping node may have to abandon pending work.
      if (outcome.kind === 'unclean') this.note(`stopped unclean: ${outcome.problems.join('; ')}`)
      this.#end('stop')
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

  /** Pauses the process. An infinite pause lasts until `resume`. */
  pause(durationMs: number): void {
    if (!this.alive) return
    this.note(`pause ${durationMs.toFixed(0)} ms`)
    this.#incarnation.pauseUntil(this.#dependencies.world.nowUs + Math.ceil(durationMs * 1000))
  }

  /** Ends an infinite pause. */
  resume(): void {
    if (this.#incarnation.pausedUntilUs === Number.POSITIVE_INFINITY) this.#dependencies.world.resume(this.#incarnation)
  }

  /** The next sync of a file fails; the process must end itself (R48). */
  failNextSync(): void {
    this.note('next sync fails')
    this.#exitAllowed = true
    this.#disk.fail('sync')
  }

  /** Limits the disk's capacity, or lifts the limit if undefined. The process must wait for space rather than exit (R49). */
  limitDisk(bytes: number | undefined): void {
    this.note(bytes === undefined ? 'disk has room again' : 'disk is full')
    this.#disk.setCapacity(bytes ?? Number.MAX_SAFE_INTEGER)
  }

  /** Makes files and the key-value store, at its given current size, share one device. */
  shareDisk(sizeBytes: number, storeBytes: number): void {
    this.#disk.setCapacity(Math.max(0, sizeBytes - storeBytes), storeBytes)
  }

  usedBytes(): number {
    return this.#disk.usedBytes()
  }

  slowDisk(factor: number): void {
    this.note(`disk is ${factor} times as slow`)
    this.#slowness = factor
  }

  /** Operations that began during a hang end with `durationMs`, even if the node is healed earlier. */
  stallDisk(stall: DiskStall, durationMs: number): void {
    this.note(`disk stalls for ${durationMs.toFixed(0)} ms: ${JSON.stringify(stall)}`)
    this.#stall = { ...stall, endMs: this.#dependencies.world.nowMs + durationMs }
  }

  /** Slows down the key-value store, and with it the applying of entries. */
  slowStore(factor: number): void {
    this.note(`its store is ${factor} times as slow`)
    this.#storeSlowness = factor
  }

  /** Copies the machine's data. The process must be down. */
  copyData(): DataCopy {
    assert(!this.alive, 'a copy is taken of data that nobody writes')
    return { disk: this.#disk.clone(), stored: this.stored.fork() }
  }

  /** Replaces a stopped node's data with an earlier copy or an empty disk. The node may detect that and exit at its next start. */
  replaceData(copy: DataCopy | undefined): void {
    assert(!this.alive, 'the data of a running process is not replaced')
    this.#disk = copy?.disk.clone() ?? new SimDisk()
    this.#kv.restore(copy?.stored ?? new SortedMap())
    this.#damaged = true
    this.note(copy === undefined ? 'its disk is empty' : 'its disk is as it was earlier')
  }

  /** Flips one stored bit of a stopped node. The node may detect that and exit at its next start. */
  flipBit(random: SimRandom): void {
    const paths = this.#disk.paths().filter((path) => this.#disk.bytes(path).length > 0)
    if (paths.length === 0) return
    const path = random.pick(paths)
    const offset = random.range(0, this.#disk.bytes(path).length - 1)
    this.#disk.damage(path, offset, 1 << random.range(0, 7))
    this.#damaged = true
    this.note(`a bit of ${path} at ${offset} has flipped`)
  }

  /** Marks the node's data as lost. It never runs again and must be replaced. */
  loseData(): void {
    this.#end('crash')
    if (this.#hasLostData) return
    this.#hasLostData = true
    this.note('ruined')
  }

  /** Clears all injected disk faults. */
  heal(): void {
    this.#slowness = 1
    this.#storeSlowness = 1
    this.#stall = undefined
    this.#disk.setCapacity(Number.MAX_SAFE_INTEGER)
    this.#disk.fail('sync', 0)
    this.resume()
  }

  note(text: string): void {
    const { world } = this.#dependencies
    if (world.trace.recording)
      world.trace.line(`${world.nowMs.toFixed(3).padStart(12)} node ${this.id}.${this.#incarnation.number}: ${text}`)
  }

  #end(ending: NodeEnding): void {
    if (!this.#incarnation.alive) return
    this.note(ending)
    this.#incarnation.end()
    this.#serving = false
    this.#program = undefined
    this.#dependencies.peers.end(this.#incarnation, ending === 'crash')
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
      if (incarnation.alive) this.#failed(error)
    })
  }

  /** Checks that an injected fault explains the process's failure. */
  #failed(error: unknown): void {
    this.note(`failed: ${messageOf(error)}`)
    const damageFound = this.#damaged && isPlatformError(error) && error.code === ERROR_CODES.dataDamaged
    const isLeaving = isPlatformError(error, ERROR_CODES.refusedByPeer) && (this.#dependencies.isLeaving?.(this.id) ?? false)
    if (damageFound) this.loseData()
    else if (isLeaving || this.#exitAllowed || (isPlatformError(error) && error.code === ERROR_CODES.stopping)) this.#end('exit')
    else this.#dependencies.world.fail(new SimFailure(`node ${this.id} ended itself: ${messageOf(error)}`, { cause: error }))
  }

  #ports(incarnation: Incarnation): Ports {
    const { world, network, log, probe } = this.#dependencies
    const random = this.#random.stream('process')
    const clock: Clock = this.time.clock(world, incarnation, random.stream('turns'))
    return {
      ...ABSENT_PORTS,
      clock,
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
      metrics: new SimMetrics(),
      probe,
      crash: (reason) => this.#exit(incarnation, reason),
    }
  }

  #exit(incarnation: Incarnation, reason: Error): void {
    const { world } = this.#dependencies
    if (incarnation.alive) this.#failed(reason)
    world.processEnded()
    throw reason
  }

  #diskDelay(incarnation: Incarnation): (operation: DiskOperation) => Promise<void> {
    const { world } = this.#dependencies
    const random = this.#random.stream('disk')
    const { delayMs, syncDelayMs } = this.#conditions.disk
    return (operation) =>
      new Promise((resolve) => {
        const isSync = operation === 'sync' || operation === 'syncDirectory'
        const usualMs = Math.min(random.delayMs((isSync ? syncDelayMs : delayMs) * this.#slowness), OPERATION_MS_MAX)
        world.schedule('disk', incarnation, usualMs + this.#stallMs('files', isSync), resolve)
      })
  }

  #stallMs(target: 'files' | 'store', isSync: boolean): number {
    const stall = this.#stall
    return stall === undefined ? 0 : stallDelayMs(stall, stall.endMs - this.#dependencies.world.nowMs, target, isSync)
  }
}
