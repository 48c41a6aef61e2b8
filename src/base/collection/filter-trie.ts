// SPDX-License-Identifier: Apache-2.0
// A map keyed by MQTT topic filter that finds the filters matching a topic. Each trie node is one filter level.
// Operations recurse once per level; `mqtt.topic_levels_max` bounds the depth.

class TrieNode<Value> {
  /** Undefined in leaves: an empty Map would cost as much memory as the rest of a subscription. */
  children: Map<string, TrieNode<Value>> | undefined = undefined
  /** The value of the filter that ends at this node. */
  value: Value | undefined = undefined
}

export class FilterTrie<Value extends object | number> {
  readonly #root = new TrieNode<Value>()

  /** Whether any filter starts with exactly this level. */
  hasFirstLevel(level: string): boolean {
    return this.#root.children?.has(level) === true
  }

  /** Replaces the filter's value with the result of `change`, and returns that result. Undefined means absent, in both directions. */
  update<Next extends Value | undefined>(filter: string, change: (current: Value | undefined) => Next): Next {
    return updateBelow(this.#root, filter.split('/'), 0, change)
  }

  /** Whether any filter matches the topic. */
  matches(topic: string): boolean {
    return matchBelow(this.#root, topic.split('/'), 0, undefined)
  }

  /** The values of all filters that match the topic. */
  matching(topic: string): readonly Value[] {
    const found: Value[] = []
    matchBelow(this.#root, topic.split('/'), 0, found)
    return found
  }

  *values(): Generator<Value> {
    const stack = [this.#root]
    for (let node = stack.pop(); node !== undefined; node = stack.pop()) {
      if (node.value !== undefined) yield node.value
      for (const child of node.children?.values() ?? []) stack.push(child)
    }
  }
}

/** Creates missing nodes on the way down and prunes empty ones on the way up. */
function updateBelow<Value, Next extends Value | undefined>(
  node: TrieNode<Value>,
  levels: readonly string[],
  depth: number,
  change: (current: Value | undefined) => Next,
): Next {
  const level = levels[depth]
  if (level === undefined) {
    const next = change(node.value)
    node.value = next
    return next
  }
  const existing = node.children?.get(level)
  const child = existing ?? new TrieNode<Value>()
  const next = updateBelow(child, levels, depth + 1, change)
  if (child.value === undefined && child.children === undefined) {
    node.children?.delete(level)
    if (node.children?.size === 0) node.children = undefined
  } else if (existing === undefined) {
    node.children ??= new Map()
    node.children.set(level, child)
  }
  return next
}

/** Collects every match in `found`. Without `found`, stops at the first match and returns true. */
function matchBelow<Value>(
  node: TrieNode<Value> | undefined,
  levels: readonly string[],
  depth: number,
  found: Value[] | undefined,
): boolean {
  if (node === undefined) return false
  const { children } = node
  const level = levels[depth]
  // '#' also matches its parent level [MQTT-4.7.1-2].
  if (level === undefined) return collect(node, found) || collect(children?.get('#'), found)
  if (children === undefined) return false
  // A leading wildcard never matches a topic that starts with '$' [MQTT-4.7.2-1].
  if (depth === 0 && level.startsWith('$')) return matchBelow(children.get(level), levels, 1, found)
  return (
    collect(children.get('#'), found) ||
    matchBelow(children.get(level), levels, depth + 1, found) ||
    matchBelow(children.get('+'), levels, depth + 1, found)
  )
}

/** True when the search can stop. */
function collect<Value>(node: TrieNode<Value> | undefined, found: Value[] | undefined): boolean {
  if (node?.value === undefined) return false
  found?.push(node.value)
  return found === undefined
}
