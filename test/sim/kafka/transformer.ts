// SPDX-License-Identifier: Apache-2.0
// One instance of a consume-transform-produce application. Between the steps of a transaction it may crash, or pause and continue as a
// zombie alongside its successor.
import { groupBy } from '#base/collection/group-by'
import { committedOffset, fetchCommitted, heartbeat, joinGroup, type Membership, SESSION_TIMEOUT_MS } from './consumer.ts'
import { type KafkaClient, pause } from './kafka-client.ts'
import { PARTITIONS } from './kafka-configuration.ts'
import type { Page, Partition, Transaction } from './kafka-ledger.ts'
import { InstanceEnded, TransactionalProducer } from './producer.ts'

export const TRANSFORMER_GROUP = 'transformers'
const ABORT_RATIO = 0.2
/** Lets a late batch arrive between two transactions. */
const ABORT_BACKOFF_MS = 200
const PAUSES_MS = [200, 2 * SESSION_TIMEOUT_MS]

interface Supervisor {
  /** Starts the successor, unless it has been started. */
  replace(): void
  isReplaced(): boolean
  /** Whether all input has been processed. */
  isDone(): boolean
  /** The instance has learned that the group has committed this offset. */
  onCommitted(partition: Partition, offset: number): void
}

export class Transformer {
  readonly #client: KafkaClient
  readonly #supervisor: Supervisor
  readonly #producer: TransactionalProducer
  readonly #joinsGroup: boolean
  /** The next offset to read, by input partition. */
  readonly #positions = new Map<number, number>()
  #member: Membership

  /** An instance that joins no group reads the partition `slot`. */
  constructor(client: KafkaClient, slot: number, supervisor: Supervisor) {
    const { configuration, random } = client.context
    this.#client = client
    this.#supervisor = supervisor
    this.#joinsGroup = configuration.fencing === 'generation'
    const transactionalId = this.#joinsGroup ? client.name : `transformer-${slot}`
    this.#producer = new TransactionalProducer(client, transactionalId, random.chance(configuration.kip890Ratio))
    this.#member = { groupId: TRANSFORMER_GROUP, memberId: '', generation: -1, partitions: [slot] }
  }

  async run(): Promise<void> {
    try {
      await this.#producer.initialize()
      while (!this.#supervisor.isDone()) {
        if (this.#joinsGroup) await this.#stayInGroup()
        for (const index of this.#member.partitions) await this.#poll({ topic: 'input', index })
        if (this.#member.partitions.length === 0) await pause(this.#client.context, 300)
      }
    } catch (error) {
      if (!(error instanceof InstanceEnded)) throw error
      this.#supervisor.replace()
    }
    this.#client.close()
  }

  async #stayInGroup(): Promise<void> {
    if (this.#member.generation >= 0 && (await heartbeat(this.#client, this.#member))) return
    if (this.#supervisor.isReplaced()) throw new InstanceEnded()
    this.#member = await joinGroup(this.#client, TRANSFORMER_GROUP, this.#member.memberId)
    this.#positions.clear()
  }

  async #poll(partition: Partition): Promise<void> {
    const from = this.#positions.get(partition.index) ?? (await committedOffset(this.#client, TRANSFORMER_GROUP, partition))
    this.#supervisor.onCommitted(partition, from)
    const page = await fetchCommitted(this.#client, partition, from)
    if (page.records.length === 0 || (await this.#transform(page))) this.#positions.set(partition.index, page.to)
    else this.#positions.delete(partition.index)
  }

  /** Resolves with whether the transaction was committed. */
  async #transform({ partition, to, records }: Page): Promise<boolean> {
    const { world, random, ledger, cluster } = this.#client.context
    const producer = this.#producer
    const isCommit = !(cluster.isInFaultPhase && random.chance(ABORT_RATIO))
    const transaction: Transaction = { status: 'uncommitted' }
    await producer.begin()
    for (const [index, inputs] of groupBy(records, () => random.pick(PARTITIONS))) {
      const target = { topic: 'output', index } as const
      const outputs = inputs.map((input) => ledger.create(this.#client.name, target, input.value.toUpperCase(), { input, transaction }))
      await this.#injectFault()
      await producer.send(target, outputs, !isCommit && random.chance(0.3))
    }
    await this.#injectFault()
    if (isCommit || random.chance(0.7)) await producer.sendOffset(this.#member, partition, to)
    await this.#injectFault()
    // The group reassigns the partition while its offset is staged, and the evicted member then commits.
    if (this.#joinsGroup && this.#isFaultDue()) await pause(this.#client.context, 2 * SESSION_TIMEOUT_MS)
    if (isCommit) Object.assign(transaction, { status: 'in doubt', requestedMs: world.nowMs })
    // The successor starts while the request is in flight.
    if (this.#isFaultDue()) this.#supervisor.replace()
    await producer.end(isCommit)
    if (isCommit) Object.assign(transaction, { status: 'committed', committedMs: world.nowMs })
    else await pause(this.#client.context, ABORT_BACKOFF_MS)
    return isCommit
  }

  #isFaultDue(): boolean {
    const { random, cluster, configuration } = this.#client.context
    return cluster.isInFaultPhase && random.chance(configuration.applicationFaultRatio)
  }

  async #injectFault(): Promise<void> {
    if (!this.#isFaultDue()) return
    const { context } = this.#client
    const fault = context.random.pick(['crash', 'pause', 'zombie'] as const)
    context.probe.reached(`kafka.application.${fault}`)
    if (fault === 'crash') throw new InstanceEnded()
    if (fault === 'zombie') this.#supervisor.replace()
    await pause(context, context.random.pick(PAUSES_MS))
  }
}
