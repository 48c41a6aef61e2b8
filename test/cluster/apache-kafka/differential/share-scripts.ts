// SPDX-License-Identifier: Apache-2.0
// Share groups: membership, sessions, locks, delivery counts and offsets.
import { SimRandom } from '../../../sim/world/random.ts'
import {
  type Acknowledgement,
  alterShareOffset,
  commitOffsets,
  consumerJoin,
  deleteGroup,
  deleteOffset,
  deleteShareOffsets,
  describeConsumerGroup,
  describeGroup,
  describeShareGroup,
  describeShareOffsets,
  fetchOffsets,
  heartbeat,
  joinGroup,
  leaveGroup,
  offsetsOf,
  shareAcknowledge,
  shareFetch,
  shareHeartbeat,
  shareMemberId,
  sharePartition,
} from './group-requests.ts'
import type { Pair } from './pair.ts'
import { without } from './raw-requests.ts'
import { errorCodes, type Response, Wire, type WireOptions } from './wire.ts'

const TYPE = Object.freeze({ gap: 0, accept: 1, release: 2, reject: 3, renew: 4 })
const ONLY_ERRORS = { view: errorCodes }
const OFFSETS = { omit: ['leaderEpoch'] }
const LAG = { omit: ['leaderEpoch', 'startOffset'] }

/** Offsets with their delivery counts. How a broker joins them into ranges does not matter. */
const acquiredBy = ({ responses = [] }: Response): readonly (readonly [offset: number, count: number])[] =>
  responses
    .flatMap(({ partitions }: Response) => partitions.flatMap(({ acquiredRecords }: Response) => acquiredRecords))
    .flatMap(({ firstOffset, lastOffset, deliveryCount }: Response) =>
      Array.from({ length: lastOffset - firstOffset + 1 }, (_, at) => [firstOffset + at, deliveryCount]),
    )

const ACQUIRED: WireOptions = {
  view: (response) => ({ errors: errorCodes(response), acquired: acquiredBy(response).map((one) => one.join('#')) }),
}

const range = (firstOffset: number, lastOffset: number, ...acknowledgeTypes: readonly number[]): Acknowledgement => ({
  firstOffset,
  lastOffset,
  acknowledgeTypes,
})

/** A topic of one partition, each record in its own batch, and a group of the same name that starts at its beginning. */
async function prepare(pair: Pair, name: string, count: number, configs: Readonly<Record<string, string>> = {}): Promise<Wire> {
  const wire = new Wire(pair)
  await wire.createTopic(name, 1)
  const changes = Object.entries({ 'share.auto.offset.reset': 'earliest', ...configs }).map(([key, value]) => ({ key, value }))
  await pair.step('alterConfigs', { type: 'GROUP', name, changes })
  await pair.step('open', { client: `${name}-producer`, kind: 'producer', properties: { 'linger.ms': '0' } })
  for (let at = 0; at < count; at++)
    await pair.step('send', { client: `${name}-producer`, records: [{ topic: name, value: `v${at}`, timestamp: Date.now() }] })
  return wire
}

/** A member of the group of `prepare`, on a connection of its own. */
class Session {
  readonly #wire: Wire
  readonly #name: string
  readonly #id: string
  #epoch = 0

  private constructor(wire: Wire, name: string, id: string) {
    this.#wire = wire
    this.#name = name
    this.#id = id
  }

  static async join(wire: Wire, name: string, number: number): Promise<Session> {
    const id = shareMemberId(number)
    await wire.eventually(shareHeartbeat(name, id, 0, [name]), {
      ...ONLY_ERRORS,
      until: ({ assignment }) => assignment?.topicPartitions.length > 0,
    })
    return new Session(await wire.connect(`${name}-${number}`), name, id)
  }

