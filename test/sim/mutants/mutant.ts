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
  /** Runs only the scenarios whose names contain this string. */
  readonly scenario?: string
  /** The seeds draw their installations. Otherwise all are new. */
  readonly drawsInstallation?: true
  /** The failures that count as a detection: parts of what `kindOf` returns, or all of it for an assertion. */
  readonly expected: readonly string[]
  /** The number of runs within which the mutant must be detected. */
  readonly seedsMax: number
}

export interface PinnedMutant extends Mutant {
  /** A seed known to detect the mutant. The search starts there, and continues if the simulation has changed. */
  readonly seedFirst: number
}
