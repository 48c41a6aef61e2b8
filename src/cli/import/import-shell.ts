// SPDX-License-Identifier: Apache-2.0
// The I/O that `robustmq import` needs.
import type { Hashing } from '#base/port/hashing'
import type { Random } from '#base/port/random'
import type { MessageShell } from '../message/mqtt-client.ts'

/** `read` and `list` throw the system's error. */
export interface ImportFiles {
  read(path: string): Uint8Array
  list(directory: string): readonly string[]
  exists(path: string): boolean
  /** Joins paths into an absolute one, as `path.resolve` does. */
  resolve(...paths: readonly string[]): string
}

export interface ImportShell {
  readonly files: ImportFiles
  readonly hashing: Pick<Hashing, 'hash'>
  readonly random: Pick<Random, 'bytes'>
  /** Resolves once the text is written, and rejects with a `PlatformError` if that fails. */
  out(text: string): Promise<void>
  err(text: string): void
  /** Returns the errors that a node would report for this configuration. */
  validate(toml: string): Promise<readonly string[]>
  openMessageShell(): Promise<MessageShell>
}
