// SPDX-License-Identifier: Apache-2.0
// A producer of packed records that numbers its messages, as Kafka's idempotent producers do: five batches in flight to one log, each
// retried until it is acknowledged, and now and then once more after that.
import type { AppendOutcome } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type PackedFields, SEQUENCE_MAX, sequenceAfter } from '#contract/record/packed-record'
import type { SimRandom } from '../../world/random.ts'
import type { LogChecker } from '../checker/log-checker.ts'
import type { EngineProcess } from '../engine-node.ts'
import { encodeRecords, type SentRecord } from '../sent-record.ts'
import { type ActorDependencies, EngineActor } from './engine-actor.ts'
import { drawPayload } from './producer-actor.ts'

const WINDOW = 5

interface Produced {
  readonly fields: PackedFields
  readonly records: readonly SentRecord[]
  /** The process that received the last attempt. */
  asked: EngineProcess | undefined
  /** Whether an earlier batch was unacknowledged at the last attempt, which permits an out-of-order rejection. */
  isAhead: boolean
  base: number | undefined
}

export class PackedActor extends EngineActor {
  readonly #producer: number
  readonly #builder = new RecordBatchBuilder()
  #target: { readonly log: LogChecker; readonly topic: string } | undefined
  /** The last batches, in their order. */
  #window: Produced[] = []
  #epoch = 0
  #sequence: number
  #left: number

  constructor(dependencies: ActorDependencies, random: SimRandom, producer: number) {
    super(dependencies, random, dependencies.workload.actionMs)
    this.#producer = producer
    this.#sequence = random.pick([0, SEQUENCE_MAX - 20])
    this.#left = dependencies.workload.recordsPerProducer
  }

  get settled(): boolean {
    return this.#window.every(({ asked, base }) => asked === undefined && base !== undefined)
  }

  protected abandonLostCalls(): void {
    for (const produced of this.#window)
      if (produced.asked !== undefined && !this.node.isAlive(produced.asked)) this.#end(produced, { kind: 'unknown' })
  }

  protected act(process: EngineProcess): void {
    const { random } = this
    const isIdle = this.settled
    for (const produced of this.#window) {
      const isDue = produced.base === undefined || (!this.settling && random.chance(0.05))
      if (isDue && produced.asked === undefined) this.#send(process, produced)
    }
    if (this.settling || this.#left <= 0) return
    if (isIdle && this.settled && this.#window.length > 0 && random.chance(0.02)) {
      this.#epoch++
      this.#sequence = 0
      this.#window = []
    }
    for (let count = random.range(1, 3); count > 0 && this.#makeRoom(); count--) this.#send(process, this.#produce(process))
  }

  /** A log that does not know the producer takes whatever comes first, so the first batch goes alone. */
  #makeRoom(): boolean {
    const [oldest] = this.#window
    if (oldest === undefined) return true
    if (this.#window.length < WINDOW) return this.#epoch > 0 || this.#window.some(({ base }) => base !== undefined)
    if (oldest.base === undefined || oldest.asked !== undefined) return false
    this.#window.shift()
    return this.#makeRoom()
  }

  #produce(process: EngineProcess): Produced {
    const { random, workload } = this
    const { log, topic } = this.#targetIn(process)
    const records = Array.from({ length: random.range(1, workload.batchRecordsMax) }, () => {
      // The log refuses an entry that exceeds its limit on uncommitted bytes.
      const payload = drawPayload(random, Math.min(workload.payloadBytesMax, 200))
      return log.send(`packed ${this.#producer}`, { topic, qos: 1, retain: false, publisher: 0, sequence: -1, key: undefined, payload })
    })
    const count = records.length
    const fields = { count, newestMs: 0, producer: this.#producer, producerEpoch: this.#epoch, firstSequence: this.#sequence }
    const produced = { fields, records, asked: undefined, isAhead: false, base: undefined }
    this.#sequence = sequenceAfter(this.#sequence, count)
    this.#left -= count
    this.#window.push(produced)
    return produced
  }

  /** A stripe, which is never removed. */
  #targetIn(process: EngineProcess): { readonly log: LogChecker; readonly topic: string } {
    if (this.#target === undefined) {
      const { log, topics } = this.plan.drawTarget(this.random, process, true, false)
      this.#target = { log, topic: topics[0] as string }
    }
    return this.#target
  }

  #send(process: EngineProcess, produced: Produced): void {
    const { log, topic } = this.#targetIn(process)
    const builder = this.#builder
    const payload = encodeRecords(builder, produced.records).bytes
    builder.appendPacked(builder.topic(topic), produced.fields, payload)
    for (const record of produced.records) {
      record.attempts++
      record.open++
    }
    produced.asked = process
    produced.isAhead = this.#window.slice(0, this.#window.indexOf(produced)).some(({ base }) => base === undefined)
    process.engine.defaultTenant.append(log.log, builder.build(), (outcome) => {
      if (!this.node.isAlive(process)) return
      this.#end(produced, outcome)
      this.#check(log, produced, outcome)
    })
  }

  #end(produced: Produced, outcome: AppendOutcome): void {
    produced.asked = undefined
    for (const record of produced.records) {
      record.open--
      if (outcome.kind === 'unknown') record.doubtful = true
    }
  }

  #check(log: LogChecker, produced: Produced, outcome: AppendOutcome): void {
    const { records, isAhead } = produced
    if (outcome.kind === 'rejected' && (outcome.reason === 'producer-epoch' || (outcome.reason === 'sequence' && !isAhead)))
      log.fail('sequences', `${records[0]} follows what was acknowledged, and is rejected for its ${outcome.reason}`)
    if (outcome.kind !== 'appended') return
    produced.base = outcome.basePosition
    for (const [at, record] of records.entries()) log.acknowledge(record, outcome.basePosition + at)
    const bases = this.#window.flatMap(({ base }) => base ?? [])
    if (bases.some((base, at) => base < (bases[at - 1] ?? 0))) log.fail('order', `${records[0]} is not between its neighbours: ${bases}`)
  }
}
