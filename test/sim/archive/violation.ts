// SPDX-License-Identifier: Apache-2.0
// The failure that the archive checkers throw.

export type ArchiveGuarantee =
  /** A reader skipped a record that it must receive. */
  | 'lost'
  /** A record comes twice, out of order, or outside of what was asked for. */
  | 'order'
  /** A record is not what was appended at its position. */
  | 'content'
  /** A reader is told of a loss, or of damage, that there is not. */
  | 'report'
  /** `positionAt` leads past a record of that time. */
  | 'time'
  /** A record is read although it was removed, or has expired. */
  | 'removal'
  /** An object that a log lists is missing or deleted, or objects are misused. */
  | 'objects'
  /** The list of a series contradicts itself. */
  | 'packs'
  /** A node keeps more than its disk is to hold. */
  | 'disk'

export class ArchiveViolation extends Error {
  override readonly name = 'ArchiveViolation'
  readonly checker: ArchiveGuarantee

  constructor(checker: ArchiveGuarantee, message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}
