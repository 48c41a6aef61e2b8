// SPDX-License-Identifier: Apache-2.0
// Coverage markers and fault injection points for the simulator. No-ops in production.

export interface Probe {
  /** This path was reached. */
  reached(name: string): void
  /** Whether to inject the named fault now. Always false in production. */
  fault(name: string): boolean
}
