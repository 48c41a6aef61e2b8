// SPDX-License-Identifier: Apache-2.0
// What an operator must know about a connector, as sentences for alarms and health warnings.
import type { ConnectorSupervisor } from './connector-supervisor.ts'
import type { LinkProgress } from './run.ts'

/** How long a message may be overdue, beyond its batch time. */
const LAG_MS_MAX = 300_000
const DEAD_LETTERS_IN_A_ROW_MAX = 10
const LOSS_ALARM_MS = 3_600_000

type Watched = Pick<ConnectorSupervisor, 'problem' | 'definition' | 'stats'> & Partial<Pick<ConnectorSupervisor, 'link'>>

/** What waiting will not fix. */
export function configurationProblems(name: string, supervisor: Watched): readonly string[] {
  const stats = supervisor.stats()
  const blocker = supervisor.problem ?? (stats?.trouble === 'blocked' ? stats.lastError?.message : undefined)
  return [
    ...(blocker === undefined ? [] : [`connector '${name}' is blocked until its configuration is fixed: ${blocker}`]),
    ...(supervisor.definition?.defects ?? []).map((defect) => `connector '${name}' has a setting that cannot work: ${defect}`),
  ]
}

/** Health warnings need no login, so these omit the target's error, which may quote a payload. */
export function deliveryProblems(name: string, supervisor: Watched, nowMs: number): readonly string[] {
  const { trouble, deadLettersInARow = 0, lostAtMs } = supervisor.stats() ?? {}
  if (trouble === 'retrying' && supervisor.link?.isConnected !== false)
    return [`connector '${name}' keeps failing: robustmq ctl connectors list shows why`]
  if (lostAtMs !== undefined && nowMs - lostAtMs <= LOSS_ALARM_MS)
    return [`connector '${name}' has lost messages that it could not store: robustmq ctl connectors show '${name}' shows why`]
  if (deadLettersInARow < DEAD_LETTERS_IN_A_ROW_MAX) return []
  return [
    `connector '${name}' dead-lettered its last ${deadLettersInARow} messages: robustmq ctl connectors dead-letters '${name}' shows why`,
  ]
}

export function lagProblems(name: string, supervisor: Watched, nowMs: number): readonly string[] {
  const { definition } = supervisor
  const { oldestMs = nowMs, isAtRisk = false, isHeld = false } = supervisor.stats() ?? {}
  if (isAtRisk) return [`retention will soon remove messages that connector '${name}' has not forwarded`]
  if (definition === undefined || definition.source !== undefined || nowMs - oldestMs <= definition.batch.waitMs + LAG_MS_MAX) return []
  const advice = isHeld
    ? 'it waits for an open Kafka transaction, see robustmq ctl kafka-transactions list'
    : 'check its target and its rate'
  return [`connector '${name}' is ${Math.floor((nowMs - oldestMs) / 60_000)} minutes behind: ${advice}`]
}

/** An outage is a problem for the edge. The hub cannot tell it from a site that is switched off. */
export function linkProblems(name: string, { link }: Pick<ConnectorSupervisor, 'link'>, nowMs: number): readonly string[] {
  if (link === undefined) return []
  const outage = link.isConnected ? [] : [`the link '${name}' is not connected: robustmq ctl links list shows why`]
  return [...outage, ...lossProblems(`the link '${name}'`, link, nowMs)]
}

export const lossProblems = (subject: string, { lostAtMs }: Pick<LinkProgress, 'lostAtMs'>, nowMs: number): readonly string[] =>
  lostAtMs === undefined || nowMs - lostAtMs > LOSS_ALARM_MS
    ? []
    : [
        `retention has removed unsent messages of ${subject}, and any deletions of retained messages among them: robustmq ctl links list shows how many`,
      ]
