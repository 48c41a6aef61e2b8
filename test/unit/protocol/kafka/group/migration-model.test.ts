// SPDX-License-Identifier: Apache-2.0
// Seeded runs of a group whose members change protocol, with crashes, lost responses and coordinator failovers.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { depth } from '../../../../depth.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { ClassicConsumer, type ModelConsumer, ModelCoordinator, NewConsumer, SESSION_MS } from './migration-model.ts'

const SEEDS = Number(process.env['MODEL_SEEDS'] ?? depth(3, 15))
const TOPICS = ['a', 'b', 'c']
const CONSUMERS_MAX = 6

class Run {
  /** The number of times that the group changed its type while it had members. */
  migrations = 0
  readonly #random: SimRandom
  readonly #isCooperative: boolean
  readonly #coordinator = new ModelCoordinator()
  readonly #consumers = new Set<ModelConsumer>()
  #started = 0
  #type = 'classic'

  constructor(seed: number, isCooperative: boolean) {
    this.#random = new SimRandom(seed)
    this.#isCooperative = isCooperative
    for (const name of TOPICS) this.#coordinator.grow(name, this.#random.range(1, 5))
  }

  async play(): Promise<void> {
    // The share of new processes that speak the consumer protocol: a migration, a standstill, and a rollback.
    for (const share of [0, 0.9, 0.3, 0]) {
      for (let round = 0; round < 80; round++) {
        this.#disturb(share)
        await this.#coordinator.group.saved()
        await this.#round(0.1, this.#random.range(0, 1000))
      }
      for (let round = 0; round < 50; round++) await this.#round(0, SESSION_MS / 20)
      this.#checkConverged()
    }
  }

  #disturb(share: number): void {
    const draw = this.#random.range(0, 39)
    const consumer = [...this.#consumers][this.#random.range(0, CONSUMERS_MAX - 1)]
    if (draw < 3 && this.#consumers.size < CONSUMERS_MAX) this.#start(share, this.#random.chance(0.4) ? `i${this.#started}` : null)
    else if (draw === 3) this.#coordinator.grow(must(TOPICS[this.#random.range(0, 2)], 'a topic'), 1)
    else if (draw < 6 && draw > 3) this.#coordinator.failOver()
    else if (consumer === undefined || draw < 6) return
    else if (draw === 6) consumer.subscribe(this.#topics())
    else if (draw < 16) {
      this.#consumers.delete(consumer)
      consumer.stop(this.#random.chance(0.2))
      if (draw > 9) this.#start(share, consumer.identity.instanceId, consumer.identity.topics)
    }
  }

  #topics(): readonly string[] {
    return TOPICS.filter(() => this.#random.chance(0.8))
  }

  #start(share: number, instanceId: string | null, topics = this.#topics()): void {
    const identity = { name: `p${this.#started++}`, instanceId, topics }
    const coordinator = this.#coordinator
    this.#consumers.add(
      this.#random.chance(share) ? new NewConsumer(coordinator, identity) : new ClassicConsumer(coordinator, identity, this.#isCooperative),
    )
  }

  async #round(lossRate: number, ms: number): Promise<void> {
    for (const consumer of this.#consumers) {
      if (lossRate > 0 && this.#random.chance(0.3)) continue
      consumer.step(this.#random.chance(lossRate))
      this.#checkSafe()
    }
    this.#coordinator.clock.pass(ms)
    await this.#coordinator.group.saved()
  }

  #checkSafe(): void {
    const { members } = this.#coordinator.group
    const consumed = [...this.#consumers].flatMap(({ owned }) => [...owned])
    assert.equal(new Set(consumed).size, consumed.length, 'no partition is consumed twice')
    for (const { sender, owned } of this.#consumers) {
      const error = sender === undefined ? KAFKA_ERROR.none : members.checkCommit(sender, this.#coordinator.clock.monotonic(), owned)
      assert.equal(error, KAFKA_ERROR.none, 'an owner can commit')
    }
    if (members.type !== this.#type && members.size > 1) this.migrations++
    this.#type = members.type
  }

  #checkConverged(): void {
    const consumers = [...this.#consumers]
    const { members } = this.#coordinator.group
    const wanted = ({ identity }: ModelConsumer): readonly string[] => this.#coordinator.partitionsOf(identity.topics)
    assert.deepEqual([members.state, members.size], [consumers.length === 0 ? 'Empty' : 'Stable', consumers.length])
    if (consumers.length > 0) assert.equal(members.type, consumers.some((one) => one instanceof NewConsumer) ? 'consumer' : 'classic')
    assert.deepEqual(new Set(consumers.flatMap(({ owned }) => [...owned])), new Set(consumers.flatMap(wanted)))
    for (const consumer of consumers) assert.ok([...consumer.owned].every((key) => wanted(consumer).includes(key)))
  }
}

describe('a group with members of both protocols', () => {
  for (const isCooperative of [false, true]) {
    it(`never gives a partition to two members, and leaves none unowned (${isCooperative ? 'cooperative' : 'eager'})`, async () => {
      let migrations = 0
      for (let seed = 1; seed <= SEEDS; seed++) {
        const run = new Run(seed, isCooperative)
        await run.play().catch((cause) => Promise.reject(new Error(`seed ${seed}`, { cause })))
        migrations += run.migrations
      }
      assert.ok(migrations > SEEDS, `only ${migrations} migrations`)
    })
  }
})
