// SPDX-License-Identifier: Apache-2.0
// The report of `robustmq ctl archive restore`: what was restored and what is missing.
import { describeCluster, type FoundCluster } from '#backup'
import { formatRfc3339 } from '#base/text/rfc3339'
import { recordText } from '#cli'
import type { PackLoss, PacksFound, RestoredLog } from '#engine'

export interface ArchiveReport {
  /** The restored cluster's object name prefix. */
  readonly cluster: string
  /** All clusters found in the archives, including the restored one. */
  readonly found: readonly string[]
  readonly snapshotAt: string | undefined
  /** Counts of sessions, users and other metadata. */
  readonly snapshot: Readonly<Record<string, unknown>> | undefined
  readonly archivedMessages: number
  readonly packs: number
  readonly packsAfterSnapshot: number
  /** Omits logs that were never written to. */
  readonly logs: readonly LogLine[]
  /** One sentence for each kind of loss. */
  readonly missing: readonly string[]
}

interface LogLine {
  readonly log: number
  readonly packs: number
  readonly messages: number
  /** When the log's newest archived message was stored. */
  readonly archivedUntil: string | undefined
  /** The offset of the first message after the restore. */
  readonly nextOffset: number
}

const TOPICS_NAMED = 10

export function reportRestore(
  clusters: readonly FoundCluster<unknown>[],
  { owner, newest, damage }: FoundCluster<unknown>,
  logs: readonly RestoredLog[],
  { later, losses }: PacksFound,
  holdsQueues: (log: number) => boolean,
): ArchiveReport {
  const time = newest?.head.createdAt
  const unpacked = logs.flatMap(({ log, unpacked }) =>
    unpacked.map(({ archive, from, to }) => `log ${log}, ${offsetsText(from, to)}: not yet packed for archive ${archive}`),
  )
  return {
    cluster: owner,
    found: clusters.map(describeCluster),
    snapshotAt: time,
    snapshot: newest?.contents,
    archivedMessages: logs.reduce((sum, { records }) => sum + records, 0),
    packs: logs.reduce((sum, { packs }) => sum + packs, 0),
    packsAfterSnapshot: later,
    logs: logs.filter(({ end }) => end > 0).map(lineOf),
    missing: [
      ...damage,
      time === undefined
        ? 'there is no snapshot: all sessions, retained messages, users, rules, settings and Kafka topics, so anybody can connect unless the configuration forbids it'
        : `what changed after ${time} in sessions, retained messages, users, settings, Kafka topics and groups; messages delivered since are redelivered`,
      'messages that were stored after the last pack of their log; how many is not known',
      ...unpacked,
      ...new Set(losses.map(lossText)),
      ...topicsText(logs.flatMap(({ log, topicsLost }) => (holdsQueues(log) ? [] : topicsLost))),
      ...(logs.some(({ log }) => holdsQueues(log))
        ? ['the messages in queues, also those in packs, which only a backup restores: the queues start empty']
        : []),
    ],
  }
}

export function restoreText({ missing, ...rest }: ArchiveReport, nowMs: number, outcome: string): string {
  return `${recordText(rest, nowMs)}\n${recordText({ MISSING: missing }, nowMs)}\n${outcome}\n`
}

const lineOf = ({ log, packs, records, newestMs, end }: RestoredLog): LogLine => ({
  log,
  packs,
  messages: records,
  archivedUntil: newestMs === undefined ? undefined : formatRfc3339(newestMs),
  nextOffset: end,
})

const offsetsText = (from: number, to: number): string => (to - from === 1 ? `offset ${from}` : `offsets ${from} to ${to - 1}`)

export function lossText(loss: PackLoss): string {
  switch (loss.kind) {
    case 'gone':
      return `log ${loss.log}, ${offsetsText(loss.from, loss.to)}: packed, but no longer in archive ${loss.archive} (expired or lost)`
    case 'damaged':
      return `archive ${loss.archive}: ${loss.reason}`
    case 'unknown-log':
      return `log ${loss.log} was made after the snapshot, or removed before it: its ${loss.packs} packs in archive ${loss.archive} (topics ${loss.filters.join(', ')}) are not restored`
    case 'no-archive':
      return `archive ${loss.archive} has no [[archive]] table: readers of its topics wait until it has one, and its packs made after the snapshot are not restored`
  }
}

function topicsText(topics: readonly string[]): readonly string[] {
  const names = [...new Set(topics)].sort()
  const more = names.length > TOPICS_NAMED ? ` and ${names.length - TOPICS_NAMED} more` : ''
  return names.length === 0 ? [] : [`the stored messages of topics without an archive: ${names.slice(0, TOPICS_NAMED).join(', ')}${more}`]
}
