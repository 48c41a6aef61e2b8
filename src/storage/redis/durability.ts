// SPDX-License-Identifier: Apache-2.0
// Checks before each write that Redis is configured for durability. Uses INFO, because hosted servers often disable CONFIG.
import { messageOf } from '#base/error'
import type { RedisConnection } from '#base/port/backends'
import { misconfigured, unreachable } from '../backend.ts'

/** A sync takes about one second with "everysec". */
const SYNC_MS_MAX = 10_000

/** Resolves with undefined if the command is unsupported or forbidden. */
export const ifAllowed = (redis: Pick<RedisConnection, 'send'>, command: readonly string[]): Promise<unknown> =>
  redis.send(command).catch((error: unknown) => {
    if (!/^(NOPERM|ERR (unknown|unsupported))/i.test(messageOf(error))) throw error
    return undefined
  })

/** Empty if INFO is unavailable. */
export async function readInfo(redis: RedisConnection): Promise<ReadonlyMap<string, string>> {
  const text = String((await ifAllowed(redis, ['INFO'])) ?? '')
  return new Map([...text.matchAll(/^(\w+):(.*)$/gm)].map(([, name = '', value = '']) => [name, value]))
}

/** Throws if the server may evict keys or lose them on restart. */
export function requireDurable(info: ReadonlyMap<string, string>): void {
  const [policy, hasLog] = [info.get('maxmemory_policy'), info.get('aof_enabled')]
  if (policy === undefined || hasLog === undefined)
    throw misconfigured('the server does not report whether it keeps its keys: allow this user the command INFO (CONFIG is not needed)')
  const changes = [...(policy === 'noeviction' ? [] : ['maxmemory-policy noeviction']), ...(hasLog === '1' ? [] : ['appendonly yes'])]
  if (changes.length === 0) return
  const where = 'in redis.conf, or where CONFIG is disabled in the settings that the provider offers'
  throw misconfigured(`the server may drop what it is given: set "${changes.join('" and "')}" ${where}`)
}

/** Waits until the writes of this connection are on the disk of the server. Resolves with a warning when the server can't promise that. */
export async function awaitDisk(redis: RedisConnection): Promise<string | undefined> {
  const [, policy] = ((await ifAllowed(redis, ['CONFIG', 'GET', 'appendfsync'])) ?? []) as readonly unknown[]
  if (String(policy) === 'always') return undefined
  // With "no" the server never syncs, and WAITAOF would wait for that in vain.
  const synced = String(policy) === 'no' ? undefined : await ifAllowed(redis, ['WAITAOF', '1', '0', `${SYNC_MS_MAX}`])
  if (Array.isArray(synced) && synced[0] === 1) return undefined
  if (synced !== undefined && policy !== undefined) throw unreachable(`the server has not synced within ${SYNC_MS_MAX} ms`)
  const known = policy === undefined ? 'does not report its appendfsync' : `has appendfsync ${policy}`
  return `the server ${known}, so a power loss there can lose packs that the nodes no longer have: set "appendfsync always", or "everysec" with Redis 7.2 or later`
}
