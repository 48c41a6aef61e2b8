// SPDX-License-Identifier: Apache-2.0
// Matches a topic against a large set of filters that the caller keeps in a Map or Set.
//
// Filters are grouped by shape, the positions of their wildcards: 'plant/7/+/temp' and 'plant/8/+/flow' share one. At most one filter
// per shape matches a topic, so a search costs one lookup per shape and avoids a trie's Map per level.
import { hasWildcard } from '../topic-filter.ts'

/** Where a filter has wildcards: a character for each level, '+', '#' or LITERAL. */
type Shape = string

const LITERAL = '.'

export class FilterShapes {
  /** Number of wildcard filters per shape. */
  readonly #counts = new Map<Shape, number>()

  constructor(filters: Iterable<string> = []) {
    for (const filter of filters) this.add(filter)
  }

  /** Number of distinct shapes. */
  get size(): number {
    return this.#counts.size
  }

  hasShapeOf(filter: string): boolean {
    return this.#counts.has(shapeOf(filter))
  }

  add(filter: string): void {
    if (!hasWildcard(filter)) return
    const shape = shapeOf(filter)
    this.#counts.set(shape, (this.#counts.get(shape) ?? 0) + 1)
  }

  /** `filter` must have been added. */
  remove(filter: string): void {
    if (!hasWildcard(filter)) return
    const shape = shapeOf(filter)
    const count = this.#counts.get(shape) ?? 0
    if (count > 1) this.#counts.set(shape, count - 1)
    else this.#counts.delete(shape)
  }

  /** Distinct filters that match the topic: a superset of the added filters that do. */
  candidates(topic: string): readonly string[] {
    const found = hasWildcard(topic) ? [] : [topic]
    if (this.#counts.size === 0) return found
    const levels = topic.split('/')
    for (const shape of this.#counts.keys()) {
      const filter = filterOf(shape, levels)
      if (filter !== undefined) found.push(filter)
    }
    return found
  }
}

function shapeOf(filter: string): Shape {
  let shape = ''
  for (let start = 0; start <= filter.length; ) {
    const slash = filter.indexOf('/', start)
    const end = slash === -1 ? filter.length : slash
    const only = end === start + 1 ? filter[start] : undefined
    shape += only === '+' || only === '#' ? only : LITERAL
    start = end + 1
  }
  return shape
}

/** The filter of a shape that matches the topic with these levels; undefined when none does. */
function filterOf(shape: Shape, levels: readonly string[]): string | undefined {
  // '#' also matches the parent level [MQTT-4.7.1-2].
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
