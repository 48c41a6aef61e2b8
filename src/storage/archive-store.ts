// SPDX-License-Identifier: Apache-2.0
// The store of one archive, of any type. It opens the backend lazily, applies timeouts, retries transient failures and formats
// errors.

import { sleep } from '#base/async/sleep'
import { type ArchiveRow, CONNECTION_KEYS } from '#base/config/check/archive-check'
import { isSame } from '#base/config/same-value'
import { ARCHIVE_DEFAULTS } from '#base/config/section/archive-schema'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { ByteRange, PackStore, PutOptions, StoreCondition, StoredObject } from '#contract/client/pack-store'
import { resolveLocation, withoutSecrets } from './archive-location.ts'
import {
  type ArchiveLocation,
  type ArchivePorts,
  type Backend,
  bytesOf,
  conditionOf,
  isObjectName,
  misconfigured,
  type Transfer,
  unreachable,
} from './backend.ts'
import { openBackend } from './open-backend.ts'
import { ResumableRead } from './resumable-read.ts'
import { type CallOptions, StoreCalls } from './store-calls.ts'

/** Objects deleted per backend call. */
const REMOVED_MAX = 64
/**
 * Delays before the second and third attempt, enough for a stale connection, a deadlock or a single 503. Longer backoff is up to the
 * caller.
 */
const RETRY_DELAYS_MS = [50, 400]

type Work<T> = (backend: Backend, transfer: Transfer) => Promise<T>

interface OpenBackend {
  readonly location: ArchiveLocation
  readonly backend: Backend
  /** Attempts in flight. A replaced backend is closed when the last one ends. */
  users: number
}

export class ArchiveStore implements PackStore {
  readonly #ports: ArchivePorts
  readonly #dataPath: string
  readonly #calls: StoreCalls
  #row: ArchiveRow
  #opened: OpenBackend | undefined
  /** Cleared to make the next call reread the secrets. */
  #location: Promise<ArchiveLocation> | undefined
  #warning: string | undefined

  constructor(ports: ArchivePorts, dataPath: string, row: ArchiveRow) {
    this.#ports = ports
    this.#dataPath = dataPath
    this.#row = row
    this.#calls = new StoreCalls(ports.clock, () => this.#row.timeout ?? ARCHIVE_DEFAULTS.timeout)
  }

  get warnings(): readonly string[] {
    const { slowness } = this.#calls
    return [this.#warning, slowness && `archive '${this.#row.name}' is slow: ${slowness}`].filter((text) => text !== undefined)
  }

  /** Applies new settings, and rereads their secrets on the next call. */
  change(row: ArchiveRow): void {
    this.#row = row
    this.#location = undefined
  }

  /** Rejects in-flight and future calls. */
  close(): void {
    this.#calls.close()
    this.#replace(undefined)
  }

  async put(name: string, parts: readonly Buffer[], options?: PutOptions): Promise<void> {
    this.#requireValidName(name)
    await this.#call(`write ${name}`, { ...options, bytes: bytesOf(parts) }, (backend, transfer) => backend.put(name, parts, transfer))
  }

  async read(name: string, ranges: readonly ByteRange[]): Promise<readonly Buffer[]> {
    this.#requireValidName(name)
    const wanted = ranges.filter(({ length }) => length > 0)
    // An empty read must still check that the object exists.
    const requested = wanted.length > 0 ? wanted : [{ offset: 0, length: 1 }]
    const read = new ResumableRead(name, requested)
    const buffers = await this.#call(
      `read ${name}`,
      { bytes: bytesOf(requested) },
      (backend, transfer) => read.attempt(backend, transfer),
      () => read.keptBytes,
    )
    if (buffers === undefined) throw this.#failure(ERROR_CODES.notFound, `there is no object ${name}`)
    let next = 0
    return ranges.map(({ offset, length }) => {
      const bytes = length === 0 ? Buffer.alloc(0) : buffers[next++]
      if (bytes?.length === length) return bytes
      throw this.#failure(ERROR_CODES.dataDamaged, `${name} lacks some of the ${length} bytes from ${offset} on`)
    })
  }

  list(prefix: string, after = ''): Promise<readonly StoredObject[]> {
    return this.#call(`list ${prefix}*`, {}, (backend, transfer) => backend.list(prefix, after, transfer))
  }

  async remove(names: readonly string[]): Promise<void> {
    for (const name of names) this.#requireValidName(name)
    for (let from = 0; from < names.length; from += REMOVED_MAX) {
      const some = names.slice(from, from + REMOVED_MAX)
      await this.#call(`remove ${some[0]}`, {}, (backend, transfer) => backend.remove(some, transfer))
    }
  }

