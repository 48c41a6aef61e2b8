// SPDX-License-Identifier: Apache-2.0
// What a bridge's topic lines mean together: which topics cross, at which QoS and under which name.
import { type BridgeTopic, parseBridgeTopic } from '#base/bridge-topic'
import { covers, filterLevels, overlaps } from '#base/filter-relation'
import { matches } from '#base/topic-filter'
import { replacePrefix } from '../sink/topic-name.ts'

export const LEVELS_MAX = 256

export type Qos = BridgeTopic['qos']

export interface RemoteSubscription {
  readonly filter: string
  readonly qos: Qos
}

/** One direction of a topic line. `filter` and `from` are in the sending broker's names. */
interface Route extends RemoteSubscription {
  readonly from: string
  readonly to: string
}

/** The routes of one direction. */
class Direction {
  readonly routes: readonly Route[]
  readonly filters: readonly string[]
  readonly #renaming: readonly Route[]

  constructor(routes: readonly Route[]) {
    this.routes = routes
    this.filters = [...new Set(routes.map(({ filter }) => filter))]
    this.#renaming = routes.filter(({ from, to }) => from !== '' || to !== '')
  }

  /** As in Mosquitto, the first matching line that has a prefix renames the topic, even if a line without one precedes it. */
  rename(topic: string): string {
    const route = this.#renaming.find(({ filter }) => matches(filter, topic))
    if (route === undefined) return topic
    // Without a prefix on the other side, the parent topic has no other name.
    return replacePrefix(topic, route.from, route.to) || topic
  }

  /** Whether a message could cross for ever if both ends were one broker. A line that shortens topics cannot do that alone. */
  hasCycle(): boolean {
    const routes = this.routes.map((route) => ({ ...route, levels: filterLevels(route.filter) }))
    const states = new Map<Route, 'open' | 'done'>()
    const reachesCycle = (route: Route): boolean => {
      if (states.has(route)) return states.get(route) === 'open'
      states.set(route, 'open')
      const { filter, from, to } = route
      const output = filterLevels(to + filter.slice(from.length))
      const isFound = routes.some(
        (next) => (next !== route || to.length >= from.length) && overlaps(output, next.levels) && reachesCycle(next),
      )
      states.set(route, 'done')
      return isFound
    }
    return routes.some(reachesCycle)
  }

  /** Caps a message's QoS at the highest of the matching lines, if any matches. */
  qosOf(topic: string, published: number): Qos {
    let highest = -1
    for (const { filter, qos } of this.routes) if (qos > highest && matches(filter, topic)) highest = qos
    return (highest < 0 ? published : Math.min(highest, published)) as Qos
  }
}

export class TopicRoutes {
  readonly outgoing: Direction
  readonly incoming: Direction
  /** The remote filters of all lines, including those that are not subscribed to. */
  readonly allRemoteFilters: readonly string[]

  private constructor(topics: readonly BridgeTopic[]) {
    const route = ({ pattern, qos }: BridgeTopic, from: string, to: string): Route => ({ filter: from + pattern, qos, from, to })
    const without = (excluded: BridgeTopic['direction']) => topics.filter(({ direction }) => direction !== excluded)
    this.outgoing = new Direction(without('in').map((topic) => route(topic, topic.localPrefix, topic.remotePrefix)))
    this.incoming = new Direction(without('out').map((topic) => route(topic, topic.remotePrefix, topic.localPrefix)))
    this.allRemoteFilters = topics.map(({ remotePrefix, pattern }) => remotePrefix + pattern)
  }

  /** Takes the unvalidated `topics` setting, and skips invalid lines. */
  static of(lines: unknown): TopicRoutes {
    return new TopicRoutes([lines].flat().flatMap((line) => parseBridgeTopic(String(line)) ?? []))
  }

  get localFilters(): readonly string[] {
    return this.outgoing.filters
  }

  get remoteFilters(): readonly string[] {
    return this.incoming.filters
  }

  /**
   * The fewest subscriptions that cover the incoming lines, other than the `refused` filters. A broker may send a copy for each matching
   * subscription, or one copy at the QoS of any, so each has the highest QoS of the lines that it overlaps.
   */
  subscriptions(refused: ReadonlySet<string>): readonly RemoteSubscription[] {
    const routes = this.incoming.routes.flatMap((route) =>
      refused.has(route.filter) ? [] : { ...route, levels: filterLevels(route.filter) },
    )
    const widest = routes.filter(({ levels }, at) =>
      routes.every((other, otherAt) => !covers(other.levels, levels) || (otherAt >= at && covers(levels, other.levels))),
    )
    return widest.map(({ filter, levels }) => ({
      filter,
      qos: Math.max(...routes.filter((other) => overlaps(other.levels, levels)).map(({ qos }) => qos)) as Qos,
    }))
  }
}
