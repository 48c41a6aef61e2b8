// SPDX-License-Identifier: Apache-2.0
// The schemas that the cluster keeps, as numbered versions of subjects: which versions may be added and deleted, and whether a payload fits.

import { CoalescedCall } from '#base/async/coalesced-call'
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { QuotaGuard } from '#contract/client/quota-guard'
import {
  type CompiledSchema,
  FRAME_BYTES,
  frameIdOf,
  LimitExceeded,
  PAYLOAD_BYTES_MAX,
  Payload,
  type PayloadError,
  payloadError,
  WorkBudget,
} from '#schema'
import { CompiledSchemas, INLINE_WEIGHT_MAX } from './compiled-schemas.ts'
import { identityOf, type SchemaSource } from './schema-identity.ts'
import { ALL_SUBJECTS, COMPATIBILITIES, type Compatibility, MODES, type Mode, SchemaSetting } from './schema-setting.ts'
import { type GivenNumbers, type SchemaVersion, SchemaVersions } from './schema-versions.ts'

export interface Subject {
  readonly name: string
  readonly compatibility: Compatibility
  /** The newest first, without the deleted ones. */
  readonly versions: readonly SchemaVersion[]
}

export interface AddOptions extends GivenNumbers {
  /** Which existing version may be returned for an identical schema: only the newest (default), or any. */
  readonly reuse?: 'newest' | 'any'
}

/** A payload without a schema id is tried against this many versions, newest first. */
export const VERSIONS_CHECKED = 16

