// SPDX-License-Identifier: Apache-2.0
// Compiles schemas for validation and decoding, and caches them in bounded memory. Those that validate topics are pinned in the cache.

import type { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { CompiledSchema, SchemaCompiler } from '#schema'
import { SCHEMA_LANGUAGES, type SchemaType } from '#schema'
import { CompileJob, MIB, SLICE_WEIGHT, stepsOf } from './compile-job.ts'
import type { SchemaSource } from './schema-identity.ts'
import type { SchemaVersion, SchemaVersions, VersionLookup } from './schema-versions.ts'

const CACHE_WEIGHT_MAX = 96 * MIB
const CACHE_FULL = `the schemas that validate topics take at most ${CACHE_WEIGHT_MAX / MIB} MiB when compiled: delete old versions`

type Job = CompileJob<CompiledSchema>

/** A failed job holds no memory. */
const weightOf = (job: Job | undefined): number => (job === undefined || typeof job.result === 'string' ? 0 : job.weight)

export class CompiledSchemas {
  readonly #versions: SchemaVersions
  readonly #share: LoopShare
  readonly #isInUse: (subject: string) => boolean
  readonly #compilers = new Map<SchemaType, SchemaCompiler | string>()
  /** By schema id, oldest first. */
  readonly #cache = new Map<number, Job>()
  #cachedWeight = 0
  /** Ids of the schemas that could not be pinned. Payloads do not compile them, or they would evict each other without end. */
  readonly #overflow = new Set<number>()
  /** One background job at a time bounds the memory of unfinished ones. */
  readonly #slots = new Semaphore(1)

  /** `isInUse`: whether payloads are checked against a subject. */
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

  /** Gives the schemas that did not fit another chance, after those in use have changed. */
  retryOverflow(): void {
    for (const id of this.#overflow) this.#evict(id)
    this.#overflow.clear()
  }

  /** Why the version is unusable, as far as that is known without compiling. */
  problemOf({ id, type }: SchemaVersion): string | undefined {
    const result = this.#cache.get(id)?.result ?? (this.#overflow.has(id) ? CACHE_FULL : this.#compilers.get(type))
    return typeof result === 'string' ? result : undefined
  }

  cached({ id }: SchemaVersion): CompiledSchema | undefined {
    const result = this.#cache.get(id)?.result
    return typeof result === 'string' ? undefined : result
  }

  /** For callers that cannot wait: finishes the compilation without yielding. A string says why there is no schema. */
  now(version: SchemaVersion): CompiledSchema | string {
    const { id, type } = version
    const known = this.#cache.get(id)?.result
    if (known !== undefined || this.#overflow.has(id)) return known ?? CACHE_FULL
    const compile = this.#compilers.get(type) ?? `the support for ${type} is still loading`
    if (typeof compile === 'string') return compile
    const job = this.#jobOf(version, compile)
    while (job.result === undefined) this.#advance(job, MIB, id)
    return job.result
  }

  /** Why these versions cannot begin to validate topics. Compiles them without yielding, if their language is loaded. */
  obstacleToPinning(versions: readonly SchemaVersion[]): string | undefined {
    let free = this.#unpinnedCapacity()
    for (const version of versions.filter(({ type }) => this.#compilers.has(type))) {
      const compiled = this.now(version)
      if (typeof compiled === 'string') return `version ${version.version}: ${compiled}`
      if (!this.#isPinned(version.id)) free -= weightOf(this.#cache.get(version.id))
      if (free < 0) return CACHE_FULL
    }
    return undefined
  }

  /** A string says why the version is unusable. */
  async of(version: SchemaVersion): Promise<CompiledSchema | string> {
    const compile = await this.#load(version.type)
    if (typeof compile === 'string') return compile
    const job = this.#jobOf(version, compile)
    return job.result ?? (await this.#finish(job, version.id))
  }

  /** Why a schema could not validate payloads as a version of the subject. Caches nothing. Rejects with notReady. */
  async obstacleToAdding(subject: string, source: SchemaSource, versions: VersionLookup): Promise<string | undefined> {
    const compile = await this.#load(source.type)
    if (typeof compile === 'string') throw new PlatformError(ERROR_CODES.notReady, compile)
    const job = new CompileJob(stepsOf(source, versions, compile))
    const compiled = await this.#finish(job)
    if (typeof compiled === 'string') return compiled
    return this.#isInUse(subject) && job.weight > this.#unpinnedCapacity() ? CACHE_FULL : undefined
  }

  /** A string says why the import failed; the next call tries again. */
  async #load(type: SchemaType): Promise<SchemaCompiler | string> {
    const known = this.#compilers.get(type)
    const compile = typeof known === 'function' ? known : await SCHEMA_LANGUAGES[type].load().catch(messageOf)
    this.#compilers.set(type, compile)
    return compile
  }

  #jobOf(version: SchemaVersion, compile: SchemaCompiler): Job {
    const job = this.#cache.get(version.id) ?? new CompileJob(stepsOf(version, this.#versions, compile))
    if (this.#versions.byId.has(version.id)) this.#cache.set(version.id, job)
    return job
  }

  #finish(job: Job, id?: number): Promise<CompiledSchema | string> {
    return this.#slots.run(async () => {
      while (job.result === undefined) {
        await this.#share.enter()
        this.#advance(job, SLICE_WEIGHT, id)
      }
      return job.result
    })
  }

  #advance(job: Job, allowance: number, id: number | undefined): void {
    const before = weightOf(job)
    job.advance(allowance)
    if (id === undefined || this.#cache.get(id) !== job) return
    this.#cachedWeight += weightOf(job) - before
    for (const other of this.#cache.keys()) {
      if (this.#cachedWeight <= CACHE_WEIGHT_MAX) return
      if (other !== id && !this.#isPinned(other)) this.#evict(other)
    }
    if (this.#cachedWeight > CACHE_WEIGHT_MAX && this.#isPinned(id)) this.#overflow.add(id)
  }

  #isPinned(id: number): boolean {
    return (
      !this.#overflow.has(id) && (this.#versions.byId.get(id) ?? []).some(({ subject, isDeleted }) => !isDeleted && this.#isInUse(subject))
    )
  }

  #unpinnedCapacity(): number {
    return [...this.#cache].reduce((free, [id, job]) => free - (this.#isPinned(id) ? weightOf(job) : 0), CACHE_WEIGHT_MAX)
  }

  #evict(id: number): void {
    this.#cachedWeight -= weightOf(this.#cache.get(id))
    this.#cache.delete(id)
  }
}