  fetch(fields = {}, batches: readonly Acknowledgement[] = [], options: WireOptions = {}): Promise<Response> {
    const request = shareFetch(this.#name, this.#id, this.#epoch++, sharePartition(this.#name, batches), { maxWaitMs: 10_000, ...fields })
    return this.#wire.send(request, { ...ACQUIRED, ...options })
  }

  acknowledge(...batches: readonly Acknowledgement[]): Promise<Response> {
    const isRenewal = batches.some(({ acknowledgeTypes }) => acknowledgeTypes.includes(TYPE.renew))
    return this.#wire.send(
      shareAcknowledge(this.#name, this.#id, this.#epoch++, sharePartition(this.#name, batches), isRenewal),
      ONLY_ERRORS,
    )
  }

  async leave(): Promise<void> {
    await this.#wire.send(shareAcknowledge(this.#name, this.#id, -1, []), ONLY_ERRORS)
    await this.#wire.send(shareHeartbeat(this.#name, this.#id, -1), ONLY_ERRORS)
  }
}

export async function shareLocks(pair: Pair): Promise<void> {
  const name = 'locked'
  const wire = await prepare(pair, name, 10)
  const [one, two] = [await Session.join(wire, name, 1), await Session.join(wire, name, 2)]
  await one.fetch({ maxRecords: 4 })
  await two.fetch({ maxRecords: 2 })
  await two.acknowledge(range(0, 0, TYPE.accept))
  await one.acknowledge(range(3, 4, TYPE.accept))
  await one.acknowledge(range(1, 0, TYPE.accept))
  await one.acknowledge(range(0, 2, TYPE.accept), range(1, 2, TYPE.accept))
  await one.acknowledge(range(0, 2, TYPE.accept, TYPE.accept))
  await one.acknowledge(range(0, 0, 9))
  await one.acknowledge(range(0, 0))
  await one.acknowledge(range(0, 3, TYPE.renew))
  await one.acknowledge(range(0, 3, TYPE.accept, TYPE.release, TYPE.reject, TYPE.gap))
  await one.acknowledge(range(2, 2, TYPE.accept))
  await one.acknowledge(range(1, 1, TYPE.accept))
  await one.acknowledge(range(0, 0, TYPE.accept))
  await wire.eventually(describeShareOffsets(name, name), LAG)
  await wire.send(describeShareOffsets(name, name), { ...OFFSETS, accepted: 'share-start-offset' })
  await two.fetch({ maxRecords: 1 }, [range(4, 4, TYPE.accept)])
  await two.leave()
  await one.fetch({ maxRecords: 1 })
  await one.leave()
}

export async function shareSessions(pair: Pair): Promise<void> {
  const name = 'sessions'
  const wire = await prepare(pair, name, 0)
  await Session.join(wire, name, 1)
  const connection = await wire.connect(name)
  const [id, topics] = [shareMemberId(1), sharePartition(name)]
  for (const request of [
    shareFetch(name, id, 1, topics),
    shareFetch(name, id, -1, topics),
    shareAcknowledge(name, id, 0, topics),
    shareAcknowledge(name, id, 1, topics),
    shareFetch(name, id, 0, sharePartition(name, [range(0, 0, TYPE.accept)])),
    shareFetch(name, '', 0, topics),
    shareFetch(name, id, 0, topics),
    shareFetch(name, id, 5, topics),
    shareAcknowledge(name, id, 5, topics),
    shareFetch(name, id, 1, sharePartition(name, [], 7)),
    shareFetch(name, id, 0, [{ ...topics[0], topicId: shareMemberId(9) }]),
    shareFetch(name, id, -1, []),
    shareFetch(name, id, 1, topics),
  ])
    await connection.send(request, ONLY_ERRORS)
}

export async function shareAdministration(pair: Pair): Promise<void> {
  const name = 'queue'
  const wire = await prepare(pair, name, 5)
  await wire.createTopic('other-queue', 1)
  await wire.send(commitOffsets('not-shared', offsetsOf(name, 0)))
  const administer = async (group: string): Promise<void> => {
    for (const request of [deleteShareOffsets(group, 'other-queue'), deleteShareOffsets(group, 'no-topic'), describeShareGroup(group)])
      await wire.send(request, ONLY_ERRORS)
    for (const topic of [name, 'no-topic', null]) await wire.send(describeShareOffsets(group, topic), LAG)
    await pair.step('listShareOffsets', { group }, { view: without('start') })
    await pair.step('describeShareGroup', { group })
    for (const request of [alterShareOffset(group, name, 2), alterShareOffset(group, name, 2, 5), alterShareOffset(group, 'no-topic', 2)])
      await wire.send(request, ONLY_ERRORS)
  }
  for (const group of ['no-share-group', 'not-shared']) await administer(group)

  const session = await Session.join(wire, name, 1)
  await session.fetch({ maxRecords: 1 })
  await session.acknowledge(range(0, 0, TYPE.accept))
  await administer(name)
  await wire.send(describeShareGroup(name), { omit: ['memberEpoch', 'groupEpoch', 'assignmentEpoch'] })
  await pair.step('listGroups', { prefix: name, types: ['share'] })
  await pair.step('describeConsumerGroup', { group: name })
  for (const request of [
    shareHeartbeat(name, shareMemberId(1), 1000),
    shareHeartbeat(name, shareMemberId(2), 1),
    shareHeartbeat(name, shareMemberId(2), -1),
    shareHeartbeat(name, shareMemberId(2), -2),
    shareHeartbeat(name, shareMemberId(2), 0, []),
    shareHeartbeat(name, '', 0, [name]),
    joinGroup(name),
    heartbeat(name, shareMemberId(1), 1),
    leaveGroup(name, shareMemberId(2)),
    consumerJoin(name, 'm', [name]),
    commitOffsets(name, offsetsOf(name, 0)),
    fetchOffsets(name, name),
    deleteOffset(name, name),
    describeGroup(name),
    describeConsumerGroup(name),
    deleteGroup(name),
  ])
    await wire.send(request, ONLY_ERRORS)
  await session.leave()

  await administer(name)
  await pair.step('listShareOffsets', { group: name })
  await pair.step('deleteShareOffsets', { group: name, topics: [name] })
  await pair.step('listShareOffsets', { group: name })
  await pair.step('deleteShareGroups', { groups: [name, 'no-group'] })
  await pair.step('listGroups', { prefix: name })
}

/** In a new group, because Kafka's partition leader may go on from its cached offset after a reset. */
export async function shareReset(pair: Pair): Promise<void> {
  const group = 'reset'
  const wire = await prepare(pair, group, 5)
  await pair.step('alterShareOffsets', { group, offsets: [{ partition: `${group}-0`, offset: 3 }] })
  await pair.step('listShareOffsets', { group })
  await (await Session.join(wire, group, 1)).fetch({ maxRecords: 1 })
}

/** Two members take one record at a time and acknowledge their records in any order, until all are settled or out of attempts. */
export async function seededAcknowledgements(pair: Pair, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const name = `acknowledged-${seed}`
  const [count, attemptsMax] = [20, 3]
  const wire = await prepare(pair, name, count, { 'share.delivery.count.limit': String(attemptsMax) })
  const sessions = [await Session.join(wire, name, 1), await Session.join(wire, name, 2)]
  const locks: { readonly session: Session; readonly offset: number; readonly attempt: number }[] = []
  let available = count
  while (available + locks.length > 0) {
    const hasLastAttempt = locks.some(({ attempt }) => attempt === attemptsMax)
    if (locks.length === 0 || (available > 0 && !hasLastAttempt && random.chance(0.55))) {
      const session = random.pick(sessions)
      for (const [offset, attempt] of acquiredBy(await session.fetch({ maxRecords: 1 }))) locks.push({ session, offset, attempt })
      available--
      continue
    }
    const lock = random.pick(locks)
    const type = random.pick([TYPE.accept, TYPE.release, TYPE.release, TYPE.release, TYPE.reject, TYPE.renew])
    await lock.session.acknowledge(range(lock.offset, lock.offset, type))
    if (type !== TYPE.renew) locks.splice(locks.indexOf(lock), 1)
    if (type === TYPE.release && lock.attempt < attemptsMax) available++
  }
  await wire.eventually(describeShareOffsets(name, name), LAG)
}

export async function shareAssignment(pair: Pair): Promise<void> {
  const wire = new Wire(pair)
  const name = 'spread'
  await wire.createTopic(name, 2)
  for (const number of [1, 2]) await Session.join(wire, name, number)
  const view = ({ assignment }: Response): number => assignment.topicPartitions[0].partitions.length
  await wire.send(shareHeartbeat(name, shareMemberId(2), 0, [name]), { view, accepted: 'share-assignment' })
}

export async function javaShareConsumer(pair: Pair): Promise<void> {
  const client = 'java-share'
  await prepare(pair, client, 5)
  await pair.step('open', { client, kind: 'share', properties: { 'group.id': client, 'share.acknowledgement.mode': 'explicit' } })
  await pair.step('subscribeShare', { client, topics: [client] })
  await pair.step('consumeShare', { client, count: 10, plan: { v1: ['RELEASE'], v2: ['REJECT'], v3: new Array(5).fill('RELEASE') } })
  await pair.step('describeShareGroup', { group: client })
  await pair.step('close', { client })
  await pair.eventually('listShareOffsets', { group: client }, { view: without('start') })
}
