// SPDX-License-Identifier: Apache-2.0
// A share consumer whose every request is made by the test.
import assert from 'node:assert/strict'
import type { RequestOf } from '../../../src/protocol/kafka/codec/api.ts'
import { SHARE_ACKNOWLEDGE, SHARE_FETCH, SHARE_GROUP_HEARTBEAT } from '../../../src/protocol/kafka/share/share-api.ts'
import { messagesIn } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { eventually } from '../eventually.ts'
import type { WireClient } from './wire-client.ts'

export const ACK = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4 } as const

type FetchOptions = Partial<RequestOf<typeof SHARE_FETCH>>

/** `name` is the group and the topic. `fetch` and `acknowledge` are for a single partition. */
export class WireShareConsumer {
  readonly wire: WireClient
  readonly ids: { readonly groupId: string; readonly memberId: string }
  memberEpoch = 0
  /** The partitions to fetch from each topic. Joining assigns all of them. */
  partitions: readonly number[] = []
  /** Accepts the last poll. */
  #polled: RequestOf<typeof SHARE_FETCH>['topics'] | undefined
  #topicIds: readonly string[] = []
  #epoch = 0

  constructor(wire: WireClient, name: string, memberId: string) {
    this.wire = wire
    this.ids = { groupId: name, memberId }
  }

  get topicId(): string {
    return this.#topicIds[0] ?? ''
  }

  /** One of the brokers is the coordinator. */
  async join(brokers = [this.wire], topicNames = [this.ids.groupId]): Promise<this> {
    const request = { ...this.ids, epoch: 0, topicNames }
    await eventually(async () => {
      const joined = (await Promise.all(brokers.map((wire) => wire.call(SHARE_GROUP_HEARTBEAT, request)))).find(({ error }) => error === 0)
      this.#topicIds = joined?.assignment?.topics.map(({ topicId }) => topicId) ?? []
      assert.equal(this.#topicIds.length, topicNames.length)
      this.partitions = joined?.assignment?.topics[0]?.partitions ?? []
      this.memberEpoch = joined?.epoch ?? 0
    })
    return this
  }

  async leave(): Promise<void> {
    assert.equal((await this.wire.call(SHARE_ACKNOWLEDGE, { ...this.ids, epoch: -1, topics: [] })).error, 0)
    assert.equal((await this.wire.call(SHARE_GROUP_HEARTBEAT, { ...this.ids, epoch: -1 })).error, 0)
  }

  request(options: FetchOptions = {}): Promise<ReturnType<typeof SHARE_FETCH.response.read>> {
    const epoch = options.epoch ?? this.#epoch++
    const topics =
      epoch === 0 ? this.#topicIds.map((id) => ({ id, partitions: this.partitions.map((index) => ({ index, batches: [] })) })) : []
    return this.wire.call(SHARE_FETCH, {
      ...this.ids,
      epoch,
      topics,
      waitMsMax: 60_000,
      bytesMin: 1,
      bytesMax: 1 << 20,
      recordsMax: 500,
      ...options,
    })
  }

  /** Each acquired offset as its value and delivery count: 'a1 b2'. An offset without a record is '_'. */
  async fetch(options: FetchOptions = {}): Promise<string> {
    const { error, topics } = await this.request(options)
    const partition = topics[0]?.partitions[0]
    assert.equal(error || partition?.error || partition?.acknowledgeError || 0, 0, partition?.message ?? undefined)
    const values = new Map(messagesIn(partition?.records ?? null).map(({ offset, value }) => [offset, value]))
    return (partition?.acquired ?? [])
      .flatMap(({ first, last, deliveryCount }) =>
        Array.from({ length: last - first + 1 }, (_, at) => `${values.get(first + at) ?? '_'}${deliveryCount}`),
      )
      .join(' ')
  }

  /** Accepts the records of the previous poll, like a consumer in implicit mode, and returns the next ones. */
  async pollRecords(options: FetchOptions = {}): Promise<{ readonly value: string; readonly deliveryCount: number }[]> {
    const { error, topics } = await this.request({ ...(this.#polled && { topics: this.#polled }), ...options })
    assert.equal(error, 0)
    this.#polled = topics.map(({ id, partitions }) => ({
      id,
      partitions: partitions.map(({ index, acquired }) => ({
        index,
        batches: acquired.map((range) => ({ ...range, types: [ACK.accept] })),
      })),
    }))
    return topics
      .flatMap(({ partitions }) => partitions)
      .flatMap(({ records, acquired }) =>
        messagesIn(records).flatMap(({ offset, value }) =>
          acquired
            .filter(({ first, last }) => first <= offset && offset <= last)
            .map(({ deliveryCount }) => ({ value: value ?? '', deliveryCount })),
        ),
      )
  }

  async poll(options: FetchOptions = {}): Promise<string[]> {
    return (await this.pollRecords(options)).map(({ value }) => value)
  }

  /** The `topics` of a request that acknowledges the offsets from `first` on. */
  acks(first: number, ...types: readonly number[]): RequestOf<typeof SHARE_FETCH>['topics'] {
    return [{ id: this.topicId, partitions: [{ index: 0, batches: [{ first, last: first + types.length - 1, types }] }] }]
  }

  /** Resolves with the error code. */
  async acknowledge(first: number, ...types: readonly number[]): Promise<number | undefined> {
    const request = { ...this.ids, epoch: this.#epoch++, hasRenewals: types.includes(ACK.renew), topics: this.acks(first, ...types) }
    const { error, topics } = await this.wire.call(SHARE_ACKNOWLEDGE, request)
    return error || topics[0]?.partitions[0]?.error
  }
}
