// SPDX-License-Identifier: Apache-2.0
// Removes some fault kinds from a generated configuration, leaving the rest unchanged.
import type { ClusterConfiguration, FaultKind } from './cluster-configuration.ts'
import { calm } from './network/conditions.ts'

type Faulty = Pick<ClusterConfiguration, 'faults' | 'peers' | 'driftMax'>

export function reduced<Configuration extends Faulty>(drawn: Configuration, without: ReadonlySet<FaultKind>): Configuration {
  if (without.size === 0) return drawn
  const faults = Object.fromEntries(Object.entries(drawn.faults).filter(([kind]) => !without.has(kind as FaultKind)))
  const { peers } = drawn
  const still = calm(peers)
  return {
    ...drawn,
    faults,
    driftMax: without.has('clockDrift') ? 0 : drawn.driftMax,
    peers: {
      ...peers,
      resetRatio: without.has('loss') ? still.resetRatio : peers.resetRatio,
      repeatRatio: without.has('repeat') ? 0 : peers.repeatRatio,
      tailRatio: without.has('tail') ? 0 : peers.tailRatio,
      snapshot: without.has('snapshot') ? still.snapshot : peers.snapshot,
    },
  }
}
