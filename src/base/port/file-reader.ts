// SPDX-License-Identifier: Apache-2.0
// Reads operator-managed files, such as certificates and keys.

export interface FileReader {
  /** Reads the whole file. `bytesMax` replaces the reader's own limit. Rejects with notFound, tooLarge or diskFailed. */
  read(path: string, bytesMax?: number): Promise<Buffer>
  /** A token that changes when the file is modified or replaced; undefined if the file is inaccessible. */
  stamp(path: string): Promise<string | undefined>
}
