// SPDX-License-Identifier: Apache-2.0
// Finds the filters that match a topic among very many, for whoever has them in a Map or a Set by their text.
//
// Many filters have few shapes: 'plant/7/+/temp' and 'plant/8/+/flow' have their wildcards in the same places. Of each shape only one filter can match a topic. So a
// search costs one look-up for each shape, and needs no tree, which would have a Map for each level of each filter.
import { hasWildcard } from '../topic-filter.ts'

/** Where a filter has wildcards: a character for each level, '+', '#' or LITERAL. */
type Shape = string

const LITERAL = '.'

export class FilterShapes {
  /** How many filters with wildcards have each. */
  readonly #counts = new Map<Shape, number>()

  constructor(filters: Iterable<string> = []) {
    for (const filter of filters) this.add(filter)
  }

  add(filter: string): void {
    if (!hasWildcard(filter)) return
    const shape = shapeOf(filter)
    this.#counts.set(shape, (this.#counts.get(shape) ?? 0) + 1)
  }

  /** Of a filter that was added. */
  remove(filter: string): void {
    if (!hasWildcard(filter)) return
    const shape = shapeOf(filter)
    const count = this.#counts.get(shape) ?? 0
    if (count > 1) this.#counts.set(shape, count - 1)
    else this.#counts.delete(shape)
  }

  /** Different filters that all match the topic. Every added filter that matches it is among them. */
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
