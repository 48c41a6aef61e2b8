// SPDX-License-Identifier: Apache-2.0
// The releases that a history can run, and what `upgrade-status` says about the oldest.
import { EXECUTABLE } from '../../server-process.ts'
import { RELEASE_0_2_0, RELEASE_0_3_0 } from '../commits.ts'
import { buildReleased } from '../program.ts'

const COMMITS = { '0.2.0': RELEASE_0_2_0, '0.3.0': RELEASE_0_3_0 }

export type ReleaseName = keyof typeof COMMITS | 'today'

export const executableOf = (release: ReleaseName): string =>
  release === 'today' ? EXECUTABLE : buildReleased(COMMITS[release]).executable

/** The condition of each listed risk to stored Sparkplug messages, or 'always'. */
export const sparkplugRisksIn = (status: string): readonly string[] =>
  [...status.matchAll(/(?:(only with [^:]+): )?stored messages under spBv1\.0\/#/g)].map(([, condition = 'always']) => condition)
