// SPDX-License-Identifier: Apache-2.0
// Chooses the stored schemas with which connectors and searches decode a payload.
import {
  type Candidates,
  type CompiledSchema,
  isPayloadFormat,
  type PayloadFormat,
  type SchemaCatalog,
  type SchemaRef,
  type SchemaText,
  withMessage,
} from '#schema'
import { usedBy } from './compile-job.ts'
import { type SchemaRegistry, VERSIONS_CHECKED } from './schema-registry.ts'
import type { SchemaVersion } from './schema-versions.ts'

const AUTO = 'auto'
const MESSAGE = /(?<=.#)[\w.]+$/

export interface SchemaTarget {
  readonly subject: string
  /** Set if only this version is used. */
  readonly pinned?: number
}

interface Choice extends SchemaTarget {
  readonly plain: readonly SchemaVersion[]
}

export class StoredSchemaCatalog implements SchemaCatalog {
  readonly #registry: SchemaRegistry
  readonly #subjectOf: (topic: string) => string | undefined

  /** `subjectOf` returns the schema in a topic's settings. */
  constructor(registry: SchemaRegistry, subjectOf: (topic: string) => string | undefined) {
    this.#registry = registry
    this.#subjectOf = subjectOf
  }

  formatOf(choice: string): PayloadFormat | undefined {
    return isPayloadFormat(choice) && this.#registry.isStarted && !this.#registry.subjects.has(choice) ? choice : undefined
  }

  async problemWith(choice: string): Promise<string | undefined> {
    const [schema, message] = this.#split(choice)
    if (schema === AUTO || isPayloadFormat(choice)) return undefined
    const resolved = this.#resolve(schema)
    if (typeof resolved === 'string') return resolved
    if (message === undefined) return undefined
    const compiled = await Promise.all(resolved.plain.map((version) => this.compile(version)))
    const narrowed = withMessage({ framed: undefined, plain: compiled.filter((one) => typeof one !== 'string'), message })
    return typeof narrowed === 'string' ? narrowed : undefined
  }

  /** The stored schema that the choice names, if any. */
  targetOf(choice: string): SchemaTarget | undefined {
    const [schema] = this.#split(choice)
    const resolved = schema === AUTO ? undefined : this.#resolve(schema)
    return typeof resolved === 'string' ? undefined : resolved
  }

  /** A subject's name may itself contain '#'. */
  messageOf(choice: string): string | undefined {
    const { isStarted, subjects } = this.#registry
    return isStarted && !subjects.has(choice) ? MESSAGE.exec(choice)?.[0] : undefined
  }

  /** An id also finds a deleted version, because stored messages outlive their schemas. */
  select(choice: string, topic: string, frameId: number | undefined): Candidates<SchemaRef> | string {
    if (!this.#registry.isStarted) return 'the schemas are not loaded yet'
    const [schema, message] = this.#split(choice)
    const name = schema === AUTO ? this.#subjectOf(topic) : schema
    const resolved = name === undefined ? undefined : this.#resolve(name)
    const withId = (frameId === undefined ? undefined : this.#registry.versions.byId.get(frameId)) ?? []
    if (typeof resolved === 'string') return schema === AUTO && withId.length > 0 ? { framed: withId[0], plain: [], message } : resolved
    return { framed: withId.find(({ subject }) => schema === AUTO || subject === resolved?.subject), plain: resolved?.plain ?? [], message }
  }

  compiled(version: SchemaRef): CompiledSchema | undefined {
    return this.#registry.compiled.cached(version as SchemaVersion)
  }

  compile(version: SchemaRef): Promise<CompiledSchema | string> {
    return this.#registry.compiled.of(version as SchemaVersion)
  }

  textOf(ref: SchemaRef): SchemaText {
    const version = ref as SchemaVersion
    return { serial: version.serial, type: version.type, text: version.schema, used: usedBy(version, this.#registry.versions) }
  }

  #split(choice: string): readonly [schema: string, message: string | undefined] {
    const message = this.messageOf(choice)
    return [message === undefined ? choice : choice.slice(0, -message.length - 1), message]
  }

  /** A subject's name may itself end in a colon and digits. */
  #resolve(choice: string): Choice | string {
    const { subjects } = this.#registry
    const versions = subjects.get(choice)?.versions
    if (versions !== undefined) return { subject: choice, plain: versions.slice(0, VERSIONS_CHECKED) }
    const [, subject = choice, number] = /^(.+):(\d{1,9})$/.exec(choice) ?? []
    if (!subjects.has(subject)) return `there is no schema '${subject}'`
    const pinned = subjects.get(subject)?.versions.find(({ version }) => version === Number(number))
    return pinned === undefined ? `the schema '${subject}' has no version ${number}` : { subject, pinned: pinned.version, plain: [pinned] }
  }
}
