// SPDX-License-Identifier: Apache-2.0
// What a rollback would delete or break. Components report risks without regard to the versions, which then select the relevant ones.
import { withTimeout } from '../async/deadline.ts'
import { messageOf } from '../error.ts'
import type { Clock } from '../port/clock.ts'
import { THIS_RELEASE } from './releases.ts'
import { CORRECTIONS, type Correction, FEATURES, type Feature, RELEASES } from './table.ts'

/** How long a source may take. Whatever waits for sources, or is one, sets its own limit from this. */
export const RISK_CHECK_MS = 2_500
export const NOT_EXAMINED = 'not examined: '
const CHANGES = { ...FEATURES, ...CORRECTIONS }

export interface RollbackRisk {
  /** The risk exists with every release before this version. */
  readonly since: number
  /** One sentence, which names no release. */
  readonly text: string
}

export interface RiskSource {
  readonly name: string
  /** What a rollback would delete or break. Asked only until the upgrade is finalized, and must not wait for a quorum. */
  rollbackRisks?(): readonly RollbackRisk[] | Promise<readonly RollbackRisk[]>
}

/** A feature is a risk where it is in use before finalizing: in a file, or because an earlier release accepted it too soon. */
export const riskWithout = (change: Correction | Feature, text: string): RollbackRisk => ({ since: CHANGES[change].since, text })

/** Stands in for unknown risks, and therefore exists with every earlier release. */
export const notExamined = (subject: string, reason: string): RollbackRisk => ({
  since: THIS_RELEASE.version,
  text: `${NOT_EXAMINED}${subject}: ${reason}`,
})

/** Says whose risk it is. */
export function riskOf(owner: string, { since, text }: RollbackRisk): RollbackRisk {
  const at = text.startsWith(NOT_EXAMINED) ? NOT_EXAMINED.length : 0
  return { since, text: `${text.slice(0, at)}${owner}: ${text.slice(at)}` }
}

/** Never rejects: a source that fails or times out is listed as not examined. */
export async function collectRisks(clock: Clock, sources: readonly RiskSource[]): Promise<readonly RollbackRisk[]> {
  const timeout = (): Error => new Error(`no result within ${RISK_CHECK_MS} ms`)
  const ask = async (source: RiskSource): Promise<readonly RollbackRisk[]> => {
    try {
      const risks = source.rollbackRisks?.() ?? []
      return risks instanceof Promise ? await withTimeout(clock, RISK_CHECK_MS, risks, timeout) : risks
    } catch (error) {
      return [notExamined(source.name, messageOf(error))]
    }
  }
  return (await Promise.all(sources.filter(({ rollbackRisks }) => rollbackRisks !== undefined).map(ask))).flat()
}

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
