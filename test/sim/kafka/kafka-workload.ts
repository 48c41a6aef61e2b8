// SPDX-License-Identifier: Apache-2.0
// The Kafka clients of a run. Idempotent producers fill the input topic, transformers copy it to the output topic in transactions, and
// consumers follow the output and commit their offsets.

import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { LIST_OFFSETS } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { within } from '../checker/subscription-model.ts'
import type { RestorePoint } from '../operation/operation.ts'
import { Applications } from './applications.ts'
import { committedOffset, fetchCommitted, MEMBERSHIP_ERRORS } from './consumer.ts'
import { type ClientContext, KafkaClient, type Outcome, onlyPartition, pause } from './kafka-client.ts'
import { PARTITIONS } from './kafka-configuration.ts'
import { KafkaViolation, nameOf, type Partition, type SentRecord } from './kafka-ledger.ts'
import { produceIdempotently } from './producer.ts'
import { SHARED_SETTINGS, SharedChurn } from './shared-churn.ts'
import { TRANSFORMER_GROUP, Transformer } from './transformer.ts'

const INPUTS = PARTITIONS.map((index): Partition => ({ topic: 'input', index }))
const OUTPUTS = PARTITIONS.map((index): Partition => ({ topic: 'output', index }))
const RESTART_MS = 50
const POLL_MS = 200
const EARLIEST = -2

interface ConsumerGroup {
  readonly groupId: string
  readonly commits: { readonly offset: number; readonly sentMs: number; acknowledgedMs: number }[]
  /** The offsets whose commit may arrive late. */
  readonly strays: Set<number>
}

export class KafkaWorkload {
  readonly churn: SharedChurn | undefined
  readonly #applications: Applications<ClientContext>
  /** Each consumer's group, and the offsets that it has committed, by output partition. */
  readonly #groups = new Map<number, ConsumerGroup>()
  /** The highest offset that the transformers are known to have committed, by input partition. */
  readonly #processed = new Map<number, number>()
  #clients = 0
  #isStopped = false
  #isInputComplete = false

  constructor(context: ClientContext) {
    this.#applications = new Applications(context)
    this.churn = context.configuration.hasSharedPartitions === true ? new SharedChurn(new KafkaClient(context, 'churn')) : undefined
  }

