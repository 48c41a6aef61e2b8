// SPDX-License-Identifier: Apache-2.0
// Compiles schemas together with their references, in slices between which the event loop runs, and caches the stored ones in bounded memory.

import type { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Compilation, CompiledSchema, SchemaCompiler, UsedSchema } from '#schema'
import { SCHEMA_LANGUAGES, type SchemaType } from '#schema'
import { demandReadable, type SchemaSource } from './schema-identity.ts'
import type { SchemaVersion, SchemaVersions } from './schema-versions.ts'

/** The limit on a schema's direct and transitive references. */
export const REFERENCES_MAX = 100
const REFERRED_BYTES_MAX = 256 * 1024

// In the weight that a Compilation yields.
const MIB = 1024 * 1024
const SLICE_WEIGHT = MIB / 8
const SCHEMA_WEIGHT_MAX = 32 * MIB
const CACHE_WEIGHT_MAX = 96 * MIB
/** How much the check of one payload may compile. Enough for all versions of an ordinary subject. */
export const INLINE_WEIGHT_MAX = MIB

const NOT_READY = 'the schema is not ready yet'

/** A compilation and its progress. */
class CompileJob {
  readonly #steps: Compilation<CompiledSchema>
  weight = 0
  /** A string says why the schema is unusable. Undefined until the job is done. */
  result: CompiledSchema | string | undefined

  constructor(steps: Compilation<CompiledSchema>) {
    this.#steps = steps
  }

  /** Runs until the job is done or has gained `allowance`. Returns the weight gained. */
  advance(allowance: number): number {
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
    return this.weight - before
  }
}

export class CompiledSchemas {
  readonly #versions: SchemaVersions
  readonly #share: LoopShare
  readonly #isInUse: (subject: string) => boolean
  readonly #compilers = new Map<SchemaType, SchemaCompiler | string>()
  /** By schema id, oldest first. */
  readonly #cache = new Map<number, CompileJob>()
  #cachedWeight = 0
  /** Ids of the schemas that a payload needed before they were compiled. */
  readonly #overdue = new Set<number>()
  /** One background job at a time bounds the memory of unfinished ones. */
  readonly #slots = new Semaphore(1)

  /** `isInUse`: whether payloads are checked against a subject. Its schemas are evicted last. */
  constructor(versions: SchemaVersions, share: LoopShare, isInUse: (subject: string) => boolean) {
    this.#versions = versions
    this.#share = share
    this.#isInUse = isInUse
  }

  /** Forgets erased schemas, and loads the languages of the others. */
  async update(): Promise<void> {
    const { byId, types } = this.#versions
    for (const id of this.#cache.keys()) if (!byId.has(id)) this.#evict(id)
    await Promise.all([...types].map((type) => this.#load(type)))
  }

  /** Why the version is unusable, as far as that is known without compiling. */
  problemOf({ id, type }: SchemaVersion): string | undefined {
    const result = this.#cache.get(id)?.result ?? (this.#overdue.has(id) ? NOT_READY : this.#compilers.get(type))
    return typeof result === 'string' ? result : undefined
  }

  cached({ id }: SchemaVersion): CompiledSchema | undefined {
    const result = this.#cache.get(id)?.result
    return typeof result === 'string' ? undefined : result
  }

  /** The schemas that one refers to, in dependency order. Throws if one is missing or they are too large. */
  usedBy(source: SchemaSource): readonly UsedSchema[] {
    const used: UsedSchema[] = []
    this.#collect(source, new Set(), used)
    if (used.reduce((sum, { text }) => sum + text.length, 0) > REFERRED_BYTES_MAX)
      throw new Error(`the schemas that it refers to have more than ${REFERRED_BYTES_MAX} bytes`)
    return used
  }

  /** For callers that cannot wait: compiles what `allowance` covers, and the rest in the background. A string says why there is no schema. */
  now(version: SchemaVersion, allowance: { weight: number }): CompiledSchema | string {
    const { id } = version
    const known = this.#cache.get(id)?.result
    if (known !== undefined || this.#overdue.has(id)) return known ?? NOT_READY
    const compile = this.#compilers.get(version.type)
    if (typeof compile === 'string') return compile
    if (compile !== undefined) {
      const job = this.#jobOf(version, compile)
      allowance.weight -= this.#advance(job, allowance.weight, id)
      if (job.result !== undefined) return job.result
    }
    this.#overdue.add(id)
    void this.of(version).finally(() => this.#overdue.delete(id))
    return NOT_READY
  }

  /** A string says why the version is unusable. */
  async of(version: SchemaVersion): Promise<CompiledSchema | string> {
    const compile = await this.#load(version.type)
    if (typeof compile === 'string') return compile
    const job = this.#jobOf(version, compile)
    return job.result ?? (await this.#finish(job, version.id))
  }

  /** Caches nothing. Rejects with configInvalid, tooLarge and notReady. */
  async compile(source: SchemaSource): Promise<CompiledSchema> {
    demandReadable(source.schema)
    const compile = await this.#load(source.type)
    if (typeof compile === 'string') throw new PlatformError(ERROR_CODES.notReady, compile)
    const compiled = await this.#finish(new CompileJob(this.#stepsOf(source, compile)))
    if (typeof compiled === 'string') throw new PlatformError(ERROR_CODES.configInvalid, compiled)
    return compiled
  }

  /** A string says why the import failed; the next call tries again. */
  async #load(type: SchemaType): Promise<SchemaCompiler | string> {
    const known = this.#compilers.get(type)
    const compile = typeof known === 'function' ? known : await SCHEMA_LANGUAGES[type].load().catch(messageOf)
    this.#compilers.set(type, compile)
    return compile
  }

  #jobOf(version: SchemaVersion, compile: SchemaCompiler): CompileJob {
    const job = this.#cache.get(version.id) ?? new CompileJob(this.#stepsOf(version, compile))
    if (this.#versions.byId.has(version.id)) this.#cache.set(version.id, job)
    return job
  }

  #finish(job: CompileJob, id?: number): Promise<CompiledSchema | string> {
    return this.#slots.run(async () => {
      while (job.result === undefined) {
        await this.#share.enter()
        this.#advance(job, SLICE_WEIGHT, id)
      }
      return job.result
    })
  }

  #advance(job: CompileJob, allowance: number, id: number | undefined): number {
    const gained = job.advance(allowance)
    if (id !== undefined && this.#cache.get(id) === job) {
      this.#cachedWeight += gained
      this.#shrink((other) => other !== id && !this.#versions.byId.get(other)?.some(({ subject }) => this.#isInUse(subject)))
      this.#shrink((other) => other !== id)
    }
    return gained
  }

  #shrink(mayEvict: (id: number) => boolean): void {
    for (const id of this.#cache.keys()) {
      if (this.#cachedWeight <= CACHE_WEIGHT_MAX) return
      if (mayEvict(id)) this.#evict(id)
    }
  }

  #evict(id: number): void {
    this.#cachedWeight -= this.#cache.get(id)?.weight ?? 0
    this.#cache.delete(id)
  }

  *#stepsOf(source: SchemaSource, compile: SchemaCompiler): Compilation<CompiledSchema> {
    return yield* compile(source.schema, this.usedBy(source))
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
