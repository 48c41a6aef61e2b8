// SPDX-License-Identifier: Apache-2.0
// One node's archive status and metrics.
import type { Clock } from '#base/port/clock'
import type { Metrics } from '#base/port/metrics'
import { archiveIdOf } from '#contract/record/external-record'
import { PackList } from '../log/archived/pack-list.ts'
import type { Series } from '../log/archived/series.ts'
import type { ArchiveFailure } from './archive-access.ts'
import type { ArchiveContext, ArchivedLogs } from './archive-context.ts'
import type { PackPayloads } from './intake/pack-payloads.ts'
import type { PackScheduler } from './write/pack-scheduler.ts'

export interface ArchiveReport {
  readonly name: string
  /** False if logs or topics name an archive that this node's configuration lacks. */
  readonly isConfigured: boolean
  /** Totals over the logs that this node hosts. */
  readonly packs: number
  readonly bytes: number
  readonly records: number
  /** Append time of the oldest unarchived record in the logs that this node leads. */
  readonly waitingSinceMs: number | undefined
  /** Unarchived bytes in those logs, counting at most one pack per log. */
  readonly waitingBytes: number
  /** The external payloads of those logs that are only in this archive's intake objects. */
  readonly unpackedBytes: number
  /** Epochs whose intake objects some log still needs, in any archive. */
  readonly pinnedEpochs: number
  readonly failures: readonly ArchiveFailure[]
  /** Names of the packs and intake objects that this node has found missing or corrupt. */
  readonly damaged: readonly string[]
}

export function reportArchives(
  { archives, access, logs }: ArchiveContext,
  packing: Pick<PackScheduler, 'waitingSinceMs' | 'waitingBytes'>,
  payloads: Pick<PackPayloads, 'damagedIn'>,
  pinnedEpochs: number,
): readonly ArchiveReport[] {
  const byName = new Map<string, Series[]>(archives.all().map(({ name }) => [name, []]))
  for (const { machine } of logs.all)
    for (const series of machine.archive.series) {
      if (!byName.has(series.archive)) byName.set(series.archive, [])
      byName.get(series.archive)?.push(series)
    }
  return [...byName].map(([name, all]) => {
    const sinceMs = all.reduce((ms, series) => Math.min(ms, packing.waitingSinceMs(series) ?? ms), Number.POSITIVE_INFINITY)
    return {
      name,
      isConfigured: archives.get(name) !== undefined,
      ...totalsOf(all),
      waitingSinceMs: Number.isFinite(sinceMs) ? sinceMs : undefined,
      waitingBytes: all.reduce((bytes, series) => bytes + packing.waitingBytes(series), 0),
      unpackedBytes: unpackedBytesIn(logs, name),
      pinnedEpochs,
      failures: access.failures.filter(({ archive }) => archive === name),
      damaged: [
        ...access.damaged.filter(({ series }) => series.archive === name).map(({ pack }) => pack.name),
        ...payloads.damagedIn(name),
      ],
    }
  })
}

function unpackedBytesIn(logs: ArchivedLogs, archive: string): number {
  const id = archiveIdOf(archive)
  let bytes = 0
  for (const { machine, leading } of logs.all) if (leading) bytes += machine.tables.intake.bytesIn(0, machine.end, id)
  return bytes
}

export interface LogTotals extends Pick<ArchiveReport, 'packs' | 'bytes' | 'records'> {
  readonly log: number
  /** Whether this node leads the log, and so has its latest totals. */
  readonly leads: boolean
}

/** The totals of each local log that has a series in the archive. */
export function totalsByLog({ logs }: ArchiveContext, name: string): readonly LogTotals[] {
  return logs.all.flatMap(({ machine, leading }) => {
    const all = machine.archive.series.filter(({ archive }) => archive === name)
    return all.length === 0 ? [] : [{ log: machine.log, leads: leading, ...totalsOf(all) }]
  })
}

function totalsOf(all: readonly Series[]): Pick<ArchiveReport, 'packs' | 'bytes' | 'records'> {
  const sum = (of: 'packs' | 'bytes' | 'records'): number => all.reduce((count, { progress }) => count + progress[of], 0)
  return { packs: sum('packs'), bytes: sum('bytes'), records: sum('records') }
}

/** Append time of an archive's oldest record. Costs one store lookup per non-empty series. */
export async function oldestIn({ kv, logs }: ArchiveContext, name: string): Promise<number | undefined> {
  let oldestMs: number | undefined
  for (const { machine } of logs.all)
    for (const { id, archive, progress } of machine.archive.series) {
      if (archive !== name || progress.packs === 0) continue
      const [pack] = await new PackList(kv, machine).after(id, progress.start, 1)
      if (pack !== undefined) oldestMs = Math.min(oldestMs ?? pack.oldestMs, pack.oldestMs)
    }
  return oldestMs
}

/** Totals since the node started. */
export interface ArchiveCounts {
  readonly written: { readonly packs: number; readonly bytes: number }
  readonly intake: { readonly pinnedEpochs: number; readonly deleted: number }
  readonly deleted: () => number
  readonly failures: () => number
}

export function registerArchiveGauges(metrics: Metrics, clock: Clock, report: () => readonly ArchiveReport[], counts: ArchiveCounts): void {
  const each = (name: string, help: string, of: (archive: ArchiveReport) => number): void =>
    metrics.gauges?.(name, help, ['archive'], () => report().map((one) => ({ labels: { archive: one.name }, value: of(one) })))
  each('robustmq_archive_packs', 'Packs stored in an archive, of the logs that this node hosts.', ({ packs }) => packs)
  each('robustmq_archive_bytes', 'Bytes of packs stored in an archive, of the logs that this node hosts.', ({ bytes }) => bytes)
  each('robustmq_archive_failing', 'Whether calls to an archive fail on this node.', ({ failures }) => Number(failures.length > 0))
  each('robustmq_archive_waiting_seconds', 'Age of the oldest unarchived message in a log led by this node.', ({ waitingSinceMs }) =>
    waitingSinceMs === undefined ? 0 : Math.max(0, clock.realtime() - waitingSinceMs) / 1000,
  )
  each(
    'robustmq_external_unpacked_bytes',
    'External payloads that are not packed yet, of the logs led by this node.',
    (one) => one.unpackedBytes,
  )
  metrics.gauge('robustmq_external_pinned_epochs', 'Epochs whose intake objects some log still needs.', () => counts.intake.pinnedEpochs)
  metrics.gauge('robustmq_external_deleted_total', 'Intake objects that this node has deleted.', () => counts.intake.deleted)
  metrics.gauge('robustmq_archive_damaged_packs', 'Packs that this node has found missing or corrupt.', () =>
    report().reduce((sum, { damaged: corrupt }) => sum + corrupt.length, 0),
  )
  metrics.gauge('robustmq_archive_written_packs_total', 'Packs that this node has added to archives.', () => counts.written.packs)
  metrics.gauge(
    'robustmq_archive_written_bytes_total',
    'Bytes of the packs that this node has added to archives.',
    () => counts.written.bytes,
  )
  metrics.gauge('robustmq_archive_deleted_total', 'Expired and orphaned packs that this node has deleted.', counts.deleted)
  metrics.gauge('robustmq_archive_failures_total', 'Calls to archives that have failed.', counts.failures)
}
