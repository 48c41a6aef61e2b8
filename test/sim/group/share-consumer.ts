// SPDX-License-Identifier: Apache-2.0
// A simulated share consumer. Like Kafka's in implicit mode, it merges the responses of its brokers into one poll, which succeeds or
// fails as a whole.
import type { RequestOf } from '../../../src/protocol/kafka/codec/api.ts'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { SHARE_ACKNOWLEDGE, SHARE_FETCH, SHARE_GROUP_HEARTBEAT } from '../../../src/protocol/kafka/share/share-api.ts'
import { ACK } from '../../cluster/kafka/wire-share-consumer.ts'
import { messagesIn } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { KafkaClient, pause } from '../kafka/kafka-client.ts'
import { KAFKA_PORT_OFFSET } from '../kafka/kafka-configuration.ts'
import { KafkaConnection } from '../kafka/kafka-connection.ts'
import { LEASE_MS } from './group-configuration.ts'
import { type Delivery, type GroupContext, type GroupLedger, GroupViolation } from './group-ledger.ts'

const FETCH_WAIT_MS = 500
const RETRY_MS = 100
const HEARTBEAT_MS = 1_000
/** In a group whose limit is unreachable, a poison job is rejected from this attempt on. */
const REJECT_ATTEMPT = 3
const REJOIN_ERRORS = [KAFKA_ERROR.unknownMemberId, KAFKA_ERROR.fencedMemberEpoch]
const PARTITION_ERRORS: readonly number[] = [
  KAFKA_ERROR.none,
  KAFKA_ERROR.notLeaderOrFollower,
  KAFKA_ERROR.unknownTopicId,
  KAFKA_ERROR.unknownTopicOrPartition,
  KAFKA_ERROR.invalidRecordState,
]

interface Session {
  readonly port: number
  readonly connection: KafkaConnection
  epoch: number
}

interface Locked extends Delivery {
  readonly partition: number
}

export interface Fetched {
  readonly session: Session
  readonly requestedAtMs: number
  readonly records: readonly Locked[]
}

export class ShareConsumer {
  readonly #context: GroupContext
  readonly #group: GroupLedger
  readonly #client: KafkaClient
  readonly #ids: { readonly groupId: string; readonly memberId: string }
  readonly #sessions: Session[] = []
  #assignment = { topicId: '', partitions: [] as readonly number[] }
  #epoch = 0
  #heartbeatAtMs = 0

  constructor(context: GroupContext, group: GroupLedger, name: string) {
    this.#context = context
    this.#group = group
    this.#client = new KafkaClient(context, name)
    this.#ids = { groupId: group.options.name, memberId: name }
  }

