// SPDX-License-Identifier: Apache-2.0
// Raises the alarms of archives that fail or lag on this node.
import { type Alarms, summarize } from '#base/alarms'
import type { Archive } from '#contract/client/pack-store'

/** How long a message may wait for its archive, beyond `pack_age`. */
const LAG_MS_MAX = 300_000

export interface ArchiveHealth {
  /** Failures to write, read or snapshot, as sentences. */
  readonly failures: readonly string[]
  readonly backlogs: readonly { readonly name: string; readonly waitingSinceMs: number | undefined }[]
}

export function reportArchiveAlarms(
  alarms: Pick<Alarms, 'report'>,
  archives: { get(name: string): Pick<Archive, 'packAgeMs'> | undefined },
  { failures, backlogs }: ArchiveHealth,
  nowMs: number,
): void {
  const lags = backlogs.flatMap(({ name, waitingSinceMs = nowMs }) => {
    const waitedMs = nowMs - waitingSinceMs
    if (waitedMs <= (archives.get(name)?.packAgeMs ?? 0) + LAG_MS_MAX) return []
    return `archive '${name}' is ${Math.floor(waitedMs / 60_000)} minutes behind, so messages stay on the local disk: see robustmq ctl archive list`
  })
  alarms.report('archive', summarize(failures))
  alarms.report('archive_lag', summarize(lags))
}
