// SPDX-License-Identifier: Apache-2.0
// Batches and deduplicates exact-topic lookups of retained messages in one group. Most filters have no wildcard, and a reconnecting
// fleet sends thousands at once. Heads are read first, because their sizes determine how many bodies to load together.
import { must } from '#base/assert'
import type { LoopShare } from '#base/async/loop-share'
import { Ring } from '#base/collection/ring'
import type { RetainedValue } from '#contract/client/meta-client'
import type { GroupKeys } from '../../codec/key.ts'
import { byTopicOf } from '../../codec/movable-rows.ts'
import { decodeBody, decodeHead } from '../../codec/retained-codec.ts'
import { decodeSplitState, owns } from '../../codec/split-codec.ts'
import type { StateReads } from '../replica-reads.ts'
import { NOT_OWNED, type Owned } from '../split/group-router.ts'

/** Soft limit on the bodies loaded by one read. */
export const READ_BYTES = 1 << 18
/** Lookups per batch. Their callers all resume in the same event-loop turn. */
const TOPICS_MAX = 128

interface Lookup {
  readonly topic: string
  readonly resolve: (value: Owned<RetainedValue | undefined>) => void
  readonly reject: (error: unknown) => void
}

/** The lookups of one topic. */
interface TopicLookups {
  readonly topic: string
  readonly lookups: Lookup[]
}

export class RetainedLookups {
  readonly #kv: Pick<StateReads, 'getMany'>
  readonly #keys: GroupKeys
  readonly #tenant: string
  readonly #share: LoopShare
  readonly #waiting = new Ring<Lookup>()
  #isReading = false

  /** `tenant` is a stored name. */
  constructor(kv: Pick<StateReads, 'getMany'>, keys: GroupKeys, tenant: string, share: LoopShare) {
    this.#tenant = tenant
    this.#share = share
    this.#kv = kv
    this.#keys = keys
  }

  /** Undefined if the topic has no retained message. May return an expired message that is not collected yet. */
  find(topic: string): Promise<Owned<RetainedValue | undefined>> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ topic, resolve, reject })
      if (this.#isReading) return
      this.#isReading = true
      queueMicrotask(() => void this.#drain())
    })
  }

  async #drain(): Promise<void> {
    while (this.#waiting.size > 0) {
      const lookups = Array.from({ length: Math.min(this.#waiting.size, TOPICS_MAX) }, () =>
        must(this.#waiting.shift(), 'the queue is not empty'),
      )
      try {
        await this.#readBatch(lookups)
      } catch (error) {
        for (const { reject } of lookups) reject(error)
      }
    }
    this.#isReading = false
  }

  async #readBatch(lookups: readonly Lookup[]): Promise<void> {
    const all = byTopic(lookups)
    const { values: heads, absent } = await this.#read(all.map(({ topic }) => this.#keys.retainedHead(this.#tenant, topic)))
    const found: TopicLookups[] = []
    let bytes = 0
    for (const [at, wanted] of all.entries()) {
      const head = heads[at] && decodeHead(heads[at])
      if (head === undefined || head.removed) {
        for (const { resolve } of wanted.lookups) resolve(absent(wanted))
        continue
      }
      found.push(wanted)
      bytes += head.sizeBytes
      if (bytes < READ_BYTES) continue
      await this.#readBodies(found.splice(0))
      bytes = 0
    }
    if (found.length > 0) await this.#readBodies(found)
  }

  /** A message may have been removed since its head was read. */
  async #readBodies(found: readonly TopicLookups[]): Promise<void> {
    const { values: bodies, absent } = await this.#read(found.map(({ topic }) => this.#keys.retainedBody(this.#tenant, topic)))
    let bytes = 0
    for (const [at, { topic, lookups }] of found.entries()) {
      const value = bodies[at] && decodeBody(topic, bodies[at])
      for (const { resolve } of lookups) {
        // Each caller sends the message immediately, so yield after READ_BYTES.
        if (bytes >= READ_BYTES) {
          bytes = 0
          await this.#share.enter()
        }
        bytes += value?.payload.length ?? 0
        resolve(value ?? absent({ topic }))
      }
    }
  }

  /** `absent` gives the result for a topic without a value. The split state is read last, so that it shows every eviction that the values do. */
  async #read(keys: readonly Buffer[]) {
    const values = await this.#kv.getMany([...keys, this.#keys.split])
    const state = decodeSplitState(values.at(-1))
    return {
      values,
      absent: (unit: { readonly topic: string }): Owned<undefined> => (owns(state, byTopicOf(this.#tenant), unit) ? undefined : NOT_OWNED),
    }
  }
}

function byTopic(lookups: readonly Lookup[]): readonly TopicLookups[] {
  const wanted = new Map<string, TopicLookups>()
  for (const lookup of lookups) {
    const { topic } = lookup
    const others = wanted.get(topic)
    if (others === undefined) wanted.set(topic, { topic, lookups: [lookup] })
    else others.lookups.push(lookup)
  }
  return [...wanted.values()]
}
