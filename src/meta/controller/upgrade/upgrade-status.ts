// SPDX-License-Identifier: Apache-2.0
// Describes the state of an upgrade to operators.

import { NOT_EXAMINED, notExamined } from '#base/compatibility/rollback-risk'
import type { Release } from '#base/compatibility/table'
import type { NodeResponses } from '#contract/client/cluster/cluster-queries'
import type { UpgradeSummary } from '#contract/client/meta-admin-client'

export const UPGRADE_STATES = ['mixed', 'unfinalized', 'finalized'] as const

const RISKS_MAX = 100

export interface UpgradeProgress {
  /** The members that last started on an older release. */
  readonly older: readonly number[]
  /** The other members that are down or starting. */
  readonly silent: readonly number[]
  /** Until the upgrade is finalized automatically; Infinity for never. */
  readonly leftMs: number
}

export interface UpgradeStatus extends UpgradeSummary {
  readonly state: (typeof UPGRADE_STATES)[number]
  readonly olderNodes: readonly number[]
  readonly silentNodes: readonly number[]
  readonly secondsLeft?: number
}

export const FINALIZED: UpgradeStatus = Object.freeze({
  state: 'finalized',
  message: 'No upgrade is pending. Earlier releases cannot open this data.',
  olderNodes: [],
  silentNodes: [],
  rollbackRisks: [],
})

export const nodesText = (nodes: readonly number[]): string =>
  `${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.toSorted((a, b) => a - b).join(', ')}`

export function describeUpgrade(target: Release, progress: UpgradeProgress, rollbackRisks: readonly string[]): UpgradeStatus {
  const { older, silent, leftMs } = progress
  const isMixed = older.length > 0
  return {
    state: isMixed ? 'mixed' : 'unfinalized',
    message: `The upgrade is not finalized, so a rollback to ${target.name} is possible. ${nextStep(progress)}`,
    olderNodes: older,
    silentNodes: silent,
    ...(!isMixed && Number.isFinite(leftMs) && { secondsLeft: Math.ceil(leftMs / 1000) }),
    rollbackRisks,
  }
}

function nextStep({ older, silent, leftMs }: UpgradeProgress): string {
  if (older.length > 0) return `Not upgraded yet: ${nodesText(older)}.`
  if (!Number.isFinite(leftMs)) return 'Only robustmq ctl cluster finalize ends this, because cluster.finalize_after is "never".'
  const minutes = Math.ceil(leftMs / 60_000)
  const pause = silent.length === 0 ? '' : ` The countdown waits for ${nodesText(silent)} to be running.`
  return `This ends in ${Math.floor(minutes / 60)}h ${minutes % 60}m, or with robustmq ctl cluster finalize.${pause}`
}

/**
 * Lists each risk once, with the nodes that report it unless all do. What was not examined comes first, so that a long list shows it. A
 * node that still runs an older release has nothing to roll back.
 */
export function mergeRisks(
  { answers, missing }: NodeResponses<readonly string[] | undefined>,
  { older, silent }: UpgradeProgress,
): readonly string[] {
  const examined = answers.flatMap(({ node, value }) => (value === undefined ? [] : node))
  const asked = new Set([...silent, ...missing, ...answers.map(({ node }) => node)])
  const unexamined = [...asked].filter((node) => !examined.includes(node) && !older.includes(node))
  const reporters = new Map<string, Set<number>>()
  for (const { node, value = [] } of answers)
    for (const risk of value) reporters.set(risk, (reporters.get(risk) ?? new Set<number>()).add(node))
  const risks = [...reporters]
    .map(([risk, nodes]) => (nodes.size === examined.length ? risk : `${risk} (${nodesText([...nodes])})`))
    .sort((a, b) => Number(b.startsWith(NOT_EXAMINED)) - Number(a.startsWith(NOT_EXAMINED)))
  if (unexamined.length > 0) risks.unshift(notExamined(nodesText(unexamined), 'down, starting or not responding'))
  return risks.length > RISKS_MAX ? [...risks.slice(0, RISKS_MAX), `and ${risks.length - RISKS_MAX} more`] : risks
}
