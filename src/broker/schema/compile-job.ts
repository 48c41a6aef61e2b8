// SPDX-License-Identifier: Apache-2.0
// Parses or compiles one schema together with its references, in slices and within a memory limit.
import { messageOf } from '#base/error'
import type { Compilation, SchemaCompiler, UsedSchema } from '#schema'
import type { SchemaSource } from './schema-identity.ts'
import type { VersionLookup } from './schema-versions.ts'

export const MIB = 1024 * 1024
/** The limit on a schema's direct and transitive references. */
export const REFERENCES_MAX = 100
const REFERRED_BYTES_MAX = MIB

// In the weight that a Compilation yields.
export const SLICE_WEIGHT = MIB / 8
const SCHEMA_WEIGHT_MAX = 32 * MIB

/** A compilation and its progress. */
export class CompileJob<Result extends object> {
  readonly #steps: Compilation<Result>
  weight = 0
  /** A string says why the schema is unusable. Undefined until the job is done. */
  result: Result | string | undefined

  constructor(steps: Compilation<Result>) {
    this.#steps = steps
  }

  /** Runs until the job is done or has gained `allowance`. */
  advance(allowance: number): void {
    const before = this.weight
    try {
      while (this.result === undefined && this.weight - before < allowance) {
        const step = this.#steps.next()
        if (step.done) this.result = step.value
        else this.weight += step.value
        if (this.weight > SCHEMA_WEIGHT_MAX)
          this.#steps.throw(new Error(`compiled with its patterns and references, a schema takes at most ${SCHEMA_WEIGHT_MAX / MIB} MiB`))
      }
    } catch (error) {
      this.result = messageOf(error)
    }
  }
}

/** Resolves the references in the first step, so that a missing one fails the job. */
export function* stepsOf<Result>(source: SchemaSource, versions: VersionLookup, compile: SchemaCompiler<Result>): Compilation<Result> {
  return yield* compile(source.schema, usedBy(source, versions))
}

/** The schemas that one refers to, in dependency order. Of two with one name, the first counts. Throws if one is missing or they are too large. */
export function usedBy(source: SchemaSource, versions: VersionLookup): readonly UsedSchema[] {
  const used: UsedSchema[] = []
  const names = new Set<string>()
  const collect = ({ type, references }: SchemaSource): void => {
    for (const { name, subject, version } of references) {
      if (names.has(name)) continue
      if (names.add(name).size > REFERENCES_MAX) throw new Error(`it refers to more than ${REFERENCES_MAX} schemas`)
      const found = versions.find(subject, version)
      if (found?.type !== type) throw new Error(`reference '${name}': the subject '${subject}' has no version ${version} in ${type}`)
      collect(found)
      used.push({ name, text: found.schema })
    }
  }
  collect(source)
  if (used.reduce((sum, { text }) => sum + text.length, 0) > REFERRED_BYTES_MAX)
    throw new Error(`the schemas that it refers to have more than ${REFERRED_BYTES_MAX} bytes`)
  return used
}
