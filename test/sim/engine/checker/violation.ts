// SPDX-License-Identifier: Apache-2.0
// The failure that the engine checkers throw.

/** The violated guarantee, as named in rules T14 and T15. */
export type Guarantee =
  | 'answers'
  | 'positions'
  | 'phantom'
  | 'content'
  | 'duplicate'
  | 'order'
  | 'lost'
  | 'removal'
  | 'read'
  | 'time'
  | 'tail'
  | 'sequences'
  | 'retained'

export class EngineViolation extends Error {
  override readonly name = 'EngineViolation'
  readonly checker: Guarantee

  constructor(checker: Guarantee, message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}
