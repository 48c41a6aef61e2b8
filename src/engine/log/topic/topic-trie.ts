// SPDX-License-Identifier: Apache-2.0
// A trie of topic names by level, for finding the topics that match a filter. To save memory, a leaf is the topic itself.
import type { TopicRow } from './topic.ts'

const SEPARATOR = '/'

class Branch {
  readonly children = new Map<string, Branch | TopicRow>()
  /** The topic whose name ends here. */
  topic: TopicRow | undefined
}

/** The state of one search. */
interface Search {
  readonly root: Branch
  readonly levels: readonly string[]
  readonly found: TopicRow[]
  visitsLeft: number
}

export class TopicTrie {
  readonly #root = new Branch()
  #branches = 0

  /** The number of inner nodes, which take most of the memory. */
  get branches(): number {
    return this.#branches
  }

  add(topic: TopicRow): void {
    const levels = topic.name.split(SEPARATOR)
    const last = levels.length - 1
    let branch = this.#root
    for (let at = 0; at < last; at++) branch = this.#descend(branch, levels[at] as string)
    const name = levels[last] as string
    const child = branch.children.get(name)
    if (child instanceof Branch) child.topic = topic
    else branch.children.set(name, topic)
  }

  remove(topic: TopicRow): void {
    this.#removeBelow(this.#root, topic, topic.name.split(SEPARATOR), 0)
  }

  /** The topics that match a wildcard filter; undefined when that takes more than `visitsMax` node visits. */
  match(filter: string, visitsMax: number): TopicRow[] | undefined {
    const search: Search = { root: this.#root, levels: filter.split(SEPARATOR), found: [], visitsLeft: visitsMax }
    visit(search, this.#root, 0)
    return search.visitsLeft < 0 ? undefined : search.found
  }

  #descend(branch: Branch, level: string): Branch {
    const child = branch.children.get(level)
    if (child instanceof Branch) return child
    const deeper = new Branch()
    this.#branches++
    deeper.topic = child
    branch.children.set(level, deeper)
    return deeper
  }

  #removeBelow(branch: Branch, topic: TopicRow, levels: readonly string[], at: number): void {
    const level = levels[at] as string
    const child = branch.children.get(level)
    if (child === topic) branch.children.delete(level)
    if (!(child instanceof Branch)) return
    if (at === levels.length - 1) {
      if (child.topic === topic) child.topic = undefined
    } else this.#removeBelow(child, topic, levels, at + 1)
    if (child.children.size === 0) {
      this.#branches--
      if (child.topic === undefined) branch.children.delete(level)
      else branch.children.set(level, child.topic)
    }
  }
}

/** `at` is the filter level that the children of `node` are compared with. */
function visit(search: Search, node: Branch | TopicRow, at: number): void {
  if (--search.visitsLeft < 0) return
  const level = search.levels[at]
  if (level === undefined || level === '#') take(search, node)
  if (level === undefined || !(node instanceof Branch)) return
  if (level === '#' || level === '+') {
    for (const [name, child] of node.children) {
      if (search.visitsLeft < 0) return
      // A wildcard in the first level leaves out names that begin with '$' [MQTT-4.7.2-1].
      if (node === search.root && name.startsWith('$')) continue
      visit(search, child, level === '#' ? at : at + 1)
    }
    return
  }
  const child = node.children.get(level)
  if (child !== undefined) visit(search, child, at + 1)
}

function take(search: Search, node: Branch | TopicRow): void {
  const topic = node instanceof Branch ? node.topic : node
  if (topic !== undefined) search.found.push(topic)
}
