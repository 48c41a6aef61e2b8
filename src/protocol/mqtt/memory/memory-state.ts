// SPDX-License-Identifier: Apache-2.0
// The state of a memory session, and the compact JSON in which its holder keeps it and sends it to other brokers.
//
//   state        := [is-portable, [positions…], [subscription…], [cursor…], [[packet-id, log]…]]
//   positions    := [log, position, log, position, …]
//   subscription := [filter, qos, flags, identifier, index-of-positions, retained-after?]
//   cursor       := [log, next, seen, in-flight?, replays?]
import type { LogId, LogPosition } from '#contract/client/engine-client'
import type { Cursor, InFlight, ReplayPosition, Subscription } from '#contract/record/session'
import { isShared, type ShardStore } from '#messaging'

export interface MemoryState {
  readonly subscriptions: readonly Subscription[]
  readonly cursors: readonly Cursor[]
  /** The client's QoS 2 messages that await PUBREL in memory logs, which no other process can look up. */
  readonly unreleased: readonly { readonly packetId: number; readonly log: LogId }[]
  /** The state has no positions in memory logs, so its subscriptions start at their ends. */
  readonly isPortable: boolean
}

type SubscriptionRow = [filter: string, qos: number, flags: number, identifier: number, since: number, retainedAfter?: string]
type CursorRow = [log: LogId, next: number, seen: number, inFlight?: readonly InFlight[], replays?: readonly ReplayPosition[]]
type StateRow = [isPortable: boolean, positions: number[][], SubscriptionRow[], CursorRow[], unreleased: [number, LogId][]]

const FLAG = { noLocal: 1, retainAsPublished: 2, exclusive: 4, replay: 8 } as const

export function encodeState({ subscriptions, cursors, unreleased, isPortable }: MemoryState): string {
  const starts = new Map<Subscription['since'], number>()
  const rows = subscriptions.map((subscription): SubscriptionRow => {
    const { filter, qos, identifier, since, retainedAfter } = subscription
    const start = starts.get(since) ?? starts.size
    starts.set(since, start)
    const row: SubscriptionRow = [filter, qos, flagsOf(subscription), identifier, start]
    if (retainedAfter !== undefined) row.push(retainedAfter)
    return row
  })
  const positions = [...starts.keys()].map((since) => since.flatMap(({ log, position }) => [log, position]))
  const state: StateRow = [isPortable, positions, rows, cursors.map(rowOf), unreleased.map(({ packetId, log }) => [packetId, log])]
  return JSON.stringify(state)
}

const flagsOf = ({ noLocal, retainAsPublished, exclusive, replay }: Subscription): number =>
  (noLocal ? FLAG.noLocal : 0) |
  (retainAsPublished ? FLAG.retainAsPublished : 0) |
  (exclusive ? FLAG.exclusive : 0) |
  (replay ? FLAG.replay : 0)

function rowOf({ log, next, seen, inFlight, replays }: Cursor): CursorRow {
  if (replays !== undefined) return [log, next, seen, inFlight, replays]
  return inFlight.length === 0 ? [log, next, seen] : [log, next, seen, inFlight]
}

export function decodeState(text: string): MemoryState {
  const [isPortable, positions, subscriptions, cursors, unreleased] = JSON.parse(text) as StateRow
  const starts = positions.map(pairsOf)
  return {
    isPortable,
    subscriptions: subscriptions.map(([filter, qos, flags, identifier, start, retainedAfter]) => ({
      filter,
      qos,
      noLocal: (flags & FLAG.noLocal) !== 0,
      retainAsPublished: (flags & FLAG.retainAsPublished) !== 0,
      identifier,
      since: starts[start] ?? [],
      ...((flags & FLAG.exclusive) !== 0 && { exclusive: true }),
      ...((flags & FLAG.replay) !== 0 && { replay: true }),
      ...(retainedAfter !== undefined && { retainedAfter }),
    })),
    cursors: cursors.map(([log, next, seen, inFlight = [], replays]) => ({ log, next, seen, inFlight, ...(replays && { replays }) })),
    unreleased: unreleased.map(([packetId, log]) => ({ packetId, log })),
  }
}

const pairsOf = (flat: readonly number[]): readonly LogPosition[] =>
  Array.from({ length: flat.length / 2 }, (_, at) => ({ log: flat[2 * at] as LogId, position: flat[2 * at + 1] as number }))

export const isMemoryLog = (store: Pick<ShardStore, 'describe'>, log: LogId): boolean => store.describe(log)?.storage === 'memory'

/** Whether an offline session keeps the filter registered, so that other nodes go on forwarding its unstored messages. */
export const staysRegistered = ({ filter, qos, replay }: Subscription): boolean => qos > 0 && replay !== true && !isShared(filter)

/**
 * The state as another process can use it. Every process numbers its memory logs' records by itself, so their positions are dropped.
 * A QoS 2 message in flight from such a log cannot be resent. It continues with PUBREL, because the client would otherwise take the next
 * message with its packet id for a duplicate.
 */
export function portableState(state: MemoryState, store: Pick<ShardStore, 'describe'>): MemoryState {
  const starts = new Map<Subscription['since'], Subscription['since']>()
  const subscriptions = state.subscriptions.map((subscription) => {
    const since = starts.get(subscription.since) ?? subscription.since.filter(({ log }) => !isMemoryLog(store, log))
    starts.set(subscription.since, since)
    return { ...subscription, since }
  })
  const cursors = state.cursors.flatMap((cursor): readonly Cursor[] => {
    if (!isMemoryLog(store, cursor.log)) return [cursor]
    const inFlight = cursor.inFlight.filter(({ qos }) => qos === 2).map(({ share: _, ...entry }) => ({ ...entry, released: true }))
    return inFlight.length === 0 ? [] : [{ log: cursor.log, next: 0, seen: 0, inFlight }]
  })
  return { subscriptions, cursors, unreleased: state.unreleased, isPortable: true }
}
