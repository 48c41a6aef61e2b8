// SPDX-License-Identifier: Apache-2.0
// Parses schemas in order to store, compare and serialize them. Unlike compiling, that works for every valid schema. Nothing is cached,
// because clients ask once and remember the answer.
import type { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import {
  type ComparisonRules,
  type Compilation,
  isDescriptor,
  LimitExceeded,
  type NormalForm,
  type ParsedSchema,
  SCHEMA_LANGUAGES,
  WorkBudget,
} from '#schema'
import { CompileJob, SLICE_WEIGHT, stepsOf } from './compile-job.ts'
import { identityOf, referenceKey, type SchemaSource } from './schema-identity.ts'
import type { Compatibility } from './schema-setting.ts'
import type { SchemaVersion, VersionLookup } from './schema-versions.ts'

export interface Equivalence {
  /** Whether the order of declarations and the spelling of type names are ignored. */
  readonly normalizes: boolean
  /** Whether a text equals a descriptor with the same encoding. */
  readonly crossesForms: boolean
}

export class ParsedSchemas {
  readonly #versions: VersionLookup
  readonly #share: LoopShare
  /** One job at a time bounds the memory of unfinished ones. */
  readonly #slots = new Semaphore(1)

  constructor(versions: VersionLookup, share: LoopShare) {
    this.#versions = versions
    this.#share = share
  }

  /** Rejects with configInvalid and notReady. */
  async parse(source: SchemaSource, lookup?: VersionLookup): Promise<ParsedSchema> {
    return await this.#withParsed(source, async (result) => demandValid(result), lookup)
  }

  /** A Protobuf schema as a file descriptor in base64; any other as its text. Rejects like `parse`. */
  async serialize(source: SchemaSource): Promise<string> {
    if (source.type !== 'protobuf') return source.schema
    return await this.#withParsed(source, async (result) => (await this.#inSlices(demandValid(result).serialize?.())) ?? source.schema)
  }

  /** A Protobuf descriptor as .proto text. Any other schema, and a descriptor that text cannot express, as it is. Rejects with notReady. */
  async print(source: SchemaSource): Promise<string> {
    if (!hasDescriptor(source)) return source.schema
    const text = await this.#withParsed(source, (result) => this.#inSlices(typeof result === 'string' ? undefined : result.print?.()))
    return text ?? source.schema
  }

  /** The descriptor for which `print` gives this text, which clients register again after they have fetched it. */
  async findPrinted(source: SchemaSource, candidates: readonly SchemaVersion[]): Promise<SchemaVersion | undefined> {
    if (source.type !== 'protobuf' || hasDescriptor(source)) return undefined
    let identity: string | undefined
    for (const candidate of candidates.filter(hasDescriptor)) {
      identity ??= identityOf(source)
      if (identityOf({ ...candidate, schema: await this.print(candidate) }) === identity) return candidate
    }
    return undefined
  }

  /** The first candidate with the same normal form. Only Protobuf has one. */
  async findEquivalent(
    source: SchemaSource,
    candidates: readonly SchemaVersion[],
    { normalizes, crossesForms }: Equivalence,
  ): Promise<SchemaVersion | undefined> {
    const wanted = source.type === 'protobuf' && (normalizes || crossesForms) ? await this.#normalFormOf(source) : undefined
    if (wanted === undefined) return undefined
    const references = referenceKey(source.references)
    for (const candidate of candidates) {
      if (candidate.type !== source.type || referenceKey(candidate.references) !== references) continue
      const form = await this.#normalFormOf(candidate)
      if (form?.encoding !== wanted.encoding) continue
      if (form.isSerialized === wanted.isSerialized ? normalizes && form.complete === wanted.complete : crossesForms) return candidate
    }
    return undefined
  }

  /** Why `added` may not follow `before`, which is of the same language. */
  async obstacleBetween(
    before: SchemaSource,
    added: ParsedSchema,
    level: Compatibility,
    rules: ComparisonRules,
    lookup: VersionLookup,
  ): Promise<string | undefined> {
    const earlier = await this.#withParsed(before, async (result) => result, lookup)
    if (typeof earlier === 'string') return earlier
    const compare = async (writer: ParsedSchema, reader: ParsedSchema): Promise<string | undefined> => {
      await this.#share.enter()
      return writer.obstacleFor(reader, new WorkBudget(), rules)
    }
    try {
      const backward = level.startsWith('forward') ? undefined : await compare(earlier, added)
      if (backward !== undefined) return `it cannot read the data of the earlier version: ${backward}`
      const forward = level.startsWith('backward') ? undefined : await compare(added, earlier)
      return forward && `the earlier version cannot read its data: ${forward}`
    } catch (error) {
      if (error instanceof LimitExceeded) return `the schemas are too large to be compared: ${error.message}`
      throw error
    }
  }

  #normalFormOf(source: SchemaSource): Promise<NormalForm | undefined> {
    return this.#withParsed(source, (result) => this.#inSlices(typeof result === 'string' ? undefined : result.normalForm?.()))
  }

  /** For work on a parsed schema, whose size is already limited. */
  async #inSlices<Result>(steps: Compilation<Result> | undefined): Promise<Result | undefined> {
    if (steps === undefined) return undefined
    for (;;) {
      await this.#share.enter()
      for (let weight = 0; weight < SLICE_WEIGHT; ) {
        const step = steps.next()
        if (step.done) return step.value
        weight += step.value
      }
    }
  }

  /** `use` ends before the next job begins. A string tells it why the schema is invalid. */
  async #withParsed<Result>(
    source: SchemaSource,
    use: (result: ParsedSchema | string) => Promise<Result>,
    lookup = this.#versions,
  ): Promise<Result> {
    const parse = await SCHEMA_LANGUAGES[source.type].loadParser().catch(messageOf)
    if (typeof parse === 'string') throw new PlatformError(ERROR_CODES.notReady, parse)
    const job = new CompileJob(stepsOf(source, lookup, parse))
    return await this.#slots.run(async () => {
      while (job.result === undefined) {
        await this.#share.enter()
        job.advance(SLICE_WEIGHT)
      }
      return await use(job.result)
    })
  }
}

const hasDescriptor = ({ type, schema }: SchemaSource): boolean => type === 'protobuf' && isDescriptor(schema)

function demandValid(result: ParsedSchema | string): ParsedSchema {
  if (typeof result === 'string') throw new PlatformError(ERROR_CODES.configInvalid, result)
  return result
}
