// SPDX-License-Identifier: Apache-2.0
// The refusals that both processes of a rescue make.
import type { Config } from '#base/config/schema'
import { diskLimits } from '#base/disk-limits'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { RescueRequest } from '#contract/client/rescue'

export const describeObject = ({ kind, name, vhost }: RescueRequest): string =>
  ({ queue: `the queue '${name}' in vhost '${vhost}'`, 'kafka-topic': `the Kafka topic '${name}'`, topic: `the topics '${name}'` })[kind]

/** A rescue must not bring the disk to where the node deletes history or pauses publishers. */
export async function requireSpace(disk: Disk, { limits }: Config, bytes: number, what: string): Promise<void> {
  const { freeBytes, sizeBytes } = await disk.space()
  const { reclaimBelow, publishersWaitBelow, spareBytes } = diskLimits(sizeBytes, limits.diskFreeMin)
  const reserve = Math.max(reclaimBelow, publishersWaitBelow, spareBytes)
  if (freeBytes - reserve >= bytes) return
  const free = `${freeBytes} are free, of which the node keeps ${reserve} (limits.disk_free_min)`
  throw new PlatformError(ERROR_CODES.diskFull, `too little disk space: ${what} needs ${bytes} bytes, and ${free}`)
}
