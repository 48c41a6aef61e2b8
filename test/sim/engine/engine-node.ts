// SPDX-License-Identifier: Apache-2.0
// The machine that runs an engine: its successive processes and the checkers of their logs.
import type { Ports } from '#base/port/ports'
import type { LogId } from '#contract/client/engine-client'
import type { EngineService } from '#engine'
import { type NodeDependencies, SimNode } from '../node.ts'
import { EPOCH_MS } from '../port/clock.ts'
import type { SimRandom } from '../world/random.ts'
import { LogChecker, RecordBook } from './checker/log-checker.ts'
import { RemovalRules } from './checker/removal-rules.ts'
import { TailChecker } from './checker/tail-checker.ts'
import type { EngineSimConfiguration } from './engine-configuration.ts'
import { composeEngineProgram } from './engine-program.ts'
import type { FakeMeta } from './fake-meta.ts'

/** One process that an engine runs in. */
export interface EngineProcess {
  /** Counts from 1. */
  readonly number: number
  readonly engine: EngineService
  readonly tail: TailChecker
}

export class EngineNode {
  readonly machine: SimNode
  readonly rules: RemovalRules
  readonly #dependencies: NodeDependencies
  readonly #configuration: EngineSimConfiguration
  readonly #meta: FakeMeta
  readonly #random: SimRandom
  readonly #book = new RecordBook()
  readonly #processes: EngineProcess[] = []
  /** The machine's crash count at the start of each process. */
  readonly #deathsBefore: number[] = []
  /** The checkers of the stored logs. */
  readonly #stored = new Map<string, LogChecker>()
  /** The checkers of each process's in-memory logs. */
  readonly #memory = new Map<number, Map<string, LogChecker>>()
  #damages = 0

  constructor(dependencies: NodeDependencies, configuration: EngineSimConfiguration, meta: FakeMeta) {
    this.#dependencies = dependencies
    this.#configuration = configuration
    this.#meta = meta
    this.#random = dependencies.world.random.stream('engine node')
    this.rules = new RemovalRules(configuration.engine, configuration.workload.retainRatio > 0)
    this.machine = new SimNode(1, dependencies, configuration.node, (ports) => this.#compose(ports))
  }

  get nowMs(): number {
    return this.#dependencies.world.nowMs
  }

  get records(): number {
    return this.#book.size
  }

  /** Bits that were flipped in files that are only caches. */
  get damages(): number {
    return this.#damages
  }

  /** All processes so far, including the current one. */
  get processes(): readonly EngineProcess[] {
    return this.#processes
  }

  /** The process that serves now. */
  get process(): EngineProcess | undefined {
    return this.machine.serving ? this.#processes.at(-1) : undefined
  }

  /** Whether the process can still answer pending calls. */
  isAlive(process: EngineProcess): boolean {
    return this.machine.alive && this.#processes.at(-1) === process
  }

  /** Whether the process stopped gracefully, and so must have answered every call. */
  hasStopped(process: EngineProcess): boolean {
    const after = this.#deathsBefore[process.number] ?? this.machine.deaths
    return !this.isAlive(process) && after === this.#deathsBefore[process.number - 1]
  }

  /** The checker of a stored or in-memory log. Undefined if the process no longer has the log. */
  log(process: EngineProcess, id: LogId): LogChecker | undefined {
    const description = process.engine.defaultTenant.describe(id)
    if (description === undefined) return undefined
    const { storage, topic } = description
    const logs = storage === 'memory' ? this.#memoryOf(process) : this.#stored
    // An id that was never used may be reassigned.
    const key = `${id} ${topic ?? ''}`
    let checker = logs.get(key)
    if (checker === undefined) {
      checker = new LogChecker({
        log: id,
        storage,
        topic,
        epoch: storage === 'memory' ? process.number : 0,
        book: this.#book,
        rules: this.rules,
        meta: this.#meta,
        nowMs: () => this.nowMs,
      })
      logs.set(key, checker)
    }
    if (checker.isRemoved) checker.fail('removal', 'it was removed with its topic, and is there again')
    return checker
  }

  /** Fails if a log with acknowledged records has disappeared without being deleted. */
  checkThere(process: EngineProcess): void {
    for (const checker of this.#stored.values()) {
      const { log, highestAcknowledged, mayVanish } = checker
      if (highestAcknowledged >= 0 && !mayVanish && this.log(process, log) !== checker) checker.fail('lost', 'the log is gone')
    }
  }

  /** Converts virtual time to the node's wall clock. */
  realtimeOf(worldMs: number): number {
    return EPOCH_MS + Math.floor(worldMs + this.#configuration.node.clock.realtimeOffsetMs)
  }

  #memoryOf({ number }: EngineProcess): Map<string, LogChecker> {
    let logs = this.#memory.get(number)
    if (logs === undefined) {
      logs = new Map()
      this.#memory.set(number, logs)
    }
    return logs
  }

  #compose(ports: Ports) {
    this.#damageIndex()
    const { components, engine } = composeEngineProgram(ports, this.#configuration.engine, this.#meta)
    const tail: TailChecker = new TailChecker((log) => this.log(process, log))
    const process: EngineProcess = { number: this.#processes.length + 1, engine, tail }
    this.#processes.push(process)
    this.#deathsBefore.push(this.machine.deaths)
    engine.defaultTenant.attach(tail)
    return components
  }

  /** Corrupts an index. This must have no visible effect, because indexes are rebuilt from the log (L27). */
  #damageIndex(): void {
    const { indexDamageRatio } = this.#configuration
    if (this.#processes.length === 0 || !this.#random.chance(indexDamageRatio)) return
    const isIndex = (path: string): boolean => path.endsWith('.index')
    if (this.machine.flipBit(this.#random, isIndex)) this.#damages++
  }
}
