// SPDX-License-Identifier: Apache-2.0
// Makes schemas ready for use, with those that they refer to, and keeps the result for the stored ones.
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { demandReadable, type SchemaSource } from './schema-identity.ts'
import type { CompiledSchema, SchemaCompiler, UsedSchema } from './schema-language.ts'
import { SCHEMA_LANGUAGES, type SchemaType } from './schema-languages.ts'
import type { SchemaVersion, SchemaVersions } from './schema-versions.ts'

/** Of the schemas that one refers to, directly or through others. */
export const REFERENCES_MAX = 100
const REFERRED_BYTES_MAX = 256 * 1024

export class CompiledSchemas {
  readonly #versions: SchemaVersions
  /** What is needed for each language, or why it is not there. */
  readonly #compilers = new Map<SchemaType, SchemaCompiler | string>()
  /** A text says why there is none. */
  readonly #byId = new Map<number, CompiledSchema | string>()

  constructor(versions: SchemaVersions) {
    this.#versions = versions
  }

  /** Forgets the schemas that are erased, and loads the languages of the others. Rejects never: `of` tells what is missing. */
  async update(): Promise<void> {
    const { byId } = this.#versions
    for (const id of this.#byId.keys()) if (!byId.has(id)) this.#byId.delete(id)
    for (const type of new Set([...byId.values()].flat().map(({ type }) => type))) {
      if (typeof this.#compilers.get(type) === 'function') continue
      this.#compilers.set(type, await SCHEMA_LANGUAGES[type].load().catch(messageOf))
    }
  }

  /** A text says why the version can't be used. */
  of(version: SchemaVersion): CompiledSchema | string {
    const known = this.#byId.get(version.id)
    if (known !== undefined) return known
    const compile = this.#compilers.get(version.type) ?? 'the schema is not ready yet'
    if (typeof compile === 'string') return compile
    const compiled = this.#compiledOr(compile, version)
    this.#byId.set(version.id, compiled)
    return compiled
  }

  /** Keeps nothing. Rejects with configInvalid, tooLarge and platformUnsupported. */
  async compile(source: SchemaSource): Promise<CompiledSchema> {
    demandReadable(source.schema)
    const compile = await SCHEMA_LANGUAGES[source.type].load()
    this.#compilers.set(source.type, compile)
    const compiled = this.#compiledOr(compile, source)
    if (typeof compiled === 'string') throw new PlatformError(ERROR_CODES.configInvalid, compiled)
    return compiled
  }

  #compiledOr(compile: SchemaCompiler, source: SchemaSource): CompiledSchema | string {
    try {
      const used: UsedSchema[] = []
      this.#collect(source, new Set(), used)
      if (used.reduce((sum, { text }) => sum + text.length, 0) > REFERRED_BYTES_MAX)
        return `the schemas that it refers to have more than ${REFERRED_BYTES_MAX} bytes`
      return compile(source.schema, used)
    } catch (error) {
      return messageOf(error)
    }
  }

  /** Adds each schema behind those that it uses. Of two references with one name, the first counts. */
  #collect({ type, references }: SchemaSource, names: Set<string>, used: UsedSchema[]): void {
    for (const { name, subject, version } of references) {
      if (names.has(name)) continue
      if (names.add(name).size > REFERENCES_MAX) throw new Error(`it refers to more than ${REFERENCES_MAX} schemas`)
      const found = this.#versions.find(subject, version)
      if (found?.type !== type) throw new Error(`reference '${name}': the subject '${subject}' has no version ${version} in ${type}`)
      this.#collect(found, names, used)
      used.push({ name, text: found.schema })
    }
  }
}
