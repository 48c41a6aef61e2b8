// SPDX-License-Identifier: Apache-2.0
// Finds the configs of a topic that ask for something that does not happen (D-3941).
import type { Config } from '#base/config/schema'
import { isInMemory, TOPIC_SETTINGS, type TopicOverrides } from './topic-settings.ts'

/** Met on disk, where every batch is synced before it is acknowledged. */
const FLUSHES: ReadonlySet<string> = new Set(['flush.messages', 'flush.ms'])

/** These promise something about durability or disk space, so they are refused where they do not hold. The others only tune Kafka. */
export const GUARANTEES: ReadonlySet<string> = new Set(['min.insync.replicas', 'remote.storage.enable', ...FLUSHES])

/** The reasons by config name. `voters` is the number of replicas that each partition has. */
export function ignoredConfigs(settings: TopicOverrides, voters: number, config: Config): ReadonlyMap<string, string> {
  const ignored = new Map<string, string>()
  for (const [name, value] of Object.entries(settings)) {
    if (FLUSHES.has(name) && !isInMemory(settings)) continue
    const reason = reasonOf(name, value, voters, config)
    if (reason !== undefined) ignored.set(name, reason)
  }
  return ignored
}

function reasonOf(name: string, value: string, voters: number, config: Config): string | undefined {
  const setting = TOPIC_SETTINGS.get(name)
  if (value === setting?.defaultValue(config)) return undefined
  if (FLUSHES.has(name)) return `${name} is not met, because a topic in memory is never written to disk`
  if (name === 'min.insync.replicas') {
    const quorum = Math.floor(voters / 2) + 1
    return Number(value) > quorum
      ? `${name}=${value} is not met, because a write is acknowledged by ${quorum} of ${voters} replicas`
      : undefined
  }
  if (name === 'remote.storage.enable')
    return `${name} moves nothing off the disks; give the topic an archive in its topic settings instead`
  if (name.startsWith('compression.')) return `${name} changes nothing, because batches keep their producer's compression`
  return setting?.effect === undefined ? `${name} is known for Kafka's tools, and changes nothing` : undefined
}