  /** Resolves when the consumer has crashed or is stopped. */
  async run(isStopped: () => boolean): Promise<void> {
    const { failure } = this.#context.configuration
    const group = this.#group
    const rejectFrom = group.options.limit === 'unreachable' ? REJECT_ATTEMPT : Number.POSITIVE_INFINITY
    while (!isStopped()) {
      const poll = await this.poll()
      for (const { records, requestedAtMs } of poll) group.receive(records, requestedAtMs)
      const records = poll.flatMap((fetched) => fetched.records)
      if (records.length === 0) continue
      await pause(this.#context, 20)
      const hasFailed = records.some(({ job, attempt }) => job.isPoison && attempt < rejectFrom)
      if (!hasFailed) for (const { job } of records) group.process(job)
      if (!hasFailed || failure === 'release') await Promise.all(poll.map((fetched) => this.#acknowledge(fetched, hasFailed)))
      else if (failure === 'crash') break
      else await new Promise<void>((resolve) => this.#context.world.schedule('client', undefined, LEASE_MS, resolve))
    }
    this.close()
  }

  async poll(): Promise<readonly Fetched[]> {
    const { world, configuration, cluster } = this.#context
    if (world.nowMs >= this.#heartbeatAtMs) await this.#heartbeat()
    const { partitions } = this.#assignment
    const count = Math.min(configuration.brokersPerConsumer, cluster.servers().length, partitions.length)
    const fetches = Array.from({ length: count }, (_, lane) =>
      this.#fetch(
        lane,
        partitions.filter((index) => index % count === lane),
      ),
    )
    const poll = (await Promise.all(fetches)).flatMap((fetched) => fetched ?? [])
    if (poll.every(({ records }) => records.length === 0)) await pause(this.#context, RETRY_MS)
    return poll
  }

  close(): void {
    this.#client.close()
    for (const session of this.#sessions) session?.connection.close()
  }

  async #heartbeat(): Promise<void> {
    const { error, epoch, assignment } = await this.#client.call({
      api: SHARE_GROUP_HEARTBEAT,
      version: 1,
      to: { groupId: this.#ids.groupId },
      body: { ...this.#ids, epoch: this.#epoch, topicNames: [this.#group.options.topic] },
      result: (response) => response,
      handles: REJOIN_ERRORS,
    })
    this.#epoch = error === KAFKA_ERROR.none ? epoch : 0
    this.#assignment = assignment?.topics[0] ?? this.#assignment
    this.#heartbeatAtMs = this.#context.world.nowMs + HEARTBEAT_MS
  }

  /** Undefined if the chosen broker already has a session of this member. */
  #sessionOf(lane: number): Session | undefined {
    const { cluster } = this.#context
    if (this.#sessions[lane]?.connection.isOpen) return this.#sessions[lane]
    const port = cluster.portFor(`${this.#client.name}/${lane}`) + KAFKA_PORT_OFFSET
    if (this.#sessions.some((other) => other.port === port && other.connection.isOpen)) return undefined
    const session = { port, connection: new KafkaConnection(this.#context, this.#client.name, port), epoch: 0 }
    this.#sessions[lane] = session
    return session
  }

  async #fetch(lane: number, partitions: readonly number[]): Promise<Fetched | undefined> {
    const { world, random } = this.#context
    const { topicId: id } = this.#assignment
    const session = this.#sessionOf(lane)
    if (session === undefined) return undefined
    const requestedAtMs = world.nowMs
    const body: RequestOf<typeof SHARE_FETCH> = {
      ...this.#ids,
      epoch: session.epoch++,
      waitMsMax: FETCH_WAIT_MS,
      bytesMin: 1,
      bytesMax: random.pick([300, 1 << 20, 1 << 20]),
      recordsMax: random.pick([3, 500, 500]),
      batchSize: 0,
      acquireMode: random.range(0, 1),
      hasRenewals: false,
      topics: [{ id, partitions: partitions.map((index) => ({ index, batches: [] })) }],
      forgotten: [{ id, partitions: this.#assignment.partitions.filter((index) => !partitions.includes(index)) }],
    }
    const response = await session.connection.send({ api: SHARE_FETCH, version: 2, body })
    if (response?.error !== KAFKA_ERROR.none) return void session.connection.close()
    const records = (response.topics[0]?.partitions ?? []).flatMap(({ index, error, records: batches, acquired }) => {
      this.#check(error)
      const values = new Map(messagesIn(batches).map(({ offset, value }) => [offset, value]))
      return acquired.flatMap(({ first, last, deliveryCount: attempt }) =>
        Array.from({ length: last - first + 1 }, (_, at): Locked => {
          const offset = first + at
          return { job: this.#group.jobOf(values.get(offset) ?? `no record at ${offset}`), partition: index, offset, attempt }
        }),
      )
    })
    return { session, requestedAtMs, records }
  }

  async #acknowledge({ session, records }: Fetched, hasFailed: boolean): Promise<void> {
    if (records.length === 0 || !session.connection.isOpen) return
    const typeOf = ({ job }: Locked): number => (hasFailed ? ACK.release : job.isPoison ? ACK.reject : ACK.accept)
    const recordsIn = (index: number): readonly Locked[] => records.filter(({ partition }) => partition === index)
    const partitions = [...new Set(records.map(({ partition }) => partition))].map((index) => ({
      index,
      batches: recordsIn(index).map((record) => ({ first: record.offset, last: record.offset, types: [typeOf(record)] })),
    }))
    const body = { ...this.#ids, epoch: session.epoch++, topics: [{ id: this.#assignment.topicId, partitions }] }
    const response = await session.connection.send({ api: SHARE_ACKNOWLEDGE, version: 2, body })
    if (response?.error !== KAFKA_ERROR.none) return session.connection.close()
    for (const { index, error } of response.topics[0]?.partitions ?? []) {
      this.#check(error)
      if (error === KAFKA_ERROR.none && !hasFailed) for (const { job } of recordsIn(index)) this.#group.settle(job)
    }
  }

  #check(error: number): void {
    if (!PARTITION_ERRORS.includes(error)) throw new GroupViolation('protocol', `${this.#client.name} got error ${error} for a partition`)
  }
}
