// SPDX-License-Identifier: Apache-2.0
// The failure that the checkers of external storage throw.

export type ExternalGuarantee =
  /** An intake object is deleted while a committed pointer still needs it. */
  | 'deletion'
  /** A pointer is committed, but its bytes are not in the store or are being deleted. */
  | 'pointer'
  /** An external payload is written to a node's disk. */
  | 'disk'
  /** A local topic waits for the store. */
  | 'isolation'
  /** A tenant's messages are in another tenant's folder or topic, or are deleted with another tenant. */
  | 'tenant'

export class ExternalViolation extends Error {
  override readonly name = 'ExternalViolation'
  readonly checker: ExternalGuarantee

  constructor(checker: ExternalGuarantee, message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}
