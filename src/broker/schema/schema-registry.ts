// SPDX-License-Identifier: Apache-2.0
// The schemas that the cluster keeps, as numbered versions of subjects: which versions may be added and deleted, and whether a payload fits.

import { CoalescedCall } from '#base/async/coalesced-call'
import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { QuotaGuard } from '#contract/client/quota-guard'
import { FRAME_BYTES, frameIdOf, PAYLOAD_BYTES_MAX, type ParsedSchema, Payload, type PayloadError, payloadError } from '#schema'
import { CompiledSchemas } from './compiled-schemas.ts'
import { ParsedSchemas } from './parsed-schemas.ts'
import { demandReadable, identityOf, type SchemaSource, spellingOf } from './schema-identity.ts'
import { ALL_SUBJECTS, type Compatibility, type Policy, SchemaSettings, type SubjectSettings } from './schema-setting.ts'
import { type GivenNumbers, type NewVersion, type SchemaVersion, SchemaVersions, type VersionLookup } from './schema-versions.ts'
import { VersionImporter } from './version-importer.ts'

export interface Subject {
  readonly name: string
  readonly compatibility: Compatibility
  /** The newest first, without the deleted ones. */
  readonly versions: readonly SchemaVersion[]
}

export interface AddOptions extends GivenNumbers {
  /**
   * The admin API (default) adds schemas for validation: they must compile, and only the newest version counts as a duplicate. The
   * registry API follows Confluent.
   */
  readonly api?: 'admin' | 'registry'
  readonly normalizes?: boolean
  /** Throws to refuse the addition. No version is added between its call and the write. */
  readonly precondition?: () => void
}

/** The rules by which a new version is judged. */
interface Admission {
  readonly api: AddOptions['api']
  /** An imported version may have defects, and is not compared. */
  readonly isImport: boolean
  readonly level: Compatibility
  readonly policy: Policy
  readonly lookup: VersionLookup
}

type EarlierVersion = SchemaSource & { readonly version: number }

/** A payload without a schema id is tried against this many versions, newest first. */
export const VERSIONS_CHECKED = 16
/** A request holds its parsed schema, of up to 32 MiB, while it waits for earlier versions to be parsed. */
const CONCURRENT_CHECKS = 2
const MISSING = 'it does not exist'

