// SPDX-License-Identifier: Apache-2.0
// What each type of archive implements, and is given. Deadlines, repetitions and the hiding of secrets are not its job: see archive-store.ts.
import type { ArchiveRow } from '#base/config/check/archive-check'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Backends } from '#base/port/backends'
import type { Disk } from '#base/port/disk'
import type { Ports } from '#base/port/ports'
import type { ByteRange, StoredObject } from '#contract/client/pack-store'

export interface ArchivePorts extends Pick<Ports, 'clock' | 'random' | 'hashing' | 'files' | 'logger' | 'backends' | 'environment'> {
  /** Of the node. A command that only reads an archive has none. */
  readonly disk?: Disk
}

/** As `PackStore`. A call is given up by its signal. What it rejects with counts as `unreachable`, unless it is made by a function below. */
export interface Backend {
  put(name: string, parts: readonly Buffer[], signal: AbortSignal): Promise<void>
  /** Undefined when there is no such object. A buffer is shorter than its range where the object ends. There is at least one range, and none is empty. */
  read(name: string, ranges: readonly ByteRange[], signal: AbortSignal): Promise<readonly Buffer[] | undefined>
  /** `after` is '' for the first page. */
  list(prefix: string, after: string, signal: AbortSignal): Promise<readonly StoredObject[]>
  remove(names: readonly string[], signal: AbortSignal): Promise<void>
  /** No call is under way, and none follows. */
  close(): void
}

/** A table with the secrets in place of their references. */
export interface Place extends ArchiveRow {
  /** What the file `ca` holds. */
  readonly authority?: string
}

export interface BackendGround extends ArchivePorts {
  readonly backends: Backends
  /** Says what an operator should look at although the archive works; undefined takes it back. */
  warn(warning: string | undefined): void
}

/** Objects of one answer to `list`. */
export const PAGE_OBJECTS = 1000

/** Sorts behind every character of a name. */
export const BEYOND_NAMES = '~'

/** Whether it can be the name of an object. Others may keep files in the same place. */
export const isObjectName = (name: string): boolean =>
  name.length <= 255 && name.split('/').every((part) => /^(?!\.\.?$)[a-z0-9._-]+$/.test(part))

/** Time may mend it. */
export const unreachable = (reason: string): PlatformError => new PlatformError(ERROR_CODES.unreachable, reason)

/** An operator has to mend it. */
export const misconfigured = (reason: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, reason)

export const bytesOf = (parts: readonly { readonly length: number }[]): number => parts.reduce((sum, { length }) => sum + length, 0)
