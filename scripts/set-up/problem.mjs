// SPDX-License-Identifier: Apache-2.0
// A set-up failure, with what was attempted and what the user can do.

export class SetUpProblem extends Error {
  name = 'SetUpProblem'

  constructor(message, advice) {
    super(message)
    this.advice = advice
  }
}
