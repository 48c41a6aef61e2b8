// SPDX-License-Identifier: Apache-2.0
// The data of earlier formats on a standalone node after a clean stop, and that of intermediate states after a crash.
import { PREVIOUS_RELEASE, RELEASED_COMMITS } from './commits.ts'
import { testStandaloneUpgrade } from './standalone-upgrade.ts'

for (const release of RELEASED_COMMITS) {
  if (release.commit !== PREVIOUS_RELEASE) testStandaloneUpgrade(release, 'stopped')
  if (release.isIntermediate) testStandaloneUpgrade(release, 'killed')
}
