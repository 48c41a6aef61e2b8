// SPDX-License-Identifier: Apache-2.0
// Minimizes a failing cluster run while the same kind of failure persists: first disables fault kinds, then shortens the fault phase.
import { FAULT_KINDS, type FaultKind, type FaultPeriods } from './cluster-configuration.ts'

const STEP_MS_MIN = 200

/** What can be left out of a run. */
export interface Reduction {
  readonly without: ReadonlySet<FaultKind>
  /** How long faults are injected within the fault phase. */
  readonly faultsForMs: number
}

export const kindsOf = (periods: FaultPeriods): readonly FaultKind[] => FAULT_KINDS.filter((kind) => kind in periods)

/** `fails` repeats the run and returns whether it fails in the same way. The result is printed to standard error. */
export async function minimized(
  drawn: readonly FaultKind[],
  durationMs: number,
  fails: (reduction: Reduction) => Promise<boolean>,
): Promise<Reduction> {
  const without = new Set<FaultKind>()
  let faultsForMs = durationMs
  // Removing one fault kind may make another one removable.
  for (let before = -1; before < without.size; ) {
    before = without.size
    for (const candidate of drawn) {
      if (!without.has(candidate) && (await fails({ without: new Set([...without, candidate]), faultsForMs }))) without.add(candidate)
    }
  }
  for (let step = faultsForMs / 2; step > STEP_MS_MIN; step /= 2) {
    if (await fails({ without, faultsForMs: faultsForMs - step })) faultsForMs -= step
  }
  const left = drawn.filter((kind) => !without.has(kind))
  process.stderr.write(`minimized: faults for ${faultsForMs} ms, of the kinds: ${left.join(', ') || 'none'}\n`)
  return { without, faultsForMs }
}
