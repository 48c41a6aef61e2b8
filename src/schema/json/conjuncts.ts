// SPDX-License-Identifier: Apache-2.0
// Flattens a JSON Schema for comparison into conjuncts, all of which a payload must satisfy. `$ref` and `allOf` disappear.
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import type { WorkBudget } from '../work-budget.ts'
import type { SchemaIndex, Target } from './schema-index.ts'
import { isConstraint, syntaxOf } from './vocabulary.ts'

/** A subschema, with what is needed to resolve its references. */
export interface Located extends Target {
  readonly index: SchemaIndex
}

/** The constraining keywords of one subschema. Their syntax is valid, `type` is a list, and `const` is an `enum`. */
export interface Constraints {
  readonly kind: 'constraints'
  readonly keywords: ValueObject
  readonly source: Located
}

export interface Union {
  readonly kind: 'anyOf' | 'oneOf'
  readonly branches: readonly Located[]
}

export type Conjunct = Constraints | Union

export const listOf = (value: Value | undefined): readonly Value[] => (Array.isArray(value) ? value : value === undefined ? [] : [value])

/** An absent subschema accepts everything. */
export const childOf = ({ index, resource }: Located, schema: Value = true): Located => ({
  schema,
  index,
  resource: index.resourceOf(schema, resource),
})

/** A subschema's own conjuncts, and the subschemas whose conjuncts it includes. */
interface Level {
  readonly own: readonly Conjunct[]
  readonly included: readonly Located[]
}

/** Reads each subschema once, so all references to a definition yield the same conjuncts. */
export class Flattener {
  readonly #budget: WorkBudget
  readonly #levels = new Map<Value, Level>()

  constructor(budget: WorkBudget) {
    this.#budget = budget
  }

  /** Never empty. The schema `false` has an empty list of types. */
  flatten(root: Located): readonly Conjunct[] {
    const conjuncts: Conjunct[] = []
    const parts = new Map([[root.schema, root]])
    for (const part of parts.values()) {
      const level = this.#levels.get(part.schema) ?? levelOf(part, this.#budget)
      this.#levels.set(part.schema, level)
      this.#budget.spend(30 + 5 * level.included.length)
      conjuncts.push(...level.own)
      for (const other of level.included) parts.set(other.schema, other)
    }
    return conjuncts.length > 0 ? conjuncts : [{ kind: 'constraints', keywords: {}, source: root }]
  }
}

function levelOf(source: Located, budget: WorkBudget): Level {
  const { allOf, anyOf, oneOf, $ref, ...keywords } = constraintsOf(source, budget)
  const childrenOf = (list: Value | undefined): Located[] => listOf(list).map((schema) => childOf(source, schema))
  const included = childrenOf(allOf)
  if (typeof $ref === 'string') {
    budget.spend(20 + $ref.length)
    const target = source.index.lookUp($ref, source.resource)
    if (target === undefined) keywords['$ref'] = $ref
    else included.push({ ...target, index: source.index })
  }
  const own: Conjunct[] = Object.keys(keywords).length > 0 ? [{ kind: 'constraints', keywords, source }] : []
  if (anyOf !== undefined) own.push({ kind: 'anyOf', branches: childrenOf(anyOf) })
  if (oneOf !== undefined) own.push({ kind: 'oneOf', branches: childrenOf(oneOf) })
  return { own, included }
}

function constraintsOf({ schema, resource: { draft } }: Located, budget: WorkBudget): Record<string, Value> {
  if (!isValueObject(schema)) return schema === false ? { type: [] } : {}
  const found: Record<string, Value> = {}
  budget.spend(30)
  // Draft 4 ignores the siblings of `$ref`.
  for (const keyword of draft === 4 && '$ref' in schema ? ['$ref'] : Object.keys(schema)) {
    const value = schema[keyword] as Value
    budget.spend(5)
    if (!isConstraint(keyword, draft)) continue
    budget.spend(3 * (isValueObject(value) ? Object.values(value).flat() : listOf(value)).length)
    if (syntaxOf(keyword, draft)?.accepts(value)) found[keyword] = value
  }
  const { type, nullable, const: only, ...keywords } = found
  if (type !== undefined) keywords['type'] = [...new Set([...listOf(type), ...(nullable ? ['null'] : [])])]
  if (only !== undefined) keywords['enum'] = [only]
  return keywords
}
