// SPDX-License-Identifier: Apache-2.0
// A mutant is a deliberate bug that the simulation must detect: an exact text replacement in the compiled program.
import type { SimulationName } from '../simulations.ts'

export interface Replacement {
  /** The path relative to the compiled program's directory. */
  readonly file: string
  /** The text to replace, which must occur exactly once. */
  readonly from: string
  readonly to: string
}

export interface Mutant extends Replacement {
  readonly name: string
  /** Numbers of the rules (test/rules.md) that the bug breaks. */
  readonly rule: string
  /** Further replacements that remove redundant guards, which would mask the bug. */
  readonly also?: Replacement | readonly Replacement[]
  readonly hunt: SimulationName
  /** Runs only the scenario of this name, or else those whose names contain it. */
  readonly scenario?: string
  /** The seeds draw their installations. Otherwise all are new. */
  readonly drawsInstallation?: true
  /** The failures that count as a detection: parts of what `kindOf` returns, or all of it for an assertion. */
  readonly expected: readonly string[]
  /** The number of seeds within which the mutant must be detected: at least ten times the mean, so that a miss is rarer than 1 in 10,000. */
  readonly seedsMax: number
}
