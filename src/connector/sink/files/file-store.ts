// SPDX-License-Identifier: Apache-2.0
// Where the `s3` and `directory` sinks put their files.
import type { WriteOutcome } from '../sink.ts'

export interface StoredFile {
  /** A path of one folder and a file name. */
  readonly name: string
  readonly content: Buffer
  /** A file that exists under this name stays as it is. */
  readonly keepsExisting: boolean
}

export interface FileStore {
  /** Readers see the whole file or none of it. Never refuses a file for its content. */
  put(file: StoredFile): Promise<WriteOutcome>
  close(): Promise<void>
}
