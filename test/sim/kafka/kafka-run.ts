// SPDX-License-Identifier: Apache-2.0
// Kafka clients on whole nodes under faults. Afterwards every input must be in the output exactly once, every reader must have seen
// only committed records, and no transaction may stay open.

import assert from 'node:assert/strict'
import type { OpenTransaction } from '#contract/client/partition-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { MessagingEngine } from '#engine'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { FilterSet } from '../../../src/engine/log/read/filter-set.ts'
import { machinesOf } from '../archive/archive-cluster.ts'
import { within } from '../checker/subscription-model.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import { type ExtraFaults, WorkloadRun } from '../cluster/broker/workload-run.ts'
import type { OperatedWorkload } from '../operation/operation.ts'
import type { Operator } from '../operation/operator.ts'
import type { SimRandom } from '../world/random.ts'
import type { ClientContext } from './kafka-client.ts'
import { KafkaViolation } from './kafka-ledger.ts'
import { KafkaWorkload } from './kafka-workload.ts'
import { MqttSubscriber } from './mqtt-subscriber.ts'
import type { SharedChurn } from './shared-churn.ts'

interface KafkaRunOptions {
  readonly extraFaults?: ExtraFaults | undefined
  readonly createOperator?: ((workload: OperatedWorkload) => Operator) | undefined
}

export class KafkaRun {
  readonly #random: SimRandom
  readonly #context: ClientContext
  readonly #subscriber: MqttSubscriber
  readonly #run: WorkloadRun
  readonly #workload: KafkaWorkload
  readonly #operator: Operator | undefined

