// SPDX-License-Identifier: Apache-2.0
// The clients of a run. Two share groups and a RocketMQ group consume a Kafka topic that gains partitions, and another RocketMQ group
// consumes normal and FIFO messages. Some jobs are poison: a consumer fails whenever it meets one.

import { must } from '#base/assert'
import { ignoreFailure } from '#base/error'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { ALTER_SHARE_GROUP_OFFSETS } from '../../../src/protocol/kafka/share/share-api.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_PARTITIONS, CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { GroupStore } from '../../../src/protocol/rocketmq/group/group-store.ts'
import { Applications } from '../kafka/applications.ts'
import { KafkaClient, onlyPartition, pause } from '../kafka/kafka-client.ts'
import type { AdminClient } from '../operation/admin-client.ts'
import type { OperatedWorkload, RestorePoint, TopicDeletion } from '../operation/operation.ts'
import { LEASE_MS } from './group-configuration.ts'
import { type GroupContext, GroupLedger, type GroupViolation, rewindJobs } from './group-ledger.ts'
import { type JobKind, KAFKA_TOPIC, produceBatch, produceTransaction, ROCKETMQ_TOPIC, sendMessages } from './job-producers.ts'
import { type Consumer, deadLetterReader, pushConsumer, simpleConsumer } from './rocketmq-consumers.ts'
import { ShareConsumer } from './share-consumer.ts'

const GROUP_RESOURCE = 32
const RESTART_MS = 100
const PRODUCE_MS = 700
/** The time for a changed setting to reach every broker. */
const PROPAGATION_MS = 1_000
const CALM_PARTITIONS = 3
const POISON_RATIO = 0.04
/** The first stands for normal messages. */
const MESSAGE_GROUPS = ['', 'a', 'b']

const shareConsumer: Consumer = (context, group, name, isStopped) => new ShareConsumer(context, group, name).run(isStopped)

const only = <Result>(results: readonly Result[]): Result => must(results[0], 'a response has the requested item')

export class GroupWorkload implements OperatedWorkload {
  /** The admin route deletes no message of a partition. */
  readonly topics = [ROCKETMQ_TOPIC]
  readonly #applications: Applications<GroupContext>
  readonly #shareGroups: readonly GroupLedger[]
  readonly #rocketmqGroups: readonly GroupLedger[]
  #admin: KafkaClient
  #partitionCount = 1
  #clients = 0
  #isProducing = true
  #isConsuming = true

