// SPDX-License-Identifier: Apache-2.0
// The rolling upgrade of replicated split roles. Nine nodes saturate two cores, so the load is light and the timers are slow.
import { SPLIT_LAYOUT } from '../meta-cluster.ts'
import { PREVIOUS_RELEASE } from './commits.ts'
import { testSplitUpgrade } from './split-upgrade.ts'

testSplitUpgrade(PREVIOUS_RELEASE, {
  load: 'light load',
  layout: SPLIT_LAYOUT,
  // Meta nodes are 1 to 3, and engines 4 to 6. In this order, each role meets both releases of every other.
  order: ['first', 1, 4, 2, 5, 6, 3, 'second'],
  killed: [2, 5],
  waves: [
    ['first', 1, 4],
    [2, 5],
    [3, 6, 'second'],
  ],
  settings: ['engine.stripes=1', 'meta.heartbeat_interval=500ms', 'meta.election_timeout=5s'],
  sendIntervalMs: 1000,
})
