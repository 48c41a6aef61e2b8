// SPDX-License-Identifier: Apache-2.0
// Collects what a rollback of an unfinalized upgrade would delete or break.
import { withTimeout } from '../async/deadline.ts'
import { messageOf } from '../error.ts'
import type { Clock } from '../port/clock.ts'

/** How long a source may take. Whatever waits for sources sets its own limit from this. */
export const RISK_CHECK_MS = 2_500
export const NOT_EXAMINED = 'not examined: '

export interface RiskSource {
  readonly name: string
  /** One sentence for each risk. Asked only until the upgrade is finalized, and must not wait for a quorum. */
  rollbackRisks?(): Promise<readonly string[]>
}

/** Stands in for unknown risks. */
export const notExamined = (subject: string, reason: string): string => `${NOT_EXAMINED}${subject}: ${reason}`

/** Never rejects: a source that fails or times out is listed as not examined. */
export async function collectRisks(clock: Clock, sources: readonly RiskSource[]): Promise<readonly string[]> {
  const timeout = (): Error => new Error(`no result within ${RISK_CHECK_MS} ms`)
  const ask = async (source: RiskSource): Promise<readonly string[]> => {
    try {
      return source.rollbackRisks === undefined ? [] : await withTimeout(clock, RISK_CHECK_MS, source.rollbackRisks(), timeout)
    } catch (error) {
      return [notExamined(source.name, messageOf(error))]
    }
  }
  return (await Promise.all(sources.map(ask))).flat()
}
