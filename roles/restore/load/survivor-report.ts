// SPDX-License-Identifier: Apache-2.0
// The recovery report: what the surviving node had, and what is or may be lost.
import { formatRfc3339 } from '#base/text/rfc3339'
import { recordText } from '#cli'

export interface LogOutcome {
  readonly log: number
  /** Undefined for a stripe, which many topics share. */
  readonly topic: string | undefined
  readonly copy: 'full' | 'partial' | 'none'
  /** The other survivor whose replica was used. */
  readonly donor: number | undefined
  readonly end: number
  /** The records before this position were committed. The old cluster may have replaced later ones. */
  readonly appliedEnd: number
  /** The highest position that the metadata knows of. */
  readonly knownEnd: number
  /** Timestamp of the newest message; 0 if unknown. */
  readonly newestMs: number
}

export interface SurvivorReport {
  readonly counts: Readonly<Record<string, number>>
  readonly metaGroups: readonly { readonly kind: keyof typeof META_CONTENTS; readonly count: number; readonly lost: readonly number[] }[]
  readonly logs: readonly LogOutcome[]
}

const META_CONTENTS = {
  data: 'sessions, subscriptions, retained and delayed messages',
  offset: 'session cursors and Kafka consumer groups',
}

const CAVEATS = `May be lost: whatever the other nodes acknowledged without this one, including changes to sessions, users and ACL rules.
Messages may be delivered again. Restart the Kafka consumers that do not use leader epochs.
`

export function survivorText({ counts, metaGroups, logs }: SurvivorReport, nowMs: number): string {
  const used = logs.filter(({ copy, end, knownEnd }) => copy === 'none' || end > 0 || knownEnd > 0)
  const lines = used.map(
    (one) => `log ${one.log}${one.topic === undefined ? '' : ` ${JSON.stringify(one.topic)}`}: ${describeOutcome(one)}\n`,
  )
  const losses = metaGroups
    .filter(({ lost }) => lost.length > 0)
    .map(
      ({ kind, count, lost }) =>
        `${lost.length} of ${count} ${kind} groups (${lost.join(', ')}): LOST with their ${META_CONTENTS[kind]}, this node had no replica\n`,
    )
  return `${recordText(counts, nowMs)}${losses.join('')}${lines.join('')}${CAVEATS}`
}

function describeOutcome({ copy, donor, end, knownEnd, newestMs }: LogOutcome): string {
  switch (copy) {
    case 'none':
      return 'LOST, this node had no replica'
    case 'partial':
      return `LOST before offset ${end} unless archived, this node had a partial replica`
    case 'full': {
      const newest = newestMs === 0 ? '' : `, newest message of ${formatRfc3339(newestMs)}`
      const source = donor === undefined ? '' : ` from node ${donor}`
      return `kept up to offset ${end}${source}${newest}${knownEnd > end ? `; at least ${knownEnd - end} later messages are LOST` : ''}`
    }
  }
}
