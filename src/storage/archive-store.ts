// SPDX-License-Identifier: Apache-2.0
// The store of one archive, of any type. It opens the backend lazily, applies deadlines, retries transient failures and formats
// errors.

import { sleep } from '#base/async/sleep'
import { untilAborted } from '#base/async/until-aborted'
import { type ArchiveRow, CONNECTION_KEYS } from '#base/config/check/archive-check'
import { isSame } from '#base/config/reload'
import { ARCHIVE_DEFAULTS } from '#base/config/section/archive-schema'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { ByteRange, PackStore, StoredObject } from '#contract/client/pack-store'
import { resolveLocation, withoutSecrets } from './archive-location.ts'
import { type ArchiveLocation, type ArchivePorts, type Backend, bytesOf, isObjectName, misconfigured, unreachable } from './backend.ts'
import { openBackend } from './open-backend.ts'

/** The configured `timeout` applies per this many bytes. */
const BYTES_PER_TIMEOUT = 4 * 1024 * 1024
const CALLS_MAX = 1024
/** Objects deleted per backend call. */
const REMOVED_MAX = 64
/**
 * Delays before the second and third attempt, enough for a stale connection, a deadlock or a single 503. Longer backoff is up to the
 * caller.
 */
const RETRY_DELAYS_MS = [50, 400]

interface OpenBackend {
  readonly location: ArchiveLocation
  readonly backend: Backend
  /** Attempts in flight. A replaced backend is closed when the last one ends. */
  users: number
}

export class ArchiveStore implements PackStore {
  readonly #ports: ArchivePorts
  readonly #dataPath: string
  readonly #calls = new Set<AbortController>()
  #row: ArchiveRow
  #opened: OpenBackend | undefined
  /** Cleared to make the next call reread the secrets. */
  #location: Promise<ArchiveLocation> | undefined
  #isClosed = false
  #warning: string | undefined

  constructor(ports: ArchivePorts, dataPath: string, row: ArchiveRow) {
    this.#ports = ports
    this.#dataPath = dataPath
    this.#row = row
  }

  get warning(): string | undefined {
    return this.#warning
  }

  /** Applies new settings, and rereads their secrets on the next call. */
  change(row: ArchiveRow): void {
    this.#row = row
    this.#location = undefined
  }

  /** Rejects in-flight and future calls. */
  close(): void {
    this.#isClosed = true
    for (const call of this.#calls) call.abort(unreachable('it was closed'))
    this.#replace(undefined)
  }

  async put(name: string, parts: readonly Buffer[]): Promise<void> {
    this.#requireValidName(name)
    await this.#call(`write ${name}`, bytesOf(parts), (backend, signal) => backend.put(name, parts, signal))
  }

  async read(name: string, ranges: readonly ByteRange[]): Promise<readonly Buffer[]> {
    this.#requireValidName(name)
    const wanted = ranges.filter(({ length }) => length > 0)
    // An empty read must still check that the object exists.
    const requested = wanted.length > 0 ? wanted : [{ offset: 0, length: 1 }]
    const buffers = await this.#call(`read ${name}`, bytesOf(requested), (backend, signal) => backend.read(name, requested, signal))
    if (buffers === undefined) throw this.#failure(ERROR_CODES.notFound, `there is no object ${name}`)
    let next = 0
    return ranges.map(({ offset, length }) => {
      const bytes = length === 0 ? Buffer.alloc(0) : buffers[next++]
      if (bytes?.length === length) return bytes
      throw this.#failure(ERROR_CODES.dataDamaged, `${name} lacks some of the ${length} bytes from ${offset} on`)
    })
  }

  list(prefix: string, after = ''): Promise<readonly StoredObject[]> {
    return this.#call(`list ${prefix}*`, 0, (backend, signal) => backend.list(prefix, after, signal))
  }

  async remove(names: readonly string[]): Promise<void> {
    for (const name of names) this.#requireValidName(name)
    for (let from = 0; from < names.length; from += REMOVED_MAX) {
      const some = names.slice(from, from + REMOVED_MAX)
      await this.#call(`remove ${some[0]}`, 0, (backend, signal) => backend.remove(some, signal))
    }
  }

  /** Prevents path traversal, because names also come from stored data. */
  #requireValidName(name: string): void {
    if (!isObjectName(name)) throw this.#failure(ERROR_CODES.invalid, `${JSON.stringify(name)} is not a valid object name`)
  }

  /** Enforces the deadline even if the backend ignores the signal. */
  async #call<T>(operation: string, bytes: number, work: (backend: Backend, signal: AbortSignal) => Promise<T>): Promise<T> {
    const call = new AbortController()
    const { signal } = call
    const timeoutMs = (this.#row.timeout ?? ARCHIVE_DEFAULTS.timeout) * Math.max(1, Math.ceil(bytes / BYTES_PER_TIMEOUT))
    const timer = this.#ports.clock.after(timeoutMs, () => call.abort(unreachable(`no answer within ${timeoutMs} ms`)))
    try {
      if (this.#isClosed) throw unreachable('it was closed')
      if (this.#calls.size >= CALLS_MAX) throw unreachable(`${CALLS_MAX} calls wait for it already`)
      this.#calls.add(call)
      return await untilAborted(signal, this.#withRetries(signal, work))
    } catch (error) {
      const code = isPlatformError(error, ERROR_CODES.configInvalid) ? ERROR_CODES.configInvalid : ERROR_CODES.unreachable
      // A credential file may have been rotated.
      if (code === ERROR_CODES.configInvalid) this.#location = undefined
      throw this.#failure(code, `cannot ${operation}: ${messageOf(error)}`)
    } finally {
      timer.cancel()
      this.#calls.delete(call)
    }
  }

  async #withRetries<T>(signal: AbortSignal, work: (backend: Backend, signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, random } = this.#ports
    for (const pauseMs of RETRY_DELAYS_MS) {
      try {
        return await this.#attempt(signal, work)
      } catch (error) {
        if (signal.aborted || isPlatformError(error, ERROR_CODES.configInvalid)) throw error
      }
      await sleep(clock, random.range(pauseMs / 2, pauseMs))
    }
    return await this.#attempt(signal, work)
  }

  async #attempt<T>(signal: AbortSignal, work: (backend: Backend, signal: AbortSignal) => Promise<T>): Promise<T> {
    this.#location ??= resolveLocation(this.#ports, this.#dataPath, this.#row)
    const location = await this.#location
    signal.throwIfAborted()
    const opened = this.#open(location)
    opened.users++
    try {
      return await work(opened.backend, signal)
    } catch (error) {
      // No `cause`, because client library errors may contain credentials.
      throw (isPermanent(error) ? misconfigured : unreachable)(withoutSecrets(messageOf(error), location))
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

  #failure(code: ErrorCode, reason: string): PlatformError {
    const { name } = this.#row
    return new PlatformError(code, `archive '${name}': ${reason}`, { detail: { archive: name } })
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
