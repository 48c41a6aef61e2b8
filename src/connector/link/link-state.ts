// SPDX-License-Identifier: Apache-2.0
// What each side of a link saves, and how it resumes after either side has lost data (D-2211).
import { type Cursor, earliest, type Offsets, passedBeyond } from './cursor.ts'
import type { Checkpoint, FrameOf, SenderReport } from './frames.ts'
import { filtersOverlap, type Route } from './routes.ts'

/** A route that this side sends. */
export interface RouteState extends Cursor {
  /** Part of the route's origins. */
  readonly id: number
  /** The route's `strip_prefix` and `prefix`. */
  readonly renaming: string
  /** Where the route began. */
  readonly start: Offsets
  /** The retained messages from before `places` are still to be sent. */
  readonly needsRetained: boolean
}

export interface PeerState {
  readonly cluster: string
  readonly generation: number
  /** The highest that it has reported as saved. */
  readonly sequence: number
  /** All of its messages before these offsets are stored here. */
  readonly checkpoint: Checkpoint
  readonly report?: SenderReport | undefined
}

export interface LinkState {
  /** Grows with every exchange. If the peer knows a higher one, this side's disk was rolled back. */
  readonly sequence: number
  /** Part of this side's origins. Changes after a rollback, which assigns positions again under the same id prefix. */
  readonly generation: number
  readonly routes: readonly RouteState[]
  readonly peer?: PeerState | undefined
  /** This side's identity after its first handshake. A peer that missed that handshake must still take it for new, not for restored. */
  readonly first?: Pick<PeerState, 'cluster' | 'generation'> | undefined
  /** Messages received, including repeats. */
  readonly received: number
  /** In ms since 1970; 0 for never. */
  readonly contactMs: number
}

const isRoute = (cursor: Cursor): cursor is RouteState => 'id' in cursor

type Greeting = FrameOf<'state'>

const NEW_LINK: LinkState = Object.freeze({ sequence: 0, generation: 0, routes: [], received: 0, contactMs: 0 })

/**
 * Adapts saved state to the configured routes. A new route takes over the backlog of those it overlaps, or else begins at `latest`.
 * `backlogOf` gives a saved route's offset in every log that it matches. `held` are the cursors that earlier edits removed.
 */
export function withRoutes(
  state: LinkState = NEW_LINK,
  configured: readonly Omit<Route, 'priority'>[],
  latest: Offsets,
  backlogOf: (cursor: Cursor) => Offsets,
  held: readonly Cursor[] = [],
): LinkState {
  let { sequence } = state
  const routes = configured.map(({ filter, strip_prefix = '', prefix = '' }): RouteState => {
    const renaming = `${strip_prefix}#${prefix}`
    const running = state.routes.find((route) => route.filter === filter)
    if (running?.renaming === renaming) return running
    const replaced = [...state.routes, ...held].filter((cursor) => filtersOverlap(cursor.filter, filter))
    const alike = replaced.filter(isRoute).filter((route) => route.renaming === renaming)
    const same = replaced.find((cursor) => cursor.filter === filter)
    const places = same?.places ?? replaced.reduce((offsets, cursor) => earliest(offsets, backlogOf(cursor), true), latest)
    const passed = passedBeyond(
      backlogOf({ filter, places }),
      alike.filter(({ needsRetained }) => !needsRetained),
    )
    // A route that returns keeps its id, so that the receiver drops the batch that was in flight.
    const route = alike.find((other) => other === same) ?? { id: ++sequence, filter, renaming, start: places, places, needsRetained: true }
    return { ...route, passed }
  })
  return { ...state, sequence, routes }
}

/** The frame with which a side introduces its saved state. */
export function greetingOf(cluster: string, { generation, sequence, peer, first }: LinkState): Greeting {
  const known = peer && { cluster: peer.cluster, generation: peer.generation, sequence: peer.sequence, checkpoint: peer.checkpoint }
  const firstGeneration = first?.cluster === cluster ? first.generation : undefined
  return { type: 'state', cluster, generation, sequence, firstGeneration, peer: known }
}

/** The state after both sides have exchanged greetings. Unchanged routes keep their identity. */
export function resumed(state: LinkState, own: Greeting, other: Greeting): LinkState {
  const { peer } = state
  const generation = generationOf(own, other)
  const peerGeneration = generationOf(other, own)
  const hasPeerLostData =
    peer !== undefined && (peer.cluster !== other.cluster || peer.generation !== peerGeneration || isRolledBack(other, own))
  const isPeerNew = other.peer === undefined || other.firstGeneration === peerGeneration
  return {
    ...state,
    generation,
    first: peer === undefined ? { cluster: own.cluster, generation } : state.first,
    sequence: Math.max(state.sequence, generation) + 1,
    routes: hasPeerLostData ? state.routes.map((route) => rewound(route, other.peer?.checkpoint, isPeerNew)) : state.routes,
    peer: {
      cluster: other.cluster,
      generation: peerGeneration,
      sequence: Math.max(other.sequence, peer?.cluster === other.cluster ? peer.sequence : 0),
      checkpoint: peer?.checkpoint ?? [],
      report: peer?.report,
    },
  }
}

/** For a cluster whose logs may be behind its metadata. Unless they had just caught up, the peer must send all that it still has. */
export function afterRecovery(state: LinkState, clamp: (offsets: Offsets) => Offsets, isCaughtUp = false): LinkState {
  const routes = state.routes.map((route) => ({ ...route, start: clamp(route.start), places: clamp(route.places), passed: undefined }))
  return { ...state, routes, first: undefined, peer: isCaughtUp ? state.peer : state.peer && { ...state.peer, checkpoint: [] } }
}

const isRolledBack = (side: Greeting, { peer }: Greeting): boolean => peer?.cluster === side.cluster && peer.sequence > side.sequence

/** Both sides compute the same value, also when the handshake is repeated. */
const generationOf = (side: Greeting, other: Greeting): number =>
  isRolledBack(side, other) ? (other.peer?.sequence ?? 0) : side.generation

/** A new peer gets only the retained messages. Its marks drop whatever a restored peer still has. */
function rewound(route: RouteState, checkpoint: Checkpoint | undefined, isPeerNew: boolean): RouteState {
  const reached = checkpoint?.find(([id]) => id === route.id)?.[1]
  if (reached !== undefined) return { ...route, passed: undefined, places: earliest(route.places, reached) }
  return { ...route, passed: undefined, places: isPeerNew ? route.places : route.start, needsRetained: true }
}
