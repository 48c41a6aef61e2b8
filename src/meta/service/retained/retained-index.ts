// SPDX-License-Identifier: Apache-2.0
// The retained topics that filters of one shape can match, in memory, ordered by the levels that such filters name after their first '+'.
// The index of `fleet/+/+` serves `fleet/+/alarm` and `fleet/+/status`.
//
//   entry := (level '\0')* topic    in the byte order of the store, as latin1
import { SortedKeys } from '#base/collection/sorted-keys'

/** What V8 needs for an entry beyond its characters. */
const ENTRY_OVERHEAD_BYTES = 32

/** The filter with '+' for each literal level after its first '+', and the positions of those levels. */
export function shapeOf(filter: string): { readonly shape: string; readonly positions: readonly number[] } {
  const levels = filter.split('/')
  const firstPlus = levels.indexOf('+')
  const positions = [...levels.keys()].filter((at) => firstPlus !== -1 && at > firstPlus && levels[at] !== '+' && levels[at] !== '#')
  return { shape: levels.map((level, at) => (positions.includes(at) ? '+' : level)).join('/'), positions }
}

export class RetainedIndex {
  /** Matches every topic of the index. */
  readonly shape: string
  readonly #positions: readonly number[]
  readonly #entries = new SortedKeys()
  #bytes = 0

  constructor(filter: string) {
    const { shape, positions } = shapeOf(filter)
    this.shape = shape
    this.#positions = positions
  }

  get bytes(): number {
    return this.#bytes
  }

  add(topic: string): void {
    const entry = this.#entryOf(topic, topic)
    if (this.#entries.add(entry)) this.#bytes += entry.length + ENTRY_OVERHEAD_BYTES
  }

  delete(topic: string): void {
    const entry = this.#entryOf(topic, topic)
    if (this.#entries.delete(entry)) this.#bytes -= entry.length + ENTRY_OVERHEAD_BYTES
  }

  /** Up to `count` topics that match a filter of this shape, in topic order. */
  matches(filter: string, after: string | undefined, count: number): readonly string[] {
    const prefix = this.#entryOf(filter, '')
    const topics: string[] = []
    for (const entry of this.#entries.after(this.#entryOf(filter, after ?? ''))) {
      if (topics.length === count || !entry.startsWith(prefix)) break
      topics.push(Buffer.from(entry.slice(prefix.length), 'latin1').toString().replaceAll('\0', '/'))
    }
    return topics
  }

  /** `named` is a topic or filter that supplies the indexed levels. */
  #entryOf(named: string, topic: string): string {
    const levels = named.split('/')
    return Buffer.from([...this.#positions.map((at) => levels[at]), topic.replaceAll('/', '\0')].join('\0')).toString('latin1')
  }
}
