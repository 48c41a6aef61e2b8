// SPDX-License-Identifier: Apache-2.0
// The cluster that most scenarios start from.
import type { FaultPeriods } from '../cluster-configuration.ts'
import { calmRpc } from '../meta/meta-configuration.ts'
import { calm } from '../network/conditions.ts'
import { asStandalone, type BrokerConfiguration, withSettings } from './broker-configuration.ts'

/** Nodes with all roles, fast disks and a reliable network. They share one stripe, and suffer only the given faults. */
export const fixedCluster = (drawn: BrokerConfiguration, voters: number, faults: FaultPeriods = {}): BrokerConfiguration => ({
  ...asStandalone(drawn),
  voters,
  faults,
  machine: { kv: { delayMs: 0.1, syncDelayMs: 2 }, disk: { delayMs: 0.1, syncDelayMs: 2 } },
  peers: { ...calm(drawn.peers), delayMsMean: 1 },
  rpc: calmRpc(drawn.rpc),
  network: { ...drawn.network, stallRatio: 0, splitRatio: 0 },
  settings: withSettings(drawn.settings, [
    'engine.stripes=1',
    'engine.default_model=shared',
    `engine.default_replicas=${Math.min(voters, 3)}`,
  ]),
})