  constructor(context: ClientContext, { extraFaults, createOperator }: KafkaRunOptions) {
    const { world, cluster } = context
    const describe = (): string => `open: ${JSON.stringify(this.#openTransactions())}\n  ${cluster.describe()}`
    this.#random = world.random.stream('kafka faults')
    this.#context = context
    this.#subscriber = new MqttSubscriber(context)
    this.#run = new WorkloadRun(cluster, this.#random, describe, extraFaults)
    this.#workload = new KafkaWorkload(context)
    this.#operator = createOperator?.({
      topics: ['input', 'output'],
      // The admin route deletes no message of a partition.
      onDeletion: () => {},
      onRestore: (point) => {
        context.ledger.onRestore(point)
        this.#subscriber.onRestore()
        this.#workload.onRestore(point)
      },
    })
  }

  get cluster(): BrokerCluster {
    return this.#context.cluster
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const { cluster, ledger, probe } = this.#context
    const run = this.#run
    const subscriber = this.#subscriber
    const workload = this.#workload
    await run.start()
    if (this.#operator !== undefined) await this.#operator.prepare()
    await run.finish('the topics are created', workload.createTopics())
    if (cluster.configuration.age !== undefined) {
      await cluster.age()
      await run.finish('the first offsets are known', workload.findStarts())
    }
    subscriber.connect()
    await run.until('the MQTT client is subscribed', () => subscriber.isSubscribed)
    await run.underFaults(workload, this.#context.configuration.durationMs, () => this.#disturb(), this.#operator)
    // Afterwards nothing comes from memory.
    if (this.#random.chance(0.3)) {
      for (const node of new Set([...cluster.running(), ...cluster.servers()])) node.crash()
      subscriber.connect()
    }
    const stored = await run.finish('the partitions are read to their ends', workload.readAll())
    ledger.verify(stored)
    await run.finish('the committed offsets are stable', workload.verifyOffsets())
    await run.until('no transaction is open', () => this.#openTransactions().length === 0)
    const outputs = stored.filter(({ origin }) => origin !== undefined)
    const { churn } = workload
    const subscribed = churn === undefined ? outputs : stored
    await run.until('the MQTT client has all records', () => subscribed.every((record) => subscriber.received.has(record)))
    if (churn !== undefined) {
      await run.finish('the shared partitions are read', churn.verifyAll())
      await this.#untilCleaned(churn)
    }
    // Covers what the MQTT client has received meanwhile.
    ledger.verify(stored)
    return new Map([...probe.counts(), ['kafka.transformed', outputs.length]])
  }

  /** Runs `script` without faults. It resolves with the values that a read_committed consumer must then find. */
  async runScript(script: (context: ClientContext) => Promise<readonly string[]>): Promise<ReadonlyMap<string, number>> {
    const run = this.#run
    const workload = this.#workload
    await run.start()
    await run.finish('the topics are created', workload.createTopics())
    const expected = await run.finish('the script ends', script(this.#context))
    await run.until('no transaction is open', () => this.#openTransactions().length === 0)
    const stored = await run.finish('the partitions are read to their ends', workload.readAll())
    assert.deepEqual(
      stored.map(({ value }) => value),
      expected,
    )
    return this.#context.probe.counts()
  }

  /** Every replica must come to store exactly the messages that are not deleted. */
  async #untilCleaned(churn: SharedChurn): Promise<void> {
    const replicas = () =>
      this.#engines().flatMap((one) =>
        machinesOf(one).filter(({ log, isPartial }) => !isPartial && this.#viewOf(one)?.describe(log)?.holdsPartitions),
      )
    await this.#run.until('deleted records are removed', () =>
      replicas().every(
        ({ tables: { sharedPartitions: table } }) =>
          table.trimmed.size === 0 && [...table.topics.values()].every(({ name }) => name === churn.name || name === 'input'),
      ),
    )
    const counts = new Map<number, number>()
    const machines = replicas()
    for (const machine of machines) {
      const reading = machine.stored?.writer.flush().then(() => machine.catchUp.readMatching(new FilterSet('all'), 0, 2 ** 30))
      const { batches = [], atEnd } = (await this.#run.finish('a replica is read', Promise.resolve(reading))) ?? {}
      const cursor = new RecordCursor()
      let messages = 0
      for (const batch of batches)
        for (cursor.reset(batch); cursor.next(); ) if (batch.topics[cursor.topic] !== 'input') messages += cursor.count
      if (atEnd !== true || machine.isAbandoned) continue
      if (within(counts, machine.log, () => messages) !== messages)
        throw new KafkaViolation('content', `replicas of log ${machine.log} store ${messages} and ${counts.get(machine.log)} messages`)
    }
    // A split spreads later topics over several logs.
    const total = [...counts.values()].reduce((sum, count) => sum + count, 0)
    if (machines.every(({ log }) => counts.has(log)) && machines.length > 0 && total !== churn.messages)
      throw new KafkaViolation(
        'content',
        `the replicas store ${total} messages of trimmed and deleted topics, of which ${churn.messages} are left`,
      )
  }

  /** Crashes a broker, and with it some coordinators, or disturbs a partition. */
  #disturb(): void {
    if (this.#context.configuration.sparesNodes === true) return
    const random = this.#random
    const brokers = this.#context.cluster.servers()
    const partitions = this.#engines().flatMap((one) =>
      machinesOf(one).filter(({ log }) => this.#viewOf(one)?.describe(log)?.partition ?? this.#viewOf(one)?.describe(log)?.holdsPartitions),
    )
    if (random.chance(0.3)) this.#subscriber.connect()
    if (brokers.length > 0 && random.chance(0.2)) random.pick(brokers).crash()
    else if (partitions.length > 0) this.#run.disturbGroup(GROUP.log + random.pick(partitions).log)
  }

  #openTransactions(): readonly OpenTransaction[] {
    return this.#engines().flatMap((one) => [...(this.#viewOf(one)?.partitions.openTransactions() ?? [])])
  }

  #viewOf(program: BrokerProgram): MessagingEngine | undefined {
    return this.#context.cluster.viewOf(program)
  }

  #engines(): readonly BrokerProgram[] {
    return this.#context.cluster.withRole('engine').flatMap(({ program }) => program ?? [])
  }
}