export class SchemaRegistry {
  readonly versions: SchemaVersions
  readonly settings: SchemaSettings
  readonly parsed: ParsedSchemas
  readonly compiled: CompiledSchemas
  readonly ignoredMetadata: RateLimitedLog
  readonly #importer: VersionImporter
  readonly #quota: QuotaGuard | undefined
  readonly #subjects = new Map<string, Subject>()
  readonly #checks = new Semaphore(CONCURRENT_CHECKS)
  #inUse: ReadonlySet<string> = new Set()
  /** Compiles the subjects in use before their payloads arrive. */
  readonly #warmUp = new CoalescedCall(async () => {
    this.compiled.retryOverflow()
    for (const subject of this.#inUse) await this.prepare(subject)
  })
  #isStarted = false

  constructor(tables: ClusterTables, clock: Clock, logger: Logger, quota: QuotaGuard | undefined) {
    this.ignoredMetadata = new RateLimitedLog({ clock, logger }, 'warn', 'the metadata of a schema is neither stored nor compared', 60_000)
    this.#quota = quota
    quota?.countStored('schemas', () => this.#subjects.size)
    this.versions = new SchemaVersions(tables, clock)
    this.#importer = new VersionImporter(this.versions)
    this.settings = new SchemaSettings(tables)
    const share = new LoopShare(clock)
    this.parsed = new ParsedSchemas(this.versions, share)
    this.compiled = new CompiledSchemas(this.versions, share, (subject) => this.#inUse.has(subject))
  }

  /** Resolves when payloads can be checked. */
  async start(): Promise<void> {
    const { compatibility, mode, policy, normalize } = this.settings
    await Promise.all([
      compatibility.follow((names) => this.#arrange(names.includes(ALL_SUBJECTS) ? this.versions.bySubject.keys() : names)),
      ...[mode, policy, normalize].map((setting) => setting.follow(() => undefined)),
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

  isInUse(subject: string): boolean {
    return this.#inUse.has(subject)
  }

  /** Why topics cannot be given this schema. One that is in use passes, so that its topics' other settings stay editable. */
  obstacleToUse(subject: string): string | undefined {
    const versions = this.#subjects.get(subject)?.versions
    if (versions === undefined) return `there is no schema '${subject}'`
    const obstacle = this.#inUse.has(subject) ? undefined : this.compiled.obstacleToPinning(versions.slice(0, VERSIONS_CHECKED))
    return obstacle && `the schema '${subject}' cannot validate payloads: ${obstacle}`
  }

  /** The registry appears empty until it has started. */
  get isStarted(): boolean {
    return this.#isStarted
  }

  /** The subjects that have an undeleted version, by name. */
  get subjects(): ReadonlyMap<string, Subject> {
    return this.#subjects
  }

  /** Returns an error if the payload matches no version; undefined if it matches one. A string says why it cannot be checked. */
  check(subject: string, bytes: Buffer, start: number, end: number): PayloadError | string | undefined {
    let first: PayloadError | undefined
    const versions = this.#subjects.get(subject)?.versions
    if (versions === undefined) return MISSING
    if (end - start > PAYLOAD_BYTES_MAX) return payloadError('limit', `it has more than ${PAYLOAD_BYTES_MAX} bytes`)
    const id = frameIdOf(bytes, start, end)
    const named = id === undefined ? undefined : withId(versions, id)
    const payload = new Payload(bytes, start, end)
    if (named !== undefined) {
      const compiled = this.compiled.now(named)
      if (typeof compiled === 'string') return compiled
      first = payload.from(start + FRAME_BYTES).checkAgainst(compiled.framed ?? compiled)
      // Otherwise it may be a plain value of Avro that begins with these bytes.
      if (first === undefined) return undefined
    }
    for (let at = 0; at < versions.length && at < VERSIONS_CHECKED; at++) {
      const compiled = this.compiled.now(versions[at] as SchemaVersion)
      if (typeof compiled === 'string') return compiled
      const found = payload.checkAgainst(compiled)
      if (found === undefined) return undefined
      // A version that was cut short might have matched: the limit is the reason to report.
      if (first === undefined || found.reason === 'limit') first = found
    }
    return first
  }

  /** What keeps `check` from answering. Compiles the versions without yielding, as `check` does. */
  obstacleNow(subject: string): string | undefined {
    const versions = this.#subjects.get(subject)?.versions.slice(0, VERSIONS_CHECKED)
    if (versions === undefined) return MISSING
    return versions.map((version) => this.compiled.now(version)).find((compiled) => typeof compiled === 'string')
  }

  /** Why payloads cannot be checked, as far as that is known without compiling. */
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
    demandReadable(source.schema)
    await this.versions.catchUp()
    return await this.#checks.run(() => this.#add(name, source, options))
  }

  async #add(name: string, source: SchemaSource, options: AddOptions): Promise<SchemaVersion> {
    const { api = 'admin' } = options
    for (;;) {
      const serial = this.versions.nextSerial
      options.precondition?.()
      const same = await this.findDuplicate(name, source, options)
      if (same !== undefined) return same
      const admission = this.#admissionOf(name, api)
      const parsed = await this.#parseNew(name, source, admission)
      this.demandWritable(name)
      this.#demandFree(name, source, options)
      if (!this.#subjects.has(name) && this.#quota?.admits('schemas') === false)
        throw new PlatformError(ERROR_CODES.quotaExceeded, this.#quota.refuse('schemas'))
      const earlier = admission.isImport ? [] : this.#subjects.get(name)?.versions
      const obstacle = await this.#obstacleAmong(name, earlier, source, parsed, admission)
      if (obstacle !== undefined) throw new PlatformError(ERROR_CODES.conflict, obstacle)
      const added = await this.versions.add(serial, name, source, options)
      if (added === undefined) continue
      // A topic may be given this schema next.
      if (api === 'admin') await this.compiled.of(added)
      return added
    }
  }

  /**
   * Judges a version of a resource file as `add` would, and rejects like it. One with an id counts as imported. `earlier` are the
   * versions before it, the newest first, and `settings` those that the subject is getting.
   */
  async demandAdmissible(
    version: NewVersion,
    earlier: readonly EarlierVersion[],
    settings: SubjectSettings,
    lookup: VersionLookup,
  ): Promise<void> {
    const { subject, id } = version
    const isImport = id !== undefined
    const { api, ...defaults } = this.#admissionOf(ALL_SUBJECTS, isImport ? 'registry' : 'admin')
    const { compatibility: level = defaults.level, compatibilityPolicy: policy = defaults.policy } = settings
    const admission = { api, isImport, level, policy, lookup }
    if (isImport) this.#demandIdFree(id, version)
    const obstacle = await this.#checks.run(async () => {
      const parsed = await this.#parseNew(subject, version, admission)
      return await this.#obstacleAmong(subject, isImport ? [] : earlier, version, parsed, admission)
    })
    if (obstacle !== undefined) throw new PlatformError(ERROR_CODES.conflict, obstacle)
  }

  /** Stores an admissible version. A new id is above `idFloor`. `verify` sees the state that the write depends on, and may throw. */
  async importVersion(version: NewVersion, idFloor: number, verify: () => void): Promise<void> {
    const quota = version.isDeleted || this.#subjects.has(version.subject) ? undefined : this.#quota
    const reservation = await quota?.reserve('schemas')
    if (quota !== undefined && reservation?.count === 0) throw new PlatformError(ERROR_CODES.quotaExceeded, quota.refuse('schemas'))
    try {
      await this.#importer.add({ version, idFloor, verify })
    } finally {
      reservation?.release()
    }
  }

  /** The version that `add` would return instead of adding one. */
  async findDuplicate(name: string, source: SchemaSource, { api, id, normalizes = false }: AddOptions): Promise<SchemaVersion | undefined> {
    const versions = (this.#subjects.get(name)?.versions ?? []).filter((one) => one.id === (id ?? one.id))
    if (api === 'registry')
      return (
        (await this.versions.findEqual(source, versions)) ??
        (await this.parsed.findPrinted(source, versions)) ??
        (await this.parsed.findEquivalent(source, versions, { normalizes, crossesForms: false }))
      )
    // An edit of a comment is kept.
    const newest = await this.versions.findEqual(source, versions.slice(0, 1))
    return newest !== undefined && spellingOf(newest) === spellingOf(source) ? newest : undefined
  }

  /**
   * Returns why a schema is incompatible with `before`, or by default with the versions that the subject's compatibility level
   * selects. Rejects if the schema is invalid.
   */
  async obstacleFor(name: string, source: SchemaSource, before?: SchemaVersion): Promise<string | undefined> {
    return await this.#checks.run(async () => {
      const admission = this.#admissionOf(name, 'registry')
      const parsed = await this.#parseNew(name, source, admission)
      return await this.#obstacleAmong(name, before ? [before] : this.#subjects.get(name)?.versions, source, parsed, admission)
    })
  }

  /** Throws conflict while another version refers to one of these. A soft-deleted referrer only prevents erasing. */
  demandUnreferenced(name: string, versions: readonly SchemaVersion[], how: 'delete' | 'erase'): void {
    const leaving = new Set(versions.map(({ serial }) => serial))
    const referrer = this.versions
      .referrersOf(name, versions)
      .find(({ serial, isDeleted }) => !leaving.has(serial) && (how === 'erase' || !isDeleted))
    if (referrer !== undefined)
      throw new PlatformError(ERROR_CODES.conflict, `version ${referrer.version} of '${referrer.subject}' refers to '${name}'`)
  }

  /** Throws notPermitted when the mode of the subject allows no changes. */
  demandWritable(name: string): void {
    const { mode } = this.settings
    if (mode.of(ALL_SUBJECTS) === 'readonly-override' || mode.of(name).startsWith('readonly'))
      throw notPermitted(`${name === ALL_SUBJECTS ? 'the registry' : `'${name}'`} is in read-only mode`)
  }

  #demandFree(name: string, source: SchemaSource, { id, version }: GivenNumbers): void {
    if (this.settings.mode.of(name) !== 'import') {
      if (id !== undefined || version !== undefined)
        throw notPermitted(`'${name}' is not in import mode: the registry chooses id and version`)
      return
    }
    if (id === undefined) throw notPermitted(`'${name}' is in import mode: a schema has to bring its id`)
    this.#demandIdFree(id, source)
    if (version !== undefined && this.versions.find(name, version) !== undefined) throw notPermitted(`'${name}' has a version ${version}`)
  }

  #demandIdFree(id: number, source: SchemaSource): void {
    const owner = this.versions.byId.get(id)?.[0]
    if (owner !== undefined && owner.identity() !== identityOf(source)) throw notPermitted(`another schema has the id ${id}`)
  }

  #admissionOf(name: string, api: AddOptions['api']): Admission {
    const { mode, compatibility, policy } = this.settings
    return {
      api,
      isImport: mode.of(name) === 'import',
      level: compatibility.of(name),
      policy: policy.explicit(name) ?? (api === 'registry' ? 'strict' : 'lenient'),
      lookup: this.versions,
    }
  }

  async #parseNew(name: string, source: SchemaSource, { api, isImport, lookup }: Admission): Promise<ParsedSchema> {
    const parsed = await this.parsed.parse(source, lookup)
    if (parsed.defect !== undefined && !isImport) throw new PlatformError(ERROR_CODES.configInvalid, parsed.defect)
    const obstacle = api === 'admin' || this.#inUse.has(name) ? await this.compiled.obstacleToAdding(name, source, lookup) : undefined
    if (obstacle === undefined) return parsed
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      api === 'admin' ? obstacle : `it cannot validate the topics that use '${name}': ${obstacle}`,
    )
  }

  /** `earlier` has the newest first. */
  async #obstacleAmong(
    name: string,
    earlier: readonly EarlierVersion[] | undefined,
    { type }: SchemaSource,
    added: ParsedSchema,
    { level, policy, lookup }: Admission,
  ): Promise<string | undefined> {
    if (earlier === undefined || level === 'none') return undefined
    const rules = { isLenient: policy === 'lenient', hasPlainPayloads: this.#inUse.has(name) }
    for (const before of level.endsWith('-transitive') ? earlier : earlier.slice(0, 1)) {
      const obstacle =
        before.type === type
          ? await this.parsed.obstacleBetween(before, added, level, rules, lookup)
          : `it is in ${type}, and the version before in ${before.type}`
      if (obstacle !== undefined) return `${obstacle} (compatibility of '${name}' with version ${before.version}: ${level})`
    }
    return undefined
  }

  #arrange(names: Iterable<string>): void {
    for (const name of names) {
      const versions = this.versions.bySubject.get(name)?.filter(({ isDeleted }) => !isDeleted) ?? []
      if (versions.length === 0) this.#subjects.delete(name)
      else this.#subjects.set(name, { name, compatibility: this.settings.compatibility.of(name), versions })
    }
  }
}

const notPermitted = (why: string): PlatformError => new PlatformError(ERROR_CODES.notPermitted, why)

function withId(versions: readonly SchemaVersion[], id: number): SchemaVersion | undefined {
  for (const version of versions) if (version.id === id) return version
  return undefined
}
