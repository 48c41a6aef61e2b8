// SPDX-License-Identifier: Apache-2.0
// The Lua script that deduplicates commands by record id, and the classification of Redis errors.
import type { WriteOutcome } from '../sink.ts'

/**
 * KEYS[1] is a sorted set of recent record ids by arrival time. ARGV holds how many ids to keep, then for each record its id, its
 * argument count and its command.
 *
 * Returns the number of completed records and the first error, or ''. The script stops at an error to preserve order.
 */
export const SCRIPT = `
local ids, at, done = KEYS[1], 2, 0
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local function failed(answer) return type(answer) == 'table' and answer.err end
while ARGV[at] do
  local id, count = ARGV[at], tonumber(ARGV[at + 1])
  at = at + 2 + count
  local added = redis.pcall('ZADD', ids, 'NX', now, id)
  if failed(added) then return added end
  if added == 1 then
    local answer = redis.pcall(unpack(ARGV, at - count, at - 1))
    if failed(answer) then
      redis.call('ZREM', ids, id)
      return {done, answer.err}
    end
  end
  done = done + 1
end
redis.call('ZREMRANGEBYRANK', ids, 0, -1 - ARGV[1])
redis.call('EXPIRE', ids, 604800)
return {done, ''}`

const TRANSIENT = /^(LOADING|BUSY|OOM|READONLY|MASTERDOWN|MISCONF|CLUSTERDOWN|TRYAGAIN|NOREPLICAS)\b|max number of clients/
const CONFIG_ERRORS =
  /^(NOAUTH|WRONGPASS|MOVED|CROSSSLOT|NOPROTO|DENIED)\b|unknown (redis )?command|wrong number of arg|invalid password|without any password|DB index|access script/i
const VALUE_ERRORS =
  /^WRONGTYPE|not an? (valid )?(integer|float)|out of range|overflow|NaN|invalid (expire time|longitude|stream ID)|equal or smaller/i

/** Classifies an error reply. `isFixed`: all records use the same key. */
export function kindOf(error: string, isFixed: boolean): Exclude<WriteOutcome['kind'], 'done'> {
  if (TRANSIENT.test(error)) return 'retry'
  if (CONFIG_ERRORS.test(error) || (isFixed && /^(WRONGTYPE|NOPERM)/.test(error))) return 'blocked'
  return VALUE_ERRORS.test(error) ? 'refused' : 'suspect'
}