  get #context(): ClientContext {
    return this.#applications.context
  }

  async createTopics(): Promise<void> {
    const client = this.#client('admin')
    for (const name of ['input', 'output'])
      await client.call({
        api: CREATE_TOPICS,
        version: 5,
        to: 'any',
        body: {
          topics: [
            { name, partitionCount: PARTITIONS.length, settings: name === 'input' && this.churn !== undefined ? SHARED_SETTINGS : [] },
          ],
        },
        result: ({ topics }) => must(topics[0], 'a response has the requested topic'),
        handles: [KAFKA_ERROR.topicAlreadyExists],
      })
    client.close()
  }

  async findStarts(): Promise<void> {
    const client = this.#client('admin')
    for (const partition of [...INPUTS, ...OUTPUTS]) {
      const body = { topics: [{ name: partition.topic, partitions: [{ index: partition.index, timeMs: EARLIEST }] }] }
      const { offset } = await client.call({ api: LIST_OFFSETS, version: 5, to: partition, body, result: (all) => onlyPartition(all) })
      client.context.ledger.starts.set(nameOf(partition), offset)
    }
    client.close()
  }

  /** Resolves when all input has been processed after `stop`. */
  run(): Promise<void> {
    return this.#applications.run((restored) => this.#runClients(restored))
  }

  onRestore(point: RestorePoint): void {
    this.#processed.clear()
    this.#applications.restart(point)
  }

  async #runClients(restored: RestorePoint | undefined): Promise<void> {
    if (restored?.kind === 'survivor') await this.#resetTransformers()
    await Promise.all([
      this.#produce(),
      ...PARTITIONS.map((slot) => this.#transform(slot)),
      ...OUTPUTS.map((one) => this.#consume(one, restored)),
      this.churn?.run(() => this.#isStopped),
    ])
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Reads every partition up to its high watermark, which a hanging transaction prevents. */
  async readAll(): Promise<readonly SentRecord[]> {
    const client = this.#client('auditor')
    const { ledger } = this.#context
    const records: SentRecord[] = []
    for (const partition of [...INPUTS, ...OUTPUTS]) {
      for (let from = ledger.startOf(partition), end = ledger.endOf(partition); from < end; ) {
        const page = await fetchCommitted(client, partition, from)
        records.push(...page.records)
        from = page.to
        end = Math.max(end, page.end)
      }
    }
    client.close()
    return records
  }

  async verifyOffsets(): Promise<void> {
    const client = this.#client('auditor')
    for (const partition of INPUTS) {
      const offset = await committedOffset(client, TRANSFORMER_GROUP, partition)
      const end = this.#context.ledger.endOf(partition)
      if (offset !== end) throw new KafkaViolation('offsets', `${nameOf(partition)} was processed up to ${end}, but ${offset} is committed`)
    }
    client.close()
  }

  #isDone(): boolean {
    return this.#isInputComplete && INPUTS.every((input) => (this.#processed.get(input.index) ?? 0) >= this.#context.ledger.endOf(input))
  }

  async #produce(): Promise<void> {
    await Promise.all(INPUTS.map((partition) => produceIdempotently(this.#client('producer'), partition, () => this.#isStopped)))
    this.#isInputComplete = true
  }

  /** A survivor's offsets may be newer than its output, so the manual has the group reset. That waits until its members have expired. */
  async #resetTransformers(): Promise<void> {
    const client = this.#client('admin')
    for (const input of INPUTS) {
      await committedOffset(client, TRANSFORMER_GROUP, input)
      const start = client.context.ledger.startOf(input)
      while ((await commit(client, TRANSFORMER_GROUP, input, start, { handles: MEMBERSHIP_ERRORS })).error !== KAFKA_ERROR.none)
        await pause(client.context, POLL_MS)
    }
    client.close()
  }

  /** Runs an instance and its successors. */
  async #transform(slot: number): Promise<void> {
    let successor: Promise<void> | undefined
    await pause(this.#context, RESTART_MS)
    await new Transformer(this.#client('transformer'), slot, {
      replace: () => {
        successor ??= this.#transform(slot)
      },
      isReplaced: () => successor !== undefined,
      isDone: () => this.#isDone(),
      onCommitted: ({ index }, offset) => this.#processed.set(index, Math.max(offset, this.#processed.get(index) ?? 0)),
    }).run()
    await successor
  }

  /** After a restart, the consumer must get its last acknowledged offset, or one whose commit may have arrived late. */
  async #consume(partition: Partition, restored: RestorePoint | undefined): Promise<void> {
    const client = this.#client('consumer')
    const { world, ledger } = client.context
    const group = within(this.#groups, partition.index, () => ({ groupId: client.name, commits: [], strays: new Set<number>() }))
    const { groupId, commits, strays } = group
    let position = restored === undefined ? ledger.startOf(partition) : await restoredPosition(client, group, partition, restored)
    for (; !this.#isDone(); await pause(client.context, POLL_MS)) {
      const { to: offset } = await fetchCommitted(client, partition, position)
      if (offset > position) {
        const sent = { offset, sentMs: world.nowMs, acknowledgedMs: Number.POSITIVE_INFINITY }
        commits.push(sent)
        await commit(client, groupId, partition, offset, { onStray: () => strays.add(offset) })
        sent.acknowledgedMs = world.nowMs
      }
      position = offset
      if (this.#context.random.chance(0.7)) continue
      client.close()
      position = await committedOffset(client, groupId, partition)
      if (position !== offset && !strays.has(position))
        throw new KafkaViolation('offsets', `${groupId} committed ${offset}, and got ${position}`)
    }
  }

  #client(role: string): KafkaClient {
    return new KafkaClient(this.#context, `${role}#${++this.#clients}`)
  }
}

/** Commits as a consumer that is no member of the group. */
function commit(
  client: KafkaClient,
  groupId: string,
  { topic, index }: Partition,
  offset: number,
  options: { readonly handles?: readonly number[]; readonly onStray?: () => void },
): Promise<Outcome> {
  const body = { groupId, generation: -1, memberId: '', topics: [{ name: topic, partitions: [{ index, offset, metadata: '' }] }] }
  return client.call({ api: OFFSET_COMMIT, version: 8, to: { groupId }, body, result: (response) => onlyPartition(response), ...options })
}

/** The group must have the last offset from before the backup, or one of those during it. That of a survivor may be past the end. */
async function restoredPosition(client: KafkaClient, group: ConsumerGroup, partition: Partition, point: RestorePoint): Promise<number> {
  const { groupId, commits, strays } = group
  const position = await committedOffset(client, groupId, partition)
  const start = client.context.ledger.startOf(partition)
  const lowest = commits.findLast(({ acknowledgedMs }) => acknowledgedMs < point.fromMs)?.offset ?? start
  const highest = commits.findLast(({ sentMs }) => sentMs <= point.toMs)?.offset ?? start
  if (position > highest || (position < lowest && !strays.has(position)))
    throw new KafkaViolation('offsets', `${groupId} had committed ${lowest} to ${highest} during the backup, and got ${position}`)
  if (point.kind !== 'survivor') return position
  await commit(client, groupId, partition, start, {})
  return start
}
