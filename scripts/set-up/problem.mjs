// SPDX-License-Identifier: Apache-2.0
// A set-up failure, with what was attempted and what the user can do.

export class SetUpProblem extends Error {
  name = 'SetUpProblem'

  constructor(message, advice) {
    super(message)
    this.advice = advice
  }
}

/** Prints a SetUpProblem and sets the exit code. Rethrows any other error. */
export function reportProblem(error) {
  if (!(error instanceof SetUpProblem)) throw error
  process.stderr.write(`\nset-up failed: ${error.message}\n${error.advice}\n`)
  process.exitCode = 1
}
