// SPDX-License-Identifier: Apache-2.0
// One level of the topic tree, as each of its sources lists it: the logs, the retained messages and the brokers' live traffic.
// These values travel between nodes as JSON.

/** The tree keeps and shows this much of a payload. */
export const PREVIEW_BYTES_MAX = 1024

/** The first `count` children of `parent` whose names sort at or after `from`. */
export interface LevelRange {
  /** Ends with '/', or is empty for the root. */
  readonly parent: string
  readonly from: string
  readonly count: number
}

export interface LastMessage {
  readonly timeMs: number
  readonly qos: number
  /** The first bytes of the payload, in latin1. */
  readonly preview: string
  readonly payloadBytes: number
}

export interface TopicChild {
  /** One topic level, which may be empty. */
  readonly name: string
  readonly hasChildren: boolean
  readonly last?: LastMessage | undefined
  readonly isRetained?: boolean | undefined
  /** Messages per second on the topic itself. */
  readonly rate?: number
  /** Messages per second on the topic and all topics below it. */
  readonly subtreeRate?: number
}

/** Describes a message whose payload is `bytes[start, end)`. */
export const lastMessageOf = (timeMs: number, qos: number, bytes: Buffer, start = 0, end = bytes.length): LastMessage => ({
  timeMs,
  qos,
  preview: bytes.toString('latin1', start, Math.min(end, start + PREVIEW_BYTES_MAX)),
  payloadBytes: end - start,
})

/** The child of `parent` that is or contains `topic`. */
export function childOf(parent: string, topic: string): TopicChild {
  const end = topic.indexOf('/', parent.length)
  return { name: topic.slice(parent.length, end === -1 ? undefined : end), hasChildren: end !== -1 }
}

/** A string whose code unit order is the UTF-8 byte order of `name`, which the stores use. */
export const sortKeyOf = (name: string): string => (/\P{ASCII}/u.test(name) ? Buffer.from(name).toString('latin1') : name)

/** Combines the entries of each name, and returns those in the range in order. The newest message wins, and rates add up. */
export function mergeChildren(children: Iterable<TopicChild>, { from, count }: LevelRange): readonly TopicChild[] {
  const fromKey = sortKeyOf(from)
  const merged = new Map<string, TopicChild>()
  for (const child of children) {
    const key = sortKeyOf(child.name)
    const known = merged.get(key)
    if (key >= fromKey) merged.set(key, known === undefined ? child : combine(known, child))
  }
  const keys = [...merged.keys()].sort().slice(0, count)
  return keys.map((key) => merged.get(key) as TopicChild)
}

const combine = (a: TopicChild, b: TopicChild): TopicChild => ({
  name: a.name,
  hasChildren: a.hasChildren || b.hasChildren,
  last: (a.last?.timeMs ?? -1) >= (b.last?.timeMs ?? -1) ? a.last : b.last,
  isRetained: a.isRetained || b.isRetained,
  rate: (a.rate ?? 0) + (b.rate ?? 0),
  subtreeRate: (a.subtreeRate ?? 0) + (b.subtreeRate ?? 0),
})
