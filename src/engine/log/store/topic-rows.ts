// SPDX-License-Identifier: Apache-2.0
// The topics of a log in the key-value store: a row by name, and an index by id. The last position in a row can be stale while the
// topic is cached (topic/topic-dictionary.ts).
import { slicesOf } from '#base/collection/slices'
import type { Kv, KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { Topic, TopicRow } from '../topic/topic.ts'
import { decodeTopic, encodeState, encodeTopic, type LogKeys, type StoredState, topicIdOfKey, topicNameOf } from './key-layout.ts'

/** Keys in one call to the store, which bounds the time that decoding blocks the event loop. */
const KEYS_STEP = 1024
/** The character that sorts directly after '/'. */
export const AFTER_SEPARATOR = '0'

export class TopicRows {
  readonly #kv: Kv
  readonly #keys: LogKeys

  constructor(kv: Kv, keys: LogKeys) {
    this.#kv = kv
    this.#keys = keys
  }

  /** Unknown names are left out. */
  async byNames(names: Iterable<string>): Promise<readonly TopicRow[]> {
    const rows: TopicRow[] = []
    for (const slice of slicesOf(names, KEYS_STEP)) {
      const values = await this.#kv.getMany(slice.map((name) => this.#keys.topic(name)))
      for (const [at, value] of values.entries()) if (value !== undefined) rows.push(rowOf(slice[at] as string, value))
    }
    return rows
  }

  /** Unknown ids are left out. */
  async byIds(ids: Iterable<number>): Promise<readonly Topic[]> {
    const topics: Topic[] = []
    for (const slice of slicesOf(ids, KEYS_STEP)) {
      const values = await this.#kv.getMany(slice.map((id) => this.#keys.topicName(id)))
      for (const [at, value] of values.entries()) if (value !== undefined) topics.push({ id: slice[at] as number, name: value.toString() })
    }
    return topics
  }

  /** Up to `limit` topics from this id on, by ascending id. */
  async fromId(id: number, limit: number): Promise<readonly Topic[]> {
    const pairs = await this.#kv.scan({ ...this.#keys.topicNamesFrom(id), limit })
    return pairs.map(({ key, value }) => ({ id: topicIdOfKey(key), name: value.toString() }))
  }

  /** Up to `limit` rows with names in [from, to), in the order of their UTF-8 bytes. */
  async scan(from: string, to: string | undefined, limit: number): Promise<readonly TopicRow[]> {
    const range: KvRange = { gte: this.#keys.topic(from), lt: to === undefined ? this.#keys.topics.lt : this.#keys.topic(to), limit }
    if (range.gte.compare(range.lt) >= 0) return []
    return (await this.#kv.scan(range)).map(({ key, value }) => rowOf(topicNameOf(key), value))
  }

  /** All rows from a name on. The pages are not read from one snapshot, and none is empty. */
  async *pages(from = ''): AsyncGenerator<readonly TopicRow[], void> {
    for (let next = from; ; ) {
      const page = await this.scan(next, undefined, KEYS_STEP)
      if (page.length > 0) yield page
      if (page.length < KEYS_STEP) return
      next = nameAfter(page)
    }
  }

  /**
   * Builds the id index for a state without one, which comes from a snapshot or an older release. Resolves with the number of topics.
   * The count in the state marks the index as complete and is written last, so a crash only repeats the work.
   */
  async buildIndex(state: StoredState): Promise<number> {
    let topicCount = 0
    for await (const page of this.pages()) {
      const pairs = page.map((topic) => this.indexEntry(topic))
      await this.#kv.write(pairs, { sync: false })
      topicCount += page.length
    }
    await this.#kv.write([{ key: this.#keys.state, value: encodeState({ ...state, topicCount }) }], { sync: false })
    return topicCount
  }

  row({ id, name, last }: TopicRow): KvPair {
    return { key: this.#keys.topic(name), value: encodeTopic(id, last) }
  }

  indexEntry({ id, name }: Topic): KvPair {
    return { key: this.#keys.topicName(id), value: Buffer.from(name) }
  }

  removal({ id, name }: Topic): readonly KvOperation[] {
    return [this.#keys.topic(name), this.#keys.topicName(id)].map((key) => ({ key, value: undefined }))
  }
}

/** The first possible name after a page, which must not be empty. */
export const nameAfter = (page: readonly Topic[]): string => `${(page.at(-1) as Topic).name}\0`

function rowOf(name: string, value: Buffer): TopicRow {
  const { id, last } = decodeTopic(value)
  return { id, name, last }
}
