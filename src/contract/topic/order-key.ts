// SPDX-License-Identifier: Apache-2.0
// A topic's ordering key is the part of its name that selects its stripe, so topics with one key share a log and keep their order.

/** The levels that make up the key, counted from 1. */
export type OrderBy = readonly number[]

const SPARKPLUG_ROOT = 'spBv1.0'

/** In spBv1.0/GROUP/TYPE/NODE/DEVICE, one sequence number runs through all topics of an edge node. */
export const SPARKPLUG: { readonly filter: string; readonly orderBy: OrderBy } = { filter: `${SPARKPLUG_ROOT}/#`, orderBy: [2, 4] }

/** For a filter, whether all its topics are Sparkplug's. */
export const isSparkplug = (topic: string): boolean => topic.startsWith(SPARKPLUG_ROOT) && (topic[SPARKPLUG_ROOT.length] ?? '/') === '/'

/** Also behind the prefix of a link or bridge. */
export const isSparkplugBirth = (topic: string): boolean => topic.includes('BIRTH/') && /\/(?:NBIRTH|DBIRTH\/[^/]*)\/[^/]*$/.test(topic)

/** A missing level counts as empty. Never change the result: stored messages stay where its hash has put them. */
export function orderKeyOf(topic: string, orderBy: OrderBy): string {
  const levels = topic.split('/')
  return orderBy.map((level) => levels[level - 1] ?? '').join('/')
}

export const formatOrderBy = (orderBy: OrderBy): string => `order_by = [${orderBy.join(', ')}]`
