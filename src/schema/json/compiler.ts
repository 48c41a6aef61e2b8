// SPDX-License-Identifier: Apache-2.0
// Compiles the subschemas that are reachable from a root, each once and without recursion: time and memory are linear in the size of the documents.
import { must } from '#base/assert'
import { LinearRegex, REGEX_RULE } from '#base/text/linear-regex'
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { type Compilation, WEIGHT } from '../schema-language.ts'
import { APPLICATORS } from './applicators.ts'
import { ASSERTIONS } from './assertions.ts'
import type { DynamicAnchors, Subschema } from './evaluation.ts'
import type { KeywordCompiler, KeywordContext } from './keyword.ts'
import type { Resource, SchemaIndex, Target } from './schema-index.ts'
import { readKeyword } from './vocabulary.ts'

const KEYWORDS: ReadonlyMap<string, { readonly keyword: string; readonly compile: KeywordCompiler; readonly rank: number }> = new Map(
  Object.entries({ ...ASSERTIONS, ...APPLICATORS }).map(([keyword, compile], rank) => [keyword, { keyword, compile, rank }]),
)
const ALWAYS: Subschema = { checks: [], tracksEvaluated: false, dynamicAnchors: undefined }
const NEVER: Subschema = { ...ALWAYS, checks: [() => 'is not allowed'] }
/** What a compiled regular expression takes besides its instructions. */
const REGEX_WEIGHT = 8192

export class Compiler {
  readonly #index: SchemaIndex
  /** Also the work queue: iterating over a Map visits the entries that are added meanwhile. */
  readonly #subschemas = new Map<ValueObject, { readonly compiled: Subschema; readonly resource: Resource }>()
  readonly #dynamicAnchors = new Map<Resource, DynamicAnchors>()
  readonly #regexes = new Map<string, LinearRegex>()

  constructor(index: SchemaIndex) {
    this.#index = index
  }

  *compile(main: Resource): Compilation<Subschema> {
    const root = this.#enqueue({ schema: main.root, resource: main })
    for (const [schema, { compiled, resource }] of this.#subschemas) {
      const context = this.#contextOf(schema, resource)
      // Draft 4 ignores the siblings of `$ref`.
      const names = resource.draft === 4 && '$ref' in schema ? ['$ref'] : Object.keys(schema)
      if (names.includes('pattern')) yield this.#addRegex(context.sibling('pattern') as string)
      for (const pattern of Object.keys(context.sibling('patternProperties') ?? {})) yield this.#addRegex(pattern)
      const keywords = names.flatMap((name) => KEYWORDS.get(name) ?? []).sort((a, b) => a.rank - b.rank)
      compiled.checks = keywords.flatMap(({ keyword, compile }) => {
        const argument = context.sibling(keyword)
        return argument === undefined ? [] : (compile(argument as never, context) ?? [])
      })
      yield WEIGHT.element * Math.max(1, compiled.checks.length)
    }
    return root
  }

  #contextOf(schema: ValueObject, resource: Resource): KeywordContext {
    return {
      sibling: (keyword) => readKeyword(schema, keyword, resource.draft, '…'),
      subschema: (child: Value) => this.#enqueue({ schema: child, resource: this.#index.resourceOf(child, resource) }),
      reference: (uri) => this.#enqueue(this.#index.resolve(uri, resource)),
      regex: (pattern) => must(this.#regexes.get(pattern), 'patterns are compiled before their keywords'),
    }
  }

  #enqueue({ schema, resource }: Target): Subschema {
    if (!isValueObject(schema)) return schema === false ? NEVER : ALWAYS
    const dynamicAnchors = this.#dynamicAnchorsOf(resource)
    const known = this.#subschemas.get(schema)
    if (known !== undefined) return known.compiled
    const compiled = { checks: [], tracksEvaluated: 'unevaluatedProperties' in schema || 'unevaluatedItems' in schema, dynamicAnchors }
    this.#subschemas.set(schema, { compiled, resource })
    return compiled
  }

  #dynamicAnchorsOf(resource: Resource): DynamicAnchors | undefined {
    if (resource.dynamicAnchors.size > 0 && !this.#dynamicAnchors.has(resource)) {
      const anchors: DynamicAnchors = new Map()
      this.#dynamicAnchors.set(resource, anchors)
      for (const [name, schema] of resource.dynamicAnchors) anchors.set(name, this.#enqueue({ schema, resource }))
    }
    return this.#dynamicAnchors.get(resource)
  }

  /** Returns the weight that it adds. */
  #addRegex(pattern: string): number {
    if (this.#regexes.has(pattern)) return 0
    const regex = LinearRegex.compile(pattern)
    if (regex === undefined) throw new Error(`pattern ${pattern}: it can't be used; ${REGEX_RULE}`)
    this.#regexes.set(pattern, regex)
    return REGEX_WEIGHT + WEIGHT.element * (regex.size + pattern.length)
  }
}
