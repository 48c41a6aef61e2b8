// SPDX-License-Identifier: Apache-2.0
// The data of every format after a crash, and that of the latest release after a clean stop. stopped-upgrade.test.ts has the rest.
import { RELEASED_COMMITS, ROLLING_UPGRADE_FROM } from './commits.ts'
import { testStandaloneUpgrade } from './standalone-upgrade.ts'

for (const release of RELEASED_COMMITS) {
  if (!release.isIntermediate) testStandaloneUpgrade(release, 'killed')
  if (ROLLING_UPGRADE_FROM.includes(release.commit)) testStandaloneUpgrade(release, 'stopped')
}
