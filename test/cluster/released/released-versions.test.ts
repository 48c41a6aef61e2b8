// SPDX-License-Identifier: Apache-2.0
// The data of every format after a crash, and that of the latest release after a clean stop. stopped-upgrade.test.ts has the rest.
import { PREVIOUS_RELEASE, RELEASED_COMMITS } from './commits.ts'
import { testStandaloneUpgrade } from './standalone-upgrade.ts'

for (const release of RELEASED_COMMITS) {
  if (!release.isIntermediate) testStandaloneUpgrade(release, 'killed')
  if (release.commit === PREVIOUS_RELEASE) testStandaloneUpgrade(release, 'stopped')
}
