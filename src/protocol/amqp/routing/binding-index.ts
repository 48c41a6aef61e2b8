// SPDX-License-Identifier: Apache-2.0
// The bindings of one exchange, indexed for its type.
import { stringOf } from '../codec/field-table.ts'
import { peekHeaders } from '../codec/properties.ts'
import type { AmqpMessage } from '../message.ts'
import { canonicalEntry } from '../topology/canonical-field.ts'
import type { Binding, Exchange } from '../topology/model.ts'
import { MultiMap } from '../topology/multi-map.ts'
import { ConsistentHashIndex } from './consistent-hash.ts'
import { routingKeysOf } from './extra-keys.ts'
import { TopicMatcher } from './topic-matcher.ts'

export interface BindingIndex {
  add(binding: Binding): void
  delete(binding: Binding): void
  /** Fills the empty array `found` with the matching bindings. Returns the steps taken, and may give up once they exceed `stepsMax`. */
  match(message: AmqpMessage, found: Binding[], stepsMax: number): number
}

class DirectIndex implements BindingIndex {
  readonly #bindings = new MultiMap<string, Binding>()

  add(binding: Binding): void {
    this.#bindings.add(binding.routingKey, binding)
  }

  delete(binding: Binding): void {
    this.#bindings.delete(binding.routingKey, binding)
  }

  match(message: AmqpMessage, found: Binding[], stepsMax: number): number {
    const keys = routingKeysOf(message)
    for (const key of keys) {
      if (found.length > stepsMax) break
      for (const binding of this.#bindings.get(key)) found.push(binding)
    }
    return keys.length + found.length
  }
}

class FanoutIndex extends Set<Binding> implements BindingIndex {
  match(_message: AmqpMessage, found: Binding[]): number {
    for (const binding of this) found.push(binding)
    return found.length
  }
}

class TopicIndex implements BindingIndex {
  readonly #matcher = new TopicMatcher<Binding>()

  add(binding: Binding): void {
    this.#matcher.add(binding.routingKey, binding)
  }

  delete(binding: Binding): void {
    this.#matcher.delete(binding.routingKey, binding)
  }

  match(message: AmqpMessage, found: Binding[], stepsMax: number): number {
    let steps = 0
    for (const key of routingKeysOf(message)) {
      if (steps + found.length > stepsMax) break
      steps += this.#matcher.match(key, found, stepsMax - steps)
    }
    return steps + found.length
  }
}

/** A binding argument without a value requires only that the header is present. */
const PRESENT = { type: 'void', value: null } as const
/** Every message meets this condition. */
const ALWAYS = ''

/** An inverted index from conditions to bindings, so a message pays only for the conditions that it meets. */
class HeadersIndex implements BindingIndex {
  readonly #byCondition = new MultiMap<string, Binding>()
  /** How many of its conditions each binding needs. */
  readonly #required = new Map<Binding, number>()

  add(binding: Binding): void {
    const { conditions, required } = ruleOf(binding)
    this.#required.set(binding, required)
    for (const condition of conditions) this.#byCondition.add(condition, binding)
  }

  delete(binding: Binding): void {
    this.#required.delete(binding)
    for (const condition of ruleOf(binding).conditions) this.#byCondition.delete(condition, binding)
  }

  match({ properties }: AmqpMessage, found: Binding[], stepsMax: number): number {
    const met = new Set([ALWAYS])
    for (const [name, field] of peekHeaders(properties) ?? []) met.add(canonicalEntry(name, field)).add(canonicalEntry(name, PRESENT))
    const counts = new Map<Binding, number>()
    let steps = properties.length
    for (const condition of met) {
      for (const binding of this.#byCondition.get(condition)) {
        const count = (counts.get(binding) ?? 0) + 1
        counts.set(binding, count)
        if (count === this.#required.get(binding)) found.push(binding)
        if (++steps > stepsMax) return steps
      }
    }
    return steps
  }
}

function ruleOf({ arguments: table }: Binding): { readonly conditions: readonly string[]; readonly required: number } {
  const kind = stringOf(table.get('x-match')) ?? 'all'
  const conditions = [...table]
    .filter(([name]) => name !== 'x-match' && (kind.endsWith('-with-x') || !name.startsWith('x-')))
    .map(([name, field]) => canonicalEntry(name, field))
  if (kind.startsWith('any')) return { conditions, required: 1 }
  return conditions.length === 0 ? { conditions: [ALWAYS], required: 1 } : { conditions, required: conditions.length }
}

const INDEXES = { direct: DirectIndex, fanout: FanoutIndex, topic: TopicIndex, headers: HeadersIndex }

export const createBindingIndex = (exchange: Exchange): BindingIndex =>
  exchange.routingType === 'x-consistent-hash' ? new ConsistentHashIndex(exchange) : new INDEXES[exchange.routingType]()
