// SPDX-License-Identifier: Apache-2.0
// Finds the spans that contain a key. Every key of a span begins with the common prefix of its bounds, so a lookup probes one bucket
// for each prefix length in use, however many spans there are.
import type { KvSpan } from '#contract/client/kv-client'

export const isInSpan = (key: Buffer, { gte, lt }: KvSpan): boolean => key.compare(gte) >= 0 && (lt === undefined || key.compare(lt) < 0)

export class SpanIndex<Item extends { readonly span: KvSpan }> {
  /** By the length of the prefix, and then by the prefix as latin1 text. */
  readonly #buckets = new Map<number, Map<string, Set<Item>>>()

  add(item: Item): void {
    const prefix = prefixOf(item.span)
    const buckets = this.#buckets.get(prefix.length) ?? new Map<string, Set<Item>>()
    this.#buckets.set(prefix.length, buckets.set(prefix, (buckets.get(prefix) ?? new Set()).add(item)))
  }

  /** Returns whether the index had the item. */
  delete(item: Item): boolean {
    const prefix = prefixOf(item.span)
    const buckets = this.#buckets.get(prefix.length)
    const items = buckets?.get(prefix)
    if (buckets === undefined || items?.delete(item) !== true) return false
    if (items.size === 0) buckets.delete(prefix)
    if (buckets.size === 0) this.#buckets.delete(prefix.length)
    return true
  }

  containing(key: Buffer): readonly Item[] {
    const text = key.toString('latin1')
    const found: Item[] = []
    for (const [length, buckets] of this.#buckets)
      for (const item of buckets.get(text.slice(0, length)) ?? []) if (isInSpan(key, item.span)) found.push(item)
    return found
  }

  all(): readonly Item[] {
    return [...this.#buckets.values()].flatMap((buckets) => [...buckets.values()].flatMap((items) => [...items]))
  }
}

function prefixOf({ gte, lt }: KvSpan): string {
  let length = 0
  while (length < gte.length && gte[length] === lt?.[length]) length++
  return gte.toString('latin1', 0, length)
}
