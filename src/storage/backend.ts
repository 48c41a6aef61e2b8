// SPDX-License-Identifier: Apache-2.0
// The interface of an archive type. Timeouts, retries and secret redaction are handled by archive-store.ts.
import type { ArchiveRow } from '#base/config/check/archive-check'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Backends } from '#base/port/backends'
import type { Disk } from '#base/port/disk'
import type { Ports } from '#base/port/ports'
import type { ByteRange, StoreCondition, StoredObject } from '#contract/client/pack-store'

export interface ArchivePorts extends Pick<Ports, 'clock' | 'random' | 'hashing' | 'files' | 'logger' | 'backends' | 'environment'> {
  /** The node's data directory. Absent for commands that only read an archive. */
  readonly disk: Disk | undefined
}

export interface Transfer {
  readonly signal: AbortSignal
  /** Restarts the call's timeout. */
  readonly progressed: () => void
}

/** Like `PackStore`, with abort signals. Errors count as transient unless created by `misconfigured`. */
export interface Backend {
  put(name: string, parts: readonly Buffer[], transfer: Transfer): Promise<void>
  /** Undefined when there is no such object. A buffer is shorter than its range where the object ends. There is at least one range, and none is empty. */
  read(name: string, ranges: readonly ByteRange[], transfer: Transfer): Promise<readonly Buffer[] | undefined>
  /** `after` is '' for the first page. */
  list(prefix: string, after: string, transfer: Transfer): Promise<readonly StoredObject[]>
  remove(names: readonly string[], transfer: Transfer): Promise<void>
  /** Called after the last call has finished. */
  close(): void
}

/** An `[[archive]]` table with its secret references resolved. */
export interface ArchiveLocation extends ArchiveRow {
  /** Contents of the `ca` file. */
  readonly authority?: string
}

export interface BackendDeps extends ArchivePorts {
  readonly backends: Backends
  /** Replaces the non-fatal operator warnings. A check that has passed gives undefined. */
  warn(warnings: readonly (string | undefined)[]): void
}

/** Page size of `list`. */
export const PAGE_OBJECTS = 1000

/** Sorts after every character allowed in a name. */
export const BEYOND_NAMES = '~'

/** Distinguishes valid object names from foreign files in the same location. */
export const isObjectName = (name: string): boolean =>
  name.length <= 255 && name.split('/').every((part) => /^(?!\.\.?$)[a-z0-9._-]+$/.test(part))

/** A transient failure. */
export const unreachable = (reason: string, condition?: StoreCondition): PlatformError =>
  new PlatformError(ERROR_CODES.unreachable, reason, condition && { detail: { condition } })

/** A failure that an operator must fix. */
export const misconfigured = (reason: string, condition?: StoreCondition): PlatformError =>
  new PlatformError(ERROR_CODES.configInvalid, reason, condition && { detail: { condition } })

export const conditionOf = (error: unknown): StoreCondition | undefined =>
  isPlatformError(error) ? (error.detail['condition'] as StoreCondition | undefined) : undefined

export const bytesOf = (parts: readonly { readonly length: number }[]): number => parts.reduce((sum, { length }) => sum + length, 0)