  constructor(context: GroupContext) {
    const { attemptsMax } = context.configuration
    this.#applications = new Applications(context)
    this.#admin = new KafkaClient(this.#context, 'admin')
    this.#shareGroups = [
      new GroupLedger(context, { name: 'limited', topic: KAFKA_TOPIC, attemptsMax, limit: 'discards' }),
      new GroupLedger(context, { name: 'unlimited', topic: KAFKA_TOPIC, attemptsMax: 1000, limit: 'unreachable' }),
    ]
    this.#rocketmqGroups = [
      new GroupLedger(context, { name: 'partitions', topic: KAFKA_TOPIC, attemptsMax, limit: 'dead letters' }),
      new GroupLedger(context, { name: 'fifo', topic: ROCKETMQ_TOPIC, attemptsMax, limit: 'dead letters' }),
    ]
  }

  get #context(): GroupContext {
    return this.#applications.context
  }

  /** The first job that any group has yet to settle. */
  get outstanding(): GroupViolation | undefined {
    for (const { outstanding } of [...this.#shareGroups, ...this.#rocketmqGroups]) if (outstanding !== undefined) return outstanding
    return undefined
  }

  /** The share groups keep the default of `share.auto.offset.reset`, and get offsets in the first partition only. */
  async prepare(operator: AdminClient | undefined): Promise<void> {
    await this.#admin.call({
      api: CREATE_TOPICS,
      version: 5,
      to: 'any',
      body: { topics: [{ name: KAFKA_TOPIC, partitionCount: 1 }] },
      result: ({ topics }) => only(topics),
      handles: [KAFKA_ERROR.topicAlreadyExists],
    })
    for (const { options } of this.#shareGroups) {
      const { name: groupId, attemptsMax } = options
      await this.#configure(groupId, { 'share.delivery.count.limit': attemptsMax, 'share.record.lock.duration.ms': LEASE_MS })
      await this.#admin.call({
        api: ALTER_SHARE_GROUP_OFFSETS,
        version: 0,
        to: { groupId },
        body: { groupId, topics: [{ name: KAFKA_TOPIC, partitions: [{ index: 0, offset: 0 }] }] },
        result: (response) => (response.error === KAFKA_ERROR.none ? onlyPartition(response) : response),
      })
    }
    for (const { options } of this.#rocketmqGroups) await this.#configureRocketmq(options.name, options.attemptsMax, operator)
    await this.#switchIsolation()
  }

  /** Resolves after `stopConsumers`. */
  consume(): Promise<void> {
    return this.#applications.run(() => this.#runConsumers())
  }

  onDeletion(deletion: Readonly<TopicDeletion>): void {
    for (const group of this.#rocketmqGroups) group.onDeletion(deletion)
  }

  onRestore(point: RestorePoint): void {
    rewindJobs(this.#context, point)
    for (const group of [...this.#shareGroups, ...this.#rocketmqGroups]) group.onRestore(point)
    this.#partitionCount = CALM_PARTITIONS
    this.#applications.restart(point)
    this.#admin = new KafkaClient(this.#context, 'admin')
  }

  async #runConsumers(): Promise<void> {
    const { random } = this.#context
    await Promise.all([
      ...this.#shareGroups.flatMap((group) => [this.#supervise(group, shareConsumer), this.#supervise(group, shareConsumer)]),
      ...this.#rocketmqGroups.flatMap((group) => [
        this.#supervise(group, random.pick([simpleConsumer, pushConsumer])),
        this.#supervise(group, random.pick([simpleConsumer, pushConsumer])),
        this.#supervise(group, deadLetterReader),
      ]),
    ])
  }

  stopConsumers(): void {
    this.#isConsuming = false
  }

  /** Adds the missing partitions, and sends a batch to each partition and message group. Each topic gets one poison job. */
  async calmRound(): Promise<void> {
    const { random } = this.#context
    const batchOf = (hasPoison: boolean): readonly JobKind[] => {
      const length = random.range(2, 6)
      const poisonAt = random.pick([0, random.range(0, length - 1)])
      return Array.from({ length }, (_, at) => ({ isCalm: true, isPoison: hasPoison && at === poisonAt }))
    }
    if (this.#partitionCount < CALM_PARTITIONS) await this.#addPartitions(CALM_PARTITIONS - this.#partitionCount)
    const [partition, messageGroup] = [random.range(0, this.#partitionCount - 1), random.pick(MESSAGE_GROUPS)]
    await Promise.all([
      ...Array.from({ length: this.#partitionCount }, (_, index) =>
        produceBatch(this.#context, this.#nameOf('producer'), index, batchOf(index === partition)),
      ),
      ...MESSAGE_GROUPS.map((one) => sendMessages(this.#context, this.#nameOf('sender'), one, batchOf(one === messageGroup))),
    ])
  }

  /** Produces until `stop`. */
  run(): Promise<void> {
    return this.#applications.run(() => this.#runProducers())
  }

  async #runProducers(): Promise<void> {
    const context = this.#context
    const { random, configuration } = context
    const anyPartition = (): number => random.pick([this.#partitionCount - 1, random.range(0, this.#partitionCount - 1)])
    const batch = (): readonly JobKind[] =>
      Array.from({ length: random.range(1, 5) }, () => ({ isCalm: false, isPoison: random.chance(POISON_RATIO) }))
    const decide = (): Promise<boolean> => pause(context, PRODUCE_MS / 2).then(() => random.chance(0.5))
    const repeat = async (produce: () => Promise<void>): Promise<void> => {
      for (; this.#isProducing; await pause(context, PRODUCE_MS)) await produce()
    }
    await Promise.all([
      configuration.burst > 0 && this.sendBurst(),
      pause(context, configuration.durationMs / 3).then(() => this.#addPartitions(1)),
      repeat(() => produceBatch(context, this.#nameOf('producer'), anyPartition(), batch())),
      repeat(() => produceTransaction(context, this.#nameOf('transactor'), anyPartition(), batch(), decide)),
      repeat(() => sendMessages(context, this.#nameOf('sender'), random.pick(MESSAGE_GROUPS), batch())),
    ])
  }

  async sendBurst(): Promise<void> {
    const burst = Array.from({ length: this.#context.configuration.burst }, () => ({ isCalm: false, isPoison: false }))
    await sendMessages(this.#context, this.#nameOf('sender'), 'a', burst)
  }

  stop(): void {
    this.#isProducing = false
  }

  /** Leaves each share group with released records of a transaction that is aborted only after the switch to read_committed. */
  async #switchIsolation(): Promise<void> {
    const job = { isCalm: true, isPoison: false }
    await produceTransaction(this.#context, this.#nameOf('transactor'), 0, [job, job], async () => {
      for (const group of this.#shareGroups) {
        const consumer = new ShareConsumer(this.#context, group, this.#nameOf('uncommitted'))
        for (let isEmpty = true; isEmpty; ) isEmpty = (await consumer.poll()).every(({ records }) => records.length === 0)
        consumer.close()
        await this.#configure(group.options.name, { 'share.isolation.level': 'read_committed' })
      }
      return false
    })
    await new Promise<void>((resolve) => this.#context.world.schedule('client', undefined, PROPAGATION_MS, resolve))
  }

  async #addPartitions(count: number): Promise<void> {
    await this.#admin.call({
      api: CREATE_PARTITIONS,
      version: 3,
      to: 'any',
      body: { topics: [{ name: KAFKA_TOPIC, partitionCount: this.#partitionCount + count }] },
      result: ({ topics }) => only(topics),
      // The answer to a retry.
      handles: [KAFKA_ERROR.invalidPartitions],
    })
    this.#partitionCount += count
  }

  async #configure(name: string, values: Readonly<Record<string, string | number>>): Promise<void> {
    const settings = Object.entries(values).map(([key, value]) => ({ name: key, operation: 0, value: String(value) }))
    const body = { resources: [{ type: GROUP_RESOURCE, name, settings }] }
    await this.#admin.call({ api: INCREMENTAL_ALTER_CONFIGS, version: 1, to: 'any', body, result: ({ resources }) => only(resources) })
  }

  /** Without an operator, calls the store behind the admin API. */
  async #configureRocketmq(name: string, attemptsMax: number, operator: AdminClient | undefined): Promise<void> {
    const settings = { attemptsMax, retryDelayMs: 100, retryDelayMsMax: 500, consumeTimeoutMs: LEASE_MS }
    const body = {
      attemptsMax,
      retryDelay: `${settings.retryDelayMs}ms`,
      retryDelayMax: `${settings.retryDelayMsMax}ms`,
      consumeTimeout: `${LEASE_MS}ms`,
    }
    if (operator !== undefined) return await operator.request('PATCH /rocketmq/groups/{name}', { params: { name }, body, role: 'broker' })
    for (; ; await pause(this.#context, RESTART_MS)) {
      const components = this.#context.cluster.servers().flatMap(({ program }) => program?.components ?? [])
      const store = only(components.filter((component) => component instanceof GroupStore))
      if (await store.configure(name, settings).then(() => true, ignoreFailure)) return
    }
  }

  /** Runs a consumer and its successors. */
  async #supervise(group: GroupLedger, consumer: Consumer): Promise<void> {
    const context = this.#context
    for (; this.#isConsuming; await pause(context, RESTART_MS))
      await consumer(context, group, this.#nameOf(group.options.name), () => !this.#isConsuming)
  }

  #nameOf(role: string): string {
    return `${role}#${++this.#clients}`
  }
}
