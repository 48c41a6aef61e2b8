// SPDX-License-Identifier: Apache-2.0
// The releases that a history can run.
import { EXECUTABLE } from '../../server-process.ts'
import { RELEASE_0_2_0, RELEASE_0_3_0, RELEASE_0_4_0 } from '../commits.ts'
import { buildReleased } from '../program.ts'

const COMMITS = { '0.2.0': RELEASE_0_2_0, '0.3.0': RELEASE_0_3_0, '0.4.0': RELEASE_0_4_0 }

export type ReleaseName = keyof typeof COMMITS | 'today'

export const executableOf = (release: ReleaseName): string =>
  release === 'today' ? EXECUTABLE : buildReleased(COMMITS[release]).executable
