// SPDX-License-Identifier: Apache-2.0
// Random changes of the settings over stored messages of every storage type. No message may go before its guaranteed age
// (`message-model`), and in the end no expired message may be readable, or have its payload in an archive.
import type { Explanation } from '#contract/topic/explanation'
import { ArchiveViolation } from '../archive/violation.ts'
import type { LogCollector } from '../port/logger.ts'
import { scenarioIn } from '../scenario.ts'
import type { SeedOptions } from '../seed-runner.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { Installation, type Layout } from './installation.ts'
import { MessageModel, type Step } from './message-model.ts'
import { AGE_MS_MAX, drawFile, KAFKA_TOPICS, MQTT_TOPICS, type Operation, Operator } from './operator.ts'
import { RETENTION_SCENARIOS, type RetentionScenario } from './retention-scenarios.ts'

const TOPICS = [...MQTT_TOPICS, ...KAFKA_TOPICS]
const OPERATIONS = 24
const PAUSES_MS = [0, 1_500, 1_500, 3_000, 8_000]
const SCENARIO_PAUSE_MS = 12_000
const POLL_MS = 5_000
/** The time for expired payloads to leave the archives. */
const ERASURE_MS = 120_000

const layoutOf = (seed: number): Layout => ({
  voters: seed % 8 === 0 ? 3 : 1,
  brokers: seed % 16 === 8 ? 1 : 0,
  ...(seed % 5 === 0 && { tenant: 'acme' }),
})

export class RetentionSimulation {
  static readonly scenarios = Object.keys(RETENTION_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  /** The layout, the first file and every operation. */
  readonly configuration: string[]
  readonly #scenario: RetentionScenario | undefined
  readonly #random: SimRandom
  readonly #installation: Installation
  readonly #operator: Operator
  readonly #messages: MessageModel[] = []
  #heldIds: readonly string[] = []

  constructor({ seed, scenario, recording = false }: SeedOptions) {
    this.world = new World({ seed, recording })
    this.#random = this.world.random.stream('retention')
    this.#scenario = scenarioIn<RetentionScenario>(RETENTION_SCENARIOS, scenario)
    const layout = this.#scenario === undefined ? layoutOf(seed) : { voters: 1, brokers: 0 }
    this.#installation = new Installation(this.world, layout, this.#scenario?.file ?? drawFile(this.#random))
    this.#operator = new Operator(this.#random, this.#installation)
    this.log = this.#installation.cluster.log
    this.configuration = [JSON.stringify([this.#installation.layout, this.#installation.file])]
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    await this.#installation.start()
    for (const name of KAFKA_TOPICS) await this.#installation.request('POST /kafka/topics', { body: { name, partitions: 1 } })
    await (this.#scenario === undefined ? this.#changeAtRandom() : this.#play(this.#scenario))
    for (let waitedMs = 0; waitedMs <= AGE_MS_MAX; waitedMs += POLL_MS) await this.#checkAfter(POLL_MS)
    for (let [change] = await this.#operator.heldChanges(); change !== undefined; [change] = await this.#operator.heldChanges())
      await this.#operate(this.#operator.confirm.bind(this.#operator, change))
    await this.#checkExpiry()
    return this.#installation.cluster.probe.counts()
  }

  async #changeAtRandom(): Promise<void> {
    for (let count = 0; count < OPERATIONS; count++) {
      for (const topic of TOPICS) if (this.#random.chance(0.6)) await this.#publish(topic)
      await this.#checkAfter(this.#random.pick(PAUSES_MS))
      await this.#operate(() => this.#operator.act())
    }
  }

  async #play({ changes }: RetentionScenario): Promise<void> {
    for (const change of changes) {
      for (const topic of TOPICS) await this.#publish(topic)
      await this.#checkAfter(SCENARIO_PAUSE_MS)
      await this.#operate(() => change(this.#installation))
    }
  }

  #reached(name: string): void {
    this.#installation.cluster.probe.reached(`retention.${name}`)
  }

  #explain(topic: string): Promise<Explanation> {
    return this.#installation.request('GET /topics/{topic}/explain', { params: { topic } })
  }

  async #publish(topic: string): Promise<void> {
    const payload = `<message ${this.#messages.length}>`
    const message = new MessageModel(topic, payload, this.world.nowMs, await this.#explain(topic))
    await this.#installation[MQTT_TOPICS.includes(topic) ? 'publish' : 'produce'](topic, payload)
    this.#messages.push(message)
    this.#reached(`${message.storage}.${message.model}`)
  }

  async #operate(act: () => Promise<Operation>): Promise<void> {
    const startedMs = this.world.nowMs
    const operation = await act()
    const heldIds = await this.#operator.heldIds()
    const newId = heldIds.find((id) => !this.#heldIds.includes(id))
    this.#heldIds = heldIds
    this.configuration.push(`${Math.round(startedMs)} ms: ${operation.kind} ${JSON.stringify(operation.detail)}, held: ${heldIds}`)
    this.#reached(operation.kind)
    if (operation.kind === 'unrelated update' && newId !== undefined) throw new ArchiveViolation('lost', 'an update has dropped other keys')
    // The old limits applied until some time during the operation.
    for (const message of this.#messages) message.passTime(this.world.nowMs)
    await this.#observe({ operation, heldIds, newId })
  }

  async #observe(step: Step): Promise<ReadonlyMap<string, Explanation>> {
    const explanations = new Map<string, Explanation>()
    for (const topic of TOPICS) {
      const explanation = await this.#explain(topic)
      explanations.set(topic, explanation)
      for (const message of this.#messages.filter((one) => one.topic === topic)) {
        for (const archive of this.#installation.archivesWith(message.payload, this.#installation.isCommitted))
          message.archives.add(archive)
        message.observe(explanation, step, this.world.nowMs)
      }
    }
    return explanations
  }

  /** Resolves with the payloads that can be read. */
  async #checkAfter(pauseMs: number): Promise<ReadonlySet<string>> {
    await this.world.runFor(pauseMs)
    const readable = await this.#installation.readAll()
    this.#heldIds = await this.#operator.heldIds()
    const explanations = await this.#observe({ heldIds: this.#heldIds })
    const lost = this.#messages.find(({ payload, mayBeGone }) => !mayBeGone && !readable.has(payload))
    if (lost === undefined) return readable
    const ages = explanations.get(lost.topic)?.limits.filter(({ name }) => name.startsWith('age'))
    throw new ArchiveViolation('lost', `${lost} is gone at ${Math.round(this.world.nowMs)} ms: ${JSON.stringify(ages)}`)
  }

  async #checkExpiry(): Promise<void> {
    const installation = this.#installation
    const isSuspended = (topic: string): boolean => installation.warnings().some((warning) => warning.includes(`'${topic}' is suspended`))
    const expired = this.#messages.filter(({ longestMs }) => longestMs <= AGE_MS_MAX)
    for (const { archives } of expired) this.#reached(archives.size > 0 ? 'expired in an archive' : 'expired')
    for (const untilMs = this.world.nowMs + ERASURE_MS; ; ) {
      const readable = await this.#checkAfter(POLL_MS)
      const left = expired.find(
        ({ topic, payload }) => (readable.has(payload) || installation.archivesWith(payload).length > 0) && !isSuspended(topic),
      )
      if (left === undefined) return
      if (this.world.nowMs > untilMs)
        throw new ArchiveViolation('removal', `${left} is still ${readable.has(left.payload) ? 'readable' : 'in an archive'}`)
    }
  }
}
