// SPDX-License-Identifier: Apache-2.0
// A publisher with QoS 2 style sequences: it retries a record until acknowledged, retries the release until confirmed, and only then reuses
// the sequence (D14, L31).
import type { LogId } from '#contract/client/engine-client'
import type { SimRandom } from '../../world/random.ts'
import type { LogChecker } from '../checker/log-checker.ts'
import type { EngineProcess } from '../engine-node.ts'
import type { SentRecord } from '../sent-record.ts'
import { Appender } from './appender.ts'
import { type ActorDependencies, EngineActor } from './engine-actor.ts'
import { drawPayload, keyOf } from './producer-actor.ts'

const WINDOWS = [1, 4, 20] as const
/** The probability of resending a record whose previous attempt is still pending. */
const EARLY_RETRY_RATIO = 0.05
const FORGET_RATIO = 0.01
/** The spacing of publisher ids, which keeps those of different sessions distinct. */
const SESSIONS_MAX = 1000

interface Item {
  readonly record: SentRecord
  readonly log: LogChecker
  /** The process with a pending release of this sequence. */
  releasing: EngineProcess | undefined
  /** Whether an unanswered release may have taken effect. */
  releaseDoubtful: boolean
}

export class SequenceActor extends EngineActor {
  readonly #appender: Appender
  readonly #window: number
  readonly #base: number
  #session = 0
  /** Unreleased records by sequence. */
  #items = new Map<number, Item>()
  #left: number
  #forgetting: EngineProcess | undefined
  #mustForget = false

  constructor(dependencies: ActorDependencies, random: SimRandom, publisher: number) {
    super(dependencies, random, dependencies.workload.actionMs)
    this.#base = publisher * SESSIONS_MAX
    this.#appender = new Appender(dependencies.node)
    this.#window = random.pick(WINDOWS)
    this.#left = dependencies.workload.recordsPerProducer
  }

  get settled(): boolean {
    return this.#items.size === 0 && this.#appender.open === 0 && !this.#mustForget
  }

  get #publisher(): number {
    return this.#base + this.#session
  }

  protected abandonLostCalls(): void {
    this.#appender.giveUpLost()
    if (this.#forgetting !== undefined && !this.node.isAlive(this.#forgetting)) this.#forgetting = undefined
    for (const item of this.#items.values()) {
      if (item.releasing === undefined || this.node.isAlive(item.releasing)) continue
      item.releasing = undefined
      item.releaseDoubtful = true
    }
  }

  protected act(process: EngineProcess): void {
    if (this.#mustForget) this.#forget(process)
    else if (!this.settling && this.#appender.open === 0 && this.#items.size > 0 && this.random.chance(FORGET_RATIO))
      this.#mustForget = true
    else {
      // Deleting a topic's log also deletes its sequences.
      for (const [sequence, { log }] of this.#items) if (this.node.log(process, log.log) !== log) this.#items.delete(sequence)
      this.#checkUnreleased(process)
      for (const [sequence, item] of this.#items) if (item.record.acknowledged) this.#release(process, sequence, item)
      this.#send(process)
    }
  }

  /** Sends one batch of retries and new records to one log. */
  #send(process: EngineProcess): void {
    const waiting = [...this.#items.values()].filter(({ record }) => this.#isDue(record))
    const [first] = waiting
    const target = first === undefined ? this.plan.drawTarget(this.random, process, true) : undefined
    const log = first?.log ?? target?.log
    if (log === undefined) return
    const batch = waiting.filter((item) => item.log === log).map(({ record }) => record)
    const room = this.workload.batchRecordsMax
    const records = batch.slice(0, room)
    const topics = target?.topics ?? batch.map(({ content }) => content.topic)
    for (let count = this.random.range(0, room - records.length); count > 0; count--) {
      const record = this.#create(log, this.random.pick(topics))
      if (record === undefined) break
      records.push(record)
    }
    if (records.length > 0) this.#appender.append(process, log, records)
  }

  #isDue(record: SentRecord): boolean {
    return !record.acknowledged && (record.open === 0 || this.random.chance(EARLY_RETRY_RATIO))
  }

  #create(log: LogChecker, topic: string): SentRecord | undefined {
    if (this.settling || this.#left <= 0 || this.#items.size >= this.#window) return undefined
    this.#left--
    let sequence = 1
    while (this.#items.has(sequence)) sequence++
    const payload = drawPayload(this.random, this.workload.payloadBytesMax)
    const key = keyOf(this.workload, payload)
    const content = {
      topic,
      qos: 2,
      retain: this.random.chance(this.workload.retainRatio),
      publisher: this.#publisher,
      sequence,
      key,
      payload,
    }
    const record = log.send(`publisher ${this.#publisher}`, content)
    this.#items.set(sequence, { record, log, releasing: undefined, releaseDoubtful: false })
    return record
  }

  #release(process: EngineProcess, sequence: number, item: Item): void {
    if (item.releasing !== undefined) return
    item.releasing = process
    const call = process.engine.defaultTenant.release(this.#publisher, sequence, this.random.chance(0.5) ? item.log.log : undefined)
    const done = (known: boolean): void => {
      if (!known && !item.releaseDoubtful && !item.log.mayVanish)
        item.log.fail('sequences', `it has forgotten the sequence of ${item.record}, which was not released`)
      // The item may have been deleted with its log, and its sequence reused.
      if (this.#items.get(sequence) === item) this.#items.delete(sequence)
    }
    this.after(process, call, done, () => {
      item.releasing = undefined
      item.releaseDoubtful = true
    })
  }

  /** Checks the engine's unreleased sequences against those whose state the publisher knows. */
  #checkUnreleased(process: EngineProcess): void {
    const certain = [...this.#items].filter(([, item]) => item.record.acknowledged && item.releasing === undefined && !item.releaseDoubtful)
    const publisher = this.#publisher
    const done = (told: readonly { readonly sequence: number; readonly log: LogId }[]): void => {
      for (const { sequence, log } of told) {
        const item = this.#items.get(sequence)
        if (item?.log.log !== log || !item.record.mayExist)
          this.node.log(process, log)?.fail('sequences', `it says that sequence ${sequence} of ${publisher} is not released`)
      }
      for (const [sequence, { log, record }] of certain)
        if (!log.mayVanish && !told.some((one) => one.sequence === sequence && one.log === log.log))
          log.fail('sequences', `it does not know ${record}, which was not released`)
    }
    this.after(process, process.engine.defaultTenant.unreleased(publisher), done, () => undefined)
  }

  /** Ends the session and discards its sequences. The next session has a new publisher id. */
  #forget(process: EngineProcess): void {
    if (this.#forgetting !== undefined) return
    this.#forgetting = process
    const done = (): void => {
      this.#forgetting = undefined
      this.#mustForget = false
      this.#session++
      this.#items = new Map()
    }
    this.after(process, process.engine.defaultTenant.forget([this.#publisher]), done, () => {
      this.#forgetting = undefined
    })
  }
}
