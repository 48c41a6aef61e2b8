// SPDX-License-Identifier: Apache-2.0
// The rolling upgrade of the smallest split layout, under full load and with the default stripes and timers. Needs the machine to itself.
import { PREVIOUS_RELEASE } from './commits.ts'
import { testSplitUpgrade } from './split-upgrade.ts'

testSplitUpgrade(PREVIOUS_RELEASE, {
  load: 'full load',
  layout: { founders: ['meta'], joiners: ['engine'] },
  order: ['first', 1, 2],
  killed: [1, 2],
  waves: [['first'], [1], [2]],
  sendIntervalMs: 50,
})