export class SchemaRegistry {
  readonly versions: SchemaVersions
  readonly compatibility: SchemaSetting<Compatibility>
  readonly mode: SchemaSetting<Mode>
  readonly compiled: CompiledSchemas
  readonly #share: LoopShare
  readonly #quota: QuotaGuard | undefined
  readonly #subjects = new Map<string, Subject>()
  #inUse: ReadonlySet<string> = new Set()
  /** Compiles the subjects in use before their payloads arrive. */
  readonly #warmUp = new CoalescedCall(async () => {
    for (const subject of this.#inUse) await this.prepare(subject)
  })
  #isStarted = false

  constructor(tables: ClusterTables, clock: Clock, quota?: QuotaGuard) {
    this.#quota = quota
    quota?.countStored('schemas', () => this.#subjects.size)
    this.versions = new SchemaVersions(tables, clock)
    this.compatibility = new SchemaSetting<Compatibility>(tables, 'compatibility', COMPATIBILITIES)
    this.mode = new SchemaSetting<Mode>(tables, 'mode', MODES)
    this.#share = new LoopShare(clock)
    this.compiled = new CompiledSchemas(this.versions, this.#share, (subject) => this.#inUse.has(subject))
  }

  /** Resolves when payloads can be checked. */
  async start(): Promise<void> {
    await Promise.all([
      this.compatibility.follow((names) => this.#arrange(names.includes(ALL_SUBJECTS) ? this.versions.bySubject.keys() : names)),
      this.mode.follow(() => undefined),
    ])
    await this.versions.follow((names) => {
      this.#arrange(names)
      void this.compiled.update()
      if ([...names].some((name) => this.#inUse.has(name))) void this.#warmUp.join()
    })
    await Promise.all([this.compiled.update(), this.#warmUp.join()])
    this.#isStarted = true
  }

  /** The subjects that topics are checked against. */
  setInUse(subjects: readonly string[]): void {
    this.#inUse = new Set(subjects)
    void this.#warmUp.join()
  }

  /** Resolves when the versions that payloads of the subject are checked against have been compiled. */
  async prepare(subject: string): Promise<void> {
    for (const version of this.#subjects.get(subject)?.versions.slice(0, VERSIONS_CHECKED) ?? []) await this.compiled.of(version)
  }

  /** A Protobuf schema as a file descriptor in base64; any other as its text. Rejects with configInvalid. */
  async serialize(version: SchemaVersion): Promise<string> {
    if (version.type !== 'protobuf') return version.schema
    const compiled = await this.compiled.of(version)
    if (typeof compiled === 'string') throw new PlatformError(ERROR_CODES.configInvalid, compiled)
    await this.#share.enter()
    return compiled.serialize?.() ?? version.schema
  }

  /** The registry appears empty until it has started. */
  get isStarted(): boolean {
    return this.#isStarted
  }

  /** The subjects that have an undeleted version, by name. */
  get subjects(): ReadonlyMap<string, Subject> {
    return this.#subjects
  }

  /** Returns an error if the payload matches no version; undefined if it matches one or none is usable. */
  check(subject: string, bytes: Buffer, start: number, end: number): PayloadError | undefined {
    let first: PayloadError | undefined
    const versions = this.#subjects.get(subject)?.versions ?? []
    if (versions.length > 0 && end - start > PAYLOAD_BYTES_MAX) return payloadError('limit', `it has more than ${PAYLOAD_BYTES_MAX} bytes`)
    const id = frameIdOf(bytes, start, end)
    const named = id === undefined ? undefined : withId(versions, id)
    const payload = new Payload(bytes, start, end)
    const allowance = { weight: INLINE_WEIGHT_MAX }
    if (named !== undefined) {
      const compiled = this.compiled.now(named, allowance)
      if (typeof compiled === 'string') return undefined
      first = payload.from(start + FRAME_BYTES).checkAgainst(compiled.framed ?? compiled)
      // Otherwise it may be a plain value of Avro that begins with these bytes.
      if (first === undefined) return undefined
    }
    for (let at = 0; at < versions.length && at < VERSIONS_CHECKED; at++) {
      const compiled = this.compiled.now(versions[at] as SchemaVersion, allowance)
      if (typeof compiled === 'string') return undefined
      const found = payload.checkAgainst(compiled)
      if (found === undefined) return undefined
      // A version that was cut short might have matched: the limit is the reason to report.
      if (first === undefined || found.reason === 'limit') first = found
    }
    return first
  }

  /** Why payloads are not checked; undefined when they are. */
  obstacleOf(subject: string): string | undefined {
    const versions = this.#subjects.get(subject)?.versions
    if (versions === undefined) return `there is no schema '${subject}'`
    return versions
      .slice(0, VERSIONS_CHECKED)
      .map((version) => this.compiled.problemOf(version))
      .find((problem) => problem !== undefined)
  }

  /**
   * Adds a version, or returns an identical existing one. Rejects with configInvalid, conflict (incompatible), notPermitted (by the
   * mode), tooLarge or quotaExceeded.
   */
  async add(name: string, source: SchemaSource, options: AddOptions = {}): Promise<SchemaVersion> {
    await this.versions.catchUp()
    const compiled = await this.compiled.compile(source)
    for (;;) {
      const serial = this.versions.nextSerial
      const versions = this.#subjects.get(name)?.versions ?? []
      const same = await this.versions.findEqual(source, options.reuse === 'any' ? versions : versions.slice(0, 1))
      if (same !== undefined && (options.id ?? same.id) === same.id) return same
      this.demandWritable(name)
      this.#demandFree(name, source, options)
      if (!this.#subjects.has(name) && this.#quota?.admits('schemas') === false)
        throw new PlatformError(ERROR_CODES.quotaExceeded, this.#quota.refuse('schemas'))
      const obstacle = this.mode.of(name) === 'import' ? undefined : await this.#obstacleAmong(name, source, compiled)
      if (obstacle !== undefined) throw new PlatformError(ERROR_CODES.conflict, obstacle)
      const added = await this.versions.add(serial, name, source, options)
      if (added === undefined) continue
      // A topic may be given this schema next.
      await this.compiled.of(added)
      return added
    }
  }

  /**
   * Returns why a schema is incompatible with `before`, or by default with the versions that the subject's compatibility level
   * selects. Rejects if the schema is invalid.
   */
  async obstacleFor(name: string, source: SchemaSource, before?: SchemaVersion): Promise<string | undefined> {
    return await this.#obstacleAmong(name, source, await this.compiled.compile(source), before)
  }

  /** Deletes versions of a subject. Those that are not erased can still be found by their ids. Rejects with conflict while another version refers to one, and notPermitted. */
  async remove(name: string, versions: readonly SchemaVersion[], how: 'delete' | 'erase'): Promise<void> {
    this.demandRemovable(name, versions, how)
    for (const version of versions) await this.versions[how](version)
    if (!this.#subjects.has(name)) await Promise.all([this.compatibility.remove(name), this.mode.remove(name)])
  }

  demandRemovable(name: string, versions: readonly SchemaVersion[], how: 'delete' | 'erase'): void {
    this.demandWritable(name)
    const leaving = new Set(versions.map(({ serial }) => serial))
    const referrer = this.versions
      .referrersOf(name, versions)
      .find(({ serial, isDeleted }) => !leaving.has(serial) && (how === 'erase' || !isDeleted))
    if (referrer !== undefined)
      throw new PlatformError(ERROR_CODES.conflict, `version ${referrer.version} of '${referrer.subject}' refers to '${name}'`)
  }

  /** Throws notPermitted when the mode of the subject allows no changes. */
  demandWritable(name: string): void {
    if (this.mode.of(ALL_SUBJECTS) === 'readonly-override' || this.mode.of(name).startsWith('readonly'))
      throw new PlatformError(ERROR_CODES.notPermitted, `${name === ALL_SUBJECTS ? 'the registry' : `'${name}'`} is in read-only mode`)
  }

  #demandFree(name: string, source: SchemaSource, { id, version }: GivenNumbers): void {
    const refuse = (why: string): never => {
      throw new PlatformError(ERROR_CODES.notPermitted, why)
    }
    if (this.mode.of(name) !== 'import') {
      if (id !== undefined || version !== undefined) refuse(`'${name}' is not in import mode: the registry chooses id and version`)
    } else if (id === undefined) refuse(`'${name}' is in import mode: a schema has to bring its id`)
    else if (
      this.versions.byId
        .get(id)
        ?.slice(0, 1)
        .some((one) => one.identity() !== identityOf(source))
    )
      refuse(`another schema has the id ${id}`)
    else if (version !== undefined && this.versions.find(name, version) !== undefined) refuse(`'${name}' has a version ${version}`)
  }

  async #obstacleAmong(name: string, { type }: SchemaSource, added: CompiledSchema, only?: SchemaVersion): Promise<string | undefined> {
    const compatibility = this.compatibility.of(name)
    if (compatibility === 'none') return undefined
    const versions = only === undefined ? (this.#subjects.get(name)?.versions ?? []) : [only]
    for (const before of compatibility.endsWith('-transitive') ? versions : versions.slice(0, 1)) {
      const earlier = before.type === type ? await this.compiled.of(before) : `it is in ${type}, and the version before in ${before.type}`
      const obstacle = typeof earlier === 'string' ? earlier : await this.#obstacleBetween(earlier, added, compatibility)
      if (obstacle !== undefined) return `${obstacle} (compatibility of '${name}' with version ${before.version}: ${compatibility})`
    }
    return undefined
  }

  async #obstacleBetween(earlier: CompiledSchema, added: CompiledSchema, compatibility: Compatibility): Promise<string | undefined> {
    const compare = async (writer: CompiledSchema, reader: CompiledSchema): Promise<string | undefined> => {
      await this.#share.enter()
      return writer.obstacleFor(reader, new WorkBudget())
    }
    try {
      const backward = compatibility.startsWith('forward') ? undefined : await compare(earlier, added)
      if (backward !== undefined) return `it does not take all that fitted before: ${backward}`
      const forward = compatibility.startsWith('backward') ? undefined : await compare(added, earlier)
      return forward && `the version before does not take all that fits now: ${forward}`
    } catch (error) {
      if (error instanceof LimitExceeded) return `the schemas are too large to be compared: ${error.message}`
      throw error
    }
  }

  #arrange(names: Iterable<string>): void {
    for (const name of names) {
      const versions = this.versions.bySubject.get(name)?.filter(({ isDeleted }) => !isDeleted) ?? []
      if (versions.length === 0) this.#subjects.delete(name)
      else this.#subjects.set(name, { name, compatibility: this.compatibility.of(name), versions })
    }
  }
}

function withId(versions: readonly SchemaVersion[], id: number): SchemaVersion | undefined {
  for (const version of versions) if (version.id === id) return version
  return undefined
}
