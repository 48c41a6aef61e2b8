// SPDX-License-Identifier: Apache-2.0
// What a rollback would delete or break. Components report risks without regard to the versions, which then select the relevant ones.
import { CORRECTIONS, type Correction, RELEASES } from './table.ts'

export interface RollbackRisk {
  /** The risk exists with every release before this version. */
  readonly since: number
  /** One sentence, which names no release. */
  readonly text: string
}

export const riskWithout = (correction: Correction, text: string): RollbackRisk => ({ since: CORRECTIONS[correction].since, text })

/**
 * Any release from `clusterVersion` on can take over, and `targetVersion` is the one that the installation last ran. A risk that exists
 * only with older ones names them.
 */
export function describeRisks(risks: readonly RollbackRisk[], clusterVersion: number, targetVersion: number): readonly string[] {
  return risks.flatMap(({ since, text }) => {
    if (targetVersion < since) return text
    const affected = RELEASES.filter(({ version }) => version >= clusterVersion && version < since)
    return affected.length === 0 ? [] : `only with ${affected.map(({ name }) => name).join(' or ')}: ${text}`
  })
}
