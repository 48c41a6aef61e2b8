// SPDX-License-Identifier: Apache-2.0
// A list whose items have topic filters, searched by topic: settings of topics, rules. It may have a hundred thousand items.
//
// Long lists have few shapes of filters: 'plant/7/+/temp' and 'plant/8/+/flow' have their wildcards in the same places. Of each shape only one filter can match a topic, and
// that filter is looked up by its text. So a search costs one look-up for each shape, and the index is one Map, where a tree would have one for each level of each filter.
import { hasWildcard } from '../topic-filter.ts'

/** Where a filter has wildcards: a character for each level, '+', '#' or LITERAL. */
type Shape = string

const LITERAL = '.'
const NOWHERE: readonly number[] = []

interface Index {
  /** Of the filters with wildcards. */
  readonly shapes: readonly Shape[]
  /** The places of the items with each filter, rising. */
  readonly places: ReadonlyMap<string, readonly number[]>
}

export class FilterList<Item extends { readonly filter: string }> {
  readonly items: readonly Item[]
  /** Made by the first search: many lists are replaced without one. */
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
    const levels = topic.split('/')
    const found = hasWildcard(topic) ? [] : [...(places.get(topic) ?? NOWHERE)]
    for (const shape of shapes) {
      const filter = filterOf(shape, levels)
      if (filter !== undefined) for (const place of places.get(filter) ?? NOWHERE) found.push(place)
    }
    return found.sort((a, b) => a - b).map((place) => this.items[place] as Item)
  }
}

function indexOf(items: readonly { readonly filter: string }[]): Index {
  const shapes = new Set<Shape>()
  const places = new Map<string, number[]>()
  items.forEach(({ filter }, place) => {
    const others = places.get(filter)
    if (others !== undefined) others.push(place)
    else places.set(filter, [place])
    if (others === undefined && hasWildcard(filter)) shapes.add(shapeOf(filter))
  })
  return { shapes: [...shapes], places }
}

function shapeOf(filter: string): Shape {
  let shape = ''
  for (const level of filter.split('/')) shape += level === '+' || level === '#' ? level : LITERAL
  return shape
}

/** The filter of a shape that matches the topic with these levels; undefined when none does. */
function filterOf(shape: Shape, levels: readonly string[]): string | undefined {
  // '#' also stands for the level above it [MQTT-4.7.1-2].
  if (shape.endsWith('#') ? levels.length < shape.length - 1 : levels.length !== shape.length) return undefined
  // A leading wildcard never matches a topic that begins with '$' [MQTT-4.7.2-1].
  if (shape[0] !== LITERAL && levels[0]?.startsWith('$')) return undefined
  let filter = ''
  for (let at = 0; at < shape.length; at++) {
    const isLiteral = shape[at] === LITERAL
    const level = (isLiteral ? levels[at] : shape[at]) as string
    // Rules that rewrite subscriptions search with a filter in place of a topic: its wildcards equal no literal level.
    if (isLiteral && hasWildcard(level)) return undefined
    filter += at === 0 ? level : `/${level}`
  }
  return filter
}
