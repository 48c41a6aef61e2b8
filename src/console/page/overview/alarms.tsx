// SPDX-License-Identifier: Apache-2.0
// One list of all alarms, readiness failures and warnings in the cluster, most severe first.
import type { Alarm, MemberAnswer } from '../../api/types.ts'
import { formatSince, formatTime } from '../../part/format.ts'

interface ConcernsProps {
  readonly alarms: readonly Alarm[]
  readonly nodes: readonly MemberAnswer[]
}

interface Concern {
  readonly node: number
  readonly colour: 'bad' | 'warn'
  readonly text: string
  readonly since?: string
}

export function Concerns({ alarms, nodes }: ConcernsProps) {
  const concerns = [...alarms.map(concernOf), ...nodes.flatMap((node) => concernsOf(node, alarms))]
  if (concerns.length === 0) return null
  return (
    <ul class="concerns" aria-label="Warnings">
      {concerns
        .sort((a, b) => Number(b.colour === 'bad') - Number(a.colour === 'bad'))
        .map(({ node, colour, text, since }) => (
          <li key={`${node} ${text}`} class={colour}>
            <b>Node {node}</b> {text}{' '}
            {since !== undefined && (
              <span class="muted" title={formatTime(since)}>
                for {formatSince(since)}
              </span>
            )}
          </li>
        ))}
    </ul>
  )
}

const concernOf = ({ node, severity, message, raisedAt }: Alarm): Concern => ({
  node,
  colour: severity === 'critical' ? 'bad' : 'warn',
  text: message,
  since: raisedAt,
})

/** A node repeats its alarms as warnings, prefixed with a component name; those duplicates are skipped. */
function concernsOf({ nodeId: node, answers, reasons = [], warnings = [] }: MemberAnswer, alarms: readonly Alarm[]): readonly Concern[] {
  if (!answers) return [{ node, colour: 'bad', text: 'is unreachable' }]
  const isAlarm = (warning: string): boolean =>
    alarms.some((alarm) => alarm.node === node && alarm.message.includes(warning.replace(/^[^:]*: /, '')))
  return [
    ...reasons.map((text) => ({ node, colour: 'bad', text }) as const),
    ...warnings.filter((text) => !isAlarm(text)).map((text) => ({ node, colour: 'warn', text }) as const),
  ]
}
