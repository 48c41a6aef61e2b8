// SPDX-License-Identifier: Apache-2.0
// An ordered list of items with topic filters, such as topic settings, indexed for lookup by topic. Scales to 100,000 items.
import { FilterShapes } from './filter-shapes.ts'

const NO_MATCHES: readonly number[] = []

interface Index {
  readonly shapes: FilterShapes
  /** Ascending item indexes by filter. */
  readonly places: ReadonlyMap<string, readonly number[]>
}

export class FilterList<Item extends { readonly filter: string }> {
  readonly items: readonly Item[]
  /** Built lazily: many lists are replaced before their first lookup. */
  #index: Index | undefined

  constructor(items: readonly Item[]) {
    this.items = items
  }

  /** The first item whose filter matches the topic. */
  first(topic: string): Item | undefined {
    return this.all(topic)[0]
  }

  /** The items whose filters match the topic, in the order of the list. */
  all(topic: string): readonly Item[] {
    if (this.items.length === 0) return this.items
    this.#index ??= indexOf(this.items)
    const { shapes, places } = this.#index
    const found: number[] = []
    for (const filter of shapes.candidates(topic)) for (const itemIndex of places.get(filter) ?? NO_MATCHES) found.push(itemIndex)
    if (found.length > 1) found.sort((a, b) => a - b)
    return found.map((itemIndex) => this.items[itemIndex] as Item)
  }
}

function indexOf(items: readonly { readonly filter: string }[]): Index {
  const places = new Map<string, number[]>()
  items.forEach(({ filter }, itemIndex) => {
    const others = places.get(filter)
    if (others !== undefined) others.push(itemIndex)
    else places.set(filter, [itemIndex])
  })
  return { shapes: new FilterShapes(places.keys()), places }
}
