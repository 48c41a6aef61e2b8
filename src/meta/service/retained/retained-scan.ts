// SPDX-License-Identifier: Apache-2.0
// Skip scan over the retained messages that match a filter, in topic order. `+/x/#` costs two reads per first level, however many
// topics lie in between.

import { keyAfter } from '#base/binary/bytes'
import type { Kv, KvPair } from '#base/port/kv'
import { matches } from '#base/topic-filter'
import { type GroupKeys, topicOfKey } from '../../codec/key.ts'
import type { StateReads } from '../replica-reads.ts'

/** Pages grow while topics match. They shrink after a page without a match, because another seek is likely. */
const PAGE_PAIRS_MIN = 32
const PAGE_PAIRS_MAX = 500

/** Above the level separator and below every other character that a level can begin with. */
const AFTER_CHILDREN = Buffer.of(1)

/** A leading wildcard matches no topic that begins with '$' [MQTT-4.7.2-1]; '%' is the next character. */
const AFTER_SERVER_TOPICS = '%'

/** Whether every topic in the filter's key range matches, except those starting with '$' [MQTT-4.7.2-1]. */
export const isSubtree = (filter: string): boolean => filter.indexOf('+') === -1 && filter.endsWith('#')

/** Visits each match from the key `start` on, until `visit` returns false. `count` is a page size hint. Writes may occur between pages. */
export async function scanRetained(
  kv: StateReads,
  keys: GroupKeys,
  tenant: string,
  filter: string,
  start: Buffer,
  count: number,
  visit: (topic: string, pair: KvPair) => boolean,
): Promise<void> {
  const { gte, lt } = keys.retainedHeads(tenant, filter)
  const tenantBytes = Buffer.byteLength(tenant)
  const levels = filter.split('/')
  let from = Buffer.compare(start, gte) > 0 ? start : gte
  let limit = Math.min(Math.max(count, PAGE_PAIRS_MIN), PAGE_PAIRS_MAX)
  while (Buffer.compare(from, lt) < 0) {
    const page = await kv.scan({ gte: from, lt, limit })
    let seekKey: Buffer | undefined
    let matched = false
    for (const pair of page) {
      if (seekKey !== undefined && Buffer.compare(pair.key, seekKey) < 0) continue
      const topic = topicOfKey(pair.key, tenantBytes)
      if (matches(filter, topic)) {
        matched = true
        if (!visit(topic, pair)) return
      } else {
        const next = nextCandidate(levels, topic.split('/'))
        if (next === undefined) return
        const key = keys.retainedHead(tenant, next.levels.join('/'))
        seekKey = next.pastChildren ? Buffer.concat([key, AFTER_CHILDREN]) : key
      }
    }
    const last = page.at(-1)
    if (last === undefined || page.length < limit) break
    const following = keyAfter(last.key)
    const didSeek = seekKey !== undefined && Buffer.compare(seekKey, following) > 0
    from = didSeek && seekKey !== undefined ? seekKey : following
    limit = didSeek && !matched ? PAGE_PAIRS_MIN : Math.min(limit * 2, PAGE_PAIRS_MAX)
  }
}

/** Bodies fetched per iterator step. The step starts at one and adapts to their size, to avoid reading far beyond the byte limit. */
const STEP_PAIRS_MAX = 16

/**
 * Visits the bodies that match `prefix/#` in topic order, starting after `after`, until a limit is reached but at least once. Returns
 * true if no more remain.
 */
export async function scanSubtree(
  kv: Pick<Kv, 'iterate'>,
  keys: GroupKeys,
  tenant: string,
  filter: string,
  after: string | undefined,
  limit: { readonly count: number; readonly bytes: number },
  visit: (topic: string, pair: KvPair) => void,
): Promise<boolean> {
  const { gte, lt } = keys.retainedBodies(tenant, filter)
  const resumed = after === undefined ? gte : keyAfter(keys.retainedBody(tenant, after))
  const tenantBytes = Buffer.byteLength(tenant)
  let countLeft = limit.count
  let bytesLeft = limit.bytes
  const read = async (from: Buffer): Promise<boolean> => {
    const iterator = kv.iterate({ gte: from, lt, limit: countLeft })
    let step = 1
    try {
      while (countLeft > 0 && bytesLeft > 0) {
        const pairs = await iterator.next(Math.min(countLeft, step))
        const largest = pairs.reduce((most, { value }) => Math.max(most, value.length), 1)
        step = Math.max(1, Math.min(STEP_PAIRS_MAX, Math.floor(bytesLeft / largest)))
        if (pairs.length === 0) return true
        for (const pair of pairs) {
          const topic = topicOfKey(pair.key, tenantBytes)
          if (!matches(filter, topic)) return topic.startsWith('$') ? read(keys.retainedBody(tenant, AFTER_SERVER_TOPICS)) : true
          visit(topic, pair)
          countLeft--
          bytesLeft -= pair.value.length
        }
      }
      return false
    } finally {
      await iterator.close()
    }
  }
  return read(Buffer.compare(resumed, gte) > 0 ? resumed : gte)
}

/** A position in topic order: the topic itself or, with `pastChildren`, the end of its subtree. */
interface SeekTarget {
  readonly levels: readonly string[]
  readonly pastChildren: boolean
}

/** Given a topic that does not match, returns the next position at which a match is possible, if any. */
export function nextCandidate(filter: readonly string[], topic: readonly string[]): SeekTarget | undefined {
  if (topic[0]?.startsWith('$') === true && (filter[0] === '+' || filter[0] === '#'))
    return { levels: [AFTER_SERVER_TOPICS], pastChildren: false }
  let lastPlus = -1
  for (const [at, wanted] of filter.entries()) {
    const level = topic[at]
    // The topic is shorter than the filter: continue with its children.
    if (level === undefined) return { levels: [...topic, wanted === '+' ? '' : wanted], pastChildren: false }
    if (wanted === '+') lastPlus = at
    else if (wanted !== level) {
      if (Buffer.compare(Buffer.from(level), Buffer.from(wanted)) < 0)
        return { levels: [...topic.slice(0, at), wanted], pastChildren: false }
      return lastPlus === -1 ? undefined : { levels: topic.slice(0, lastPlus + 1), pastChildren: true }
    }
  }
  // The topic is longer than the filter: skip the whole subtree.
  return { levels: topic.slice(0, filter.length), pastChildren: true }
}
