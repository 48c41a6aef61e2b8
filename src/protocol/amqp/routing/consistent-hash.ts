// SPDX-License-Identifier: Apache-2.0
// The bindings of an x-consistent-hash exchange, whose keys are weights. Weighted rendezvous hashing picks one destination per message.
// The choice depends only on the destinations' names and weights, so all nodes agree, and adding or removing a destination moves no
// key between the others (D-1980).
import { crc32c } from '#base/binary/crc32c'
import { rendezvousScore } from '#base/rendezvous'
import { stringOf } from '../codec/field-table.ts'
import { decodeProperties, peekHeaders } from '../codec/properties.ts'
import type { AmqpMessage } from '../message.ts'
import { canonicalEntry } from '../topology/canonical-field.ts'
import { type Binding, type Exchange, HASH_PROPERTIES, type Queue } from '../topology/model.ts'

interface Member {
  readonly seed: number
  /** Oldest first. As in RabbitMQ, further bindings of a destination do not change its weight. */
  readonly bindings: readonly Binding[]
  readonly weight: number
}

export class ConsistentHashIndex {
  readonly #members = new Map<Queue | Exchange, Member>()
  readonly #keyOf: (message: AmqpMessage) => string

  constructor(exchange: Exchange) {
    this.#keyOf = hashKeyReader(exchange)
  }

  add(binding: Binding): void {
    const others = this.#members.get(binding.destination)?.bindings ?? []
    this.#set(
      binding.destination,
      [...others, binding].sort((a, b) => a.revision - b.revision),
    )
  }

  delete(binding: Binding): void {
    this.#set(binding.destination, this.#members.get(binding.destination)?.bindings.filter((other) => other !== binding) ?? [])
  }

  match(message: AmqpMessage, found: Binding[]): number {
    const hash = crc32c(Buffer.from(this.#keyOf(message)))
    let chosen: Member | undefined
    let highest = 0
    for (const member of this.#members.values()) {
      const score = rendezvousScore(hash, member.seed, member.weight)
      if (score <= highest) continue
      highest = score
      chosen = member
    }
    if (chosen !== undefined) found.push(chosen.bindings[0] as Binding)
    return message.properties.length + this.#members.size
  }

  #set(destination: Queue | Exchange, bindings: readonly Binding[]): void {
    const [oldest] = bindings
    const seed = crc32c(Buffer.from(`${destination.kind} ${destination.name}`))
    if (oldest === undefined) this.#members.delete(destination)
    else this.#members.set(destination, { seed, bindings, weight: Number(oldest.routingKey) })
  }
}

/** Messages that lack the hashed header or property share one key. */
function hashKeyReader({ arguments: table }: Exchange): (message: AmqpMessage) => string {
  const header = stringOf(table.get('hash-header'))
  const property = HASH_PROPERTIES.get(stringOf(table.get('hash-property')) ?? '')
  if (property !== undefined) return ({ properties }) => String(decodeProperties(properties)[property] ?? '')
  if (header === undefined) return ({ routingKey }) => routingKey
  return ({ properties }) => {
    const field = peekHeaders(properties)?.get(header)
    return field === undefined ? '' : canonicalEntry('', field)
  }
}
