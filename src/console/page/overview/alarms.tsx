// SPDX-License-Identifier: Apache-2.0
// One list of all alarms, readiness failures and warnings in the cluster, most severe first.

import type { Alarm, ClusterMember } from '../../api/types.ts'
import { formatSince, formatTime } from '../../component/format.ts'
import { linkTo } from '../route.ts'
import { AlarmText } from './alarm-text.tsx'

interface AlertsProps {
  readonly alarms: readonly Alarm[]
  readonly nodes: readonly ClusterMember[]
}

interface Alert {
  readonly node: number
  readonly colour: 'bad' | 'warn'
  readonly text: string
  readonly alarm?: Alarm
}

export function Alerts({ alarms, nodes }: AlertsProps) {
  const alerts = [...alarms.map(alertOfAlarm), ...nodes.flatMap((node) => alertsOfNode(node, alarms))]
  if (alerts.length === 0) return null
  return (
    <ul class="concerns" aria-label="Warnings">
      {alerts
        .sort((a, b) => Number(b.colour === 'bad') - Number(a.colour === 'bad'))
        .map(({ node, colour, text, alarm }) => (
          <li key={`${node} ${text}`} class={colour}>
            <b>Node {node}</b> {alarm ? <AlarmText alarm={alarm} /> : text}{' '}
            {alarm === undefined && colour === 'bad' && (
              <>
                · <a href={linkTo(['cluster'])}>Show nodes and groups</a>
              </>
            )}
            {alarm !== undefined && (
              <span class="muted" title={formatTime(alarm.raisedAt)}>
                · for {formatSince(alarm.raisedAt)}
              </span>
            )}
          </li>
        ))}
    </ul>
  )
}

const alertOfAlarm = (alarm: Alarm): Alert => ({
  node: alarm.node,
  colour: alarm.severity === 'critical' ? 'bad' : 'warn',
  text: alarm.message,
  alarm,
})

const ALARM_PREFIX = 'alarms: '
const withoutNumbers = (text: string): string => text.replace(/\d[\d.,]*/g, '')

/**
 * A node repeats its alarms as warnings, and an alarm may quote the warning of a component. The texts are read at different moments and
 * contain changing figures, so repeats are recognized by their prefix and their wording.
 */
function alertsOfNode(
  { nodeId: node, answers, state, reasons = [], warnings = [] }: ClusterMember,
  alarms: readonly Alarm[],
): readonly Alert[] {
  if (state === 'slow') return [{ node, colour: 'warn', text: 'is running, but slow to respond' }]
  if (!answers) return [{ node, colour: 'bad', text: 'is unreachable' }]
  const repeated = warnings.filter((warning) => warning.startsWith(ALARM_PREFIX))
  const isAlarm = (warning: string): boolean =>
    repeated.includes(warning)
      ? alarms.some((alarm) => alarm.node === node)
      : repeated.some((text) => withoutNumbers(text).includes(withoutNumbers(warning.replace(/^[^:]*: /, ''))))
  return [
    ...reasons.map((text) => ({ node, colour: 'bad', text }) as const),
    ...warnings.filter((text) => !isAlarm(text)).map((text) => ({ node, colour: 'warn', text }) as const),
  ]
}
