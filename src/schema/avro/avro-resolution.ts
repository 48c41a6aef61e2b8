// SPDX-License-Identifier: Apache-2.0
// Avro's schema resolution: whether a reader's schema can decode everything that a writer's schema encodes.
import { demandComparableDepth, type WorkBudget } from '../work-budget.ts'
import { type AvroRecord, type AvroType, nameOf } from './avro-types.ts'

/** By the writer's type. */
const PROMOTIONS: Partial<Record<AvroType['kind'], readonly AvroType['kind'][]>> = {
  int: ['long', 'float', 'double'],
  long: ['float', 'double'],
  float: ['double'],
  string: ['bytes'],
  bytes: ['string'],
}

export class Resolution {
  readonly #budget: WorkBudget
  /** By writer, then reader. A pair that is still being compared counts as compatible, which ends recursion. */
  readonly #verdicts = new Map<AvroRecord, Map<AvroRecord, string | undefined>>()

  constructor(budget: WorkBudget) {
    this.#budget = budget
  }

  /** The first incompatibility, if any. Throws LimitExceeded. */
  obstacle(writer: AvroType, reader: AvroType, depth = 0): string | undefined {
    this.#budget.spend(5)
    demandComparableDepth(depth)
    if (writer.kind === 'union') return writer.branches.map((branch) => this.obstacle(branch, reader, depth + 1)).find(Boolean)
    const candidates = reader.kind === 'union' ? reader.branches : [reader]
    let first: string | undefined
    for (const candidate of candidates) {
      this.#budget.spend(2 + (nameOf(writer).length >> 7))
      if (!isMatch(writer, candidate)) continue
      const obstacle = this.#obstacleWithin(writer, candidate, depth + 1)
      if (obstacle === undefined) return undefined
      first ??= obstacle
    }
    return first ?? `cannot read "${nameOf(writer)}" as "${nameOf(reader)}"`
  }

  #obstacleWithin(writer: AvroType, reader: AvroType, depth: number): string | undefined {
    if ('items' in writer && 'items' in reader) return this.obstacle(writer.items, reader.items, depth)
    if (writer.kind === 'fixed' && reader.kind === 'fixed' && writer.size !== reader.size)
      return `the size of ${nameOf(reader)} has changed`
    if (writer.kind === 'enum' && reader.kind === 'enum' && !reader.hasDefault) {
      this.#budget.spend(3 * writer.symbols.size)
      for (const symbol of writer.symbols) if (!reader.symbols.has(symbol)) return `${nameOf(reader)} has no symbol ${symbol}`
    }
    if (writer.kind !== 'record' || reader.kind !== 'record') return undefined
    this.#budget.spend(10)
    const verdicts = this.#verdicts.get(writer) ?? new Map<AvroRecord, string | undefined>()
    if (!verdicts.has(reader)) {
      this.#verdicts.set(writer, verdicts.set(reader, undefined))
      verdicts.set(reader, this.#obstacleInFields(writer, reader, depth))
    }
    return verdicts.get(reader)
  }

  #obstacleInFields(writer: AvroRecord, reader: AvroRecord, depth: number): string | undefined {
    for (const { name, aliases, type, hasDefault } of reader.fields.values()) {
      this.#budget.spend(30 + 10 * aliases.length)
      const [written, other] = new Set([name, ...aliases].flatMap((alias) => writer.fields.get(alias) ?? []))
      if (other !== undefined) return `ambiguous aliases for ${nameOf(writer)}.${name}`
      if (written === undefined && !hasDefault) return `no matching field for default-less ${nameOf(writer)}.${name}`
      const obstacle = written && this.obstacle(written.type, type, depth)
      if (obstacle !== undefined) return obstacle
    }
    return undefined
  }
}

function isMatch(writer: AvroType, reader: AvroType): boolean {
  if (writer.kind !== reader.kind) return PROMOTIONS[writer.kind]?.includes(reader.kind) === true
  if (!('name' in writer && 'name' in reader) || writer.name === undefined) return true
  return writer.unqualifiedName === reader.unqualifiedName || reader.aliases.has(writer.name)
}