  /** Prevents path traversal, because names also come from stored data. */
  #requireValidName(name: string): void {
    if (!isObjectName(name)) throw this.#failure(ERROR_CODES.invalid, `${JSON.stringify(name)} is not a valid object name`)
  }

  async #call<T>(operation: string, options: CallOptions, work: Work<T>, keptBytes = () => 0): Promise<T> {
    try {
      return await this.#calls.run(options, (transfer) => this.#withRetries(transfer, work, keptBytes))
    } catch (error) {
      const code = isPlatformError(error, ERROR_CODES.configInvalid) ? ERROR_CODES.configInvalid : ERROR_CODES.unreachable
      // The operator may correct a credential file before the next call.
      if (code === ERROR_CODES.configInvalid) this.#location = undefined
      throw this.#failure(code, `cannot ${operation}: ${messageOf(error)}`, conditionOf(error))
    }
  }

  /** An attempt that raises `keptBytes` restarts the count. */
  async #withRetries<T>(transfer: Transfer, work: Work<T>, keptBytes: () => number): Promise<T> {
    const { clock, random } = this.#ports
    for (let failures = 0; ; failures++) {
      const location = await this.#resolve()
      const keptBefore = keptBytes()
      try {
        return await this.#attempt(location, transfer, work)
      } catch (error) {
        if (keptBytes() > keptBefore) failures = 0
        const pauseMs = RETRY_DELAYS_MS[failures]
        if (transfer.signal.aborted || pauseMs === undefined) throw error
        if (!isPlatformError(error, ERROR_CODES.configInvalid)) await sleep(clock, random.range(pauseMs / 2, pauseMs))
        else if (!(await this.#haveSecretsChanged(location))) throw error
      }
    }
  }

  #resolve(): Promise<ArchiveLocation> {
    this.#location ??= resolveLocation(this.#ports, this.#dataPath, this.#row)
    return this.#location
  }

  async #haveSecretsChanged(refused: ArchiveLocation): Promise<boolean> {
    this.#location = undefined
    return !isSame(identityOf(refused), identityOf(await this.#resolve()))
  }

  async #attempt<T>(location: ArchiveLocation, transfer: Transfer, work: Work<T>): Promise<T> {
    transfer.signal.throwIfAborted()
    const opened = this.#open(location)
    opened.users++
    try {
      return await work(opened.backend, transfer)
    } catch (error) {
      // No `cause`, because client library errors may contain credentials.
      throw (isPermanent(error) ? misconfigured : unreachable)(withoutSecrets(messageOf(error), location), conditionOf(error))
    } finally {
      if (--opened.users === 0 && opened !== this.#opened) opened.backend.close()
    }
  }

  #open(location: ArchiveLocation): OpenBackend {
    const before = this.#opened
    if (before !== undefined && (before.location === location || isSame(identityOf(before.location), identityOf(location)))) return before
    const { backends } = this.#ports
    if (backends === undefined) throw misconfigured('this node can reach no archives')
    const backend = openBackend({ ...this.#ports, backends, warn: (warnings) => this.#warn(warnings) }, location)
    const opened = { location, backend, users: 0 }
    this.#replace(opened)
    return opened
  }

  #replace(next: OpenBackend | undefined): void {
    if (this.#opened?.users === 0) this.#opened.backend.close()
    this.#opened = next
    this.#warning = undefined
  }

  #warn(warnings: readonly (string | undefined)[]): void {
    const warning = warnings.filter((text) => text !== undefined).join('; ')
    const message = warning === '' ? undefined : `archive '${this.#row.name}': ${warning}`
    if (message !== undefined && message !== this.#warning) this.#ports.logger.scope('archive').log('warn', message)
    this.#warning = message
  }

  #failure(code: ErrorCode, reason: string, condition?: StoreCondition): PlatformError {
    const { name } = this.#row
    return new PlatformError(code, `archive '${name}': ${reason}`, { detail: { archive: name, ...(condition && { condition }) } })
  }
}

/**
 * Misconfiguration, a missing package or an untrusted certificate. Clients use different codes for certificate errors but keep
 * OpenSSL's message.
 */
const isPermanent = (error: unknown): boolean =>
  isPlatformError(error)
    ? [ERROR_CODES.configInvalid, ERROR_CODES.platformUnsupported].includes(error.code)
    : /certificate/i.test(messageOf(error))

/** The settings whose change requires reopening the backend. */
const identityOf = (location: ArchiveLocation): readonly unknown[] => [
  location.type,
  location.authority,
  ...CONNECTION_KEYS.map((key) => location[key]),
]
