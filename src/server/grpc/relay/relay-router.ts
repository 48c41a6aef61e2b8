// SPDX-License-Identifier: Apache-2.0
// Decides for each peer whether this node connects to it directly or through a relay (D-080). Every node decides for its own outgoing
// connections, so nothing has to be agreed on. No probe is sent while all peers respond directly.
import { errorOf } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'

const TICK_MS = 250
/** One tick proves nothing: a keepalive may be a moment late, or unread after a stall of this process. */
const SUSPECT_TICKS = 2
/** Between two probes of one peer, and the head start that the direct link has over a relay. */
const PROBE_INTERVAL_MS = 1_000
/** Candidates asked at once. Later searches ask the next ones, so a dead node costs the same in a cluster of any size. */
const CANDIDATES_MAX = 3
/** Consecutive successful probes that end a detour. A flapping link stays relayed. */
const RECOVERY_PROBES = 5

/** The connections of a node. Probes resolve within seconds, with false on any failure. */
export interface RoutedNetwork {
  peers(): readonly NodeId[]
  /** Whether the peer's keepalives arrive on its current route. */
  isResponsive(peer: NodeId): boolean
  probeDirect(peer: NodeId): Promise<boolean>
  /** Whether `relay` answers and reaches `peer` directly. */
  probeVia(relay: NodeId, peer: NodeId): Promise<boolean>
  /** Reconnects to the peer through `relay`, or directly if that is undefined. */
  setRoute(peer: NodeId, relay: NodeId | undefined): void
}

export interface RouterPorts {
  readonly clock: Clock
  readonly crash: (reason: Error) => void
}

interface Route {
  readonly peer: NodeId
  relay: NodeId | undefined
  silentTicks: number
  /** Searches for a relay since the peer last responded. */
  searches: number
  directSuccesses: number
  readonly running: Set<Task>
}

type Task = 'search' | 'recovery'

export class RelayRouter {
  readonly #ports: RouterPorts
  readonly #network: RoutedNetwork
  readonly #routes = new Map<NodeId, Route>()
  #timer: Timer | undefined

  constructor(ports: RouterPorts, network: RoutedNetwork) {
    this.#ports = ports
    this.#network = network
  }

  start(): void {
    this.#tick()
  }

  stop(): void {
    this.#timer?.cancel()
    for (const peer of this.#routes.keys()) this.forget(peer)
  }

  /** Whether the peer responds without a relay. Only such peers serve as relays, which rules out routing loops. */
  isDirect(peer: NodeId): boolean {
    return this.#routes.get(peer)?.relay === undefined && this.#network.isResponsive(peer)
  }

  /** Returns to the direct route and ignores the probes in flight. */
  forget(peer: NodeId): void {
    const route = this.#routes.get(peer)
    if (route !== undefined) this.#switch(route, undefined)
    this.#routes.delete(peer)
  }

  readonly #tick = (): void => {
    this.#timer = this.#ports.clock.after(TICK_MS, this.#tick)
    const peers = new Set(this.#network.peers())
    for (const peer of this.#routes.keys()) if (!peers.has(peer)) this.forget(peer)
    for (const peer of peers) {
      const route = this.#routeTo(peer)
      if (this.#network.isResponsive(peer)) route.silentTicks = route.searches = 0
      else if (++route.silentTicks >= SUSPECT_TICKS) this.#run(route, 'search', () => this.#search(route))
      if (route.relay !== undefined) this.#run(route, 'recovery', () => this.#recover(route))
    }
  }

  #routeTo(peer: NodeId): Route {
    const route = this.#routes.get(peer) ?? { peer, relay: undefined, silentTicks: 0, searches: 0, directSuccesses: 0, running: new Set() }
    this.#routes.set(peer, route)
    return route
  }

  /** Runs one task of a kind at a time, with a pause after each. */
  #run({ running }: Route, task: Task, work: () => Promise<void>): void {
    if (running.has(task)) return
    running.add(task)
    work().then(
      () => this.#ports.clock.after(PROBE_INTERVAL_MS, () => running.delete(task)),
      (error: unknown) => this.#ports.crash(errorOf(error)),
    )
  }

  /** A link counts as cut only if a relay reaches the peer before and after a failed direct probe. A dead, paused or starting peer fails that test. */
  async #search(route: Route): Promise<void> {
    const network = this.#network
    const { peer, relay: current } = route
    if (current !== undefined && this.isDirect(current) && (await network.probeVia(current, peer))) return
    const relay = await this.#findRelay(route)
    const isCut = relay !== undefined && (await this.#beatsDirect(relay, peer))
    if (!network.isResponsive(peer)) this.#switch(route, isCut ? relay : undefined)
  }

  /** Resolves with the first candidate that reaches the peer. */
  #findRelay(route: Route): Promise<NodeId | undefined> {
    const direct = [...this.#routes.keys()].filter((node) => node !== route.peer && this.isDirect(node)).sort((a, b) => a - b)
    const first = (route.searches++ * CANDIDATES_MAX) % Math.max(1, direct.length)
    const candidates = [...direct.slice(first), ...direct.slice(0, first)].slice(0, CANDIDATES_MAX)
    return new Promise((resolve, reject) => {
      const ask = async (relay: NodeId): Promise<void> => {
        if (await this.#network.probeVia(relay, route.peer)) resolve(relay)
      }
      Promise.all(candidates.map(ask)).then(() => resolve(undefined), reject)
    })
  }

  /** Whether `relay` reaches the peer sooner than a direct probe with a head start. */
  #beatsDirect(relay: NodeId, peer: NodeId): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const headStart = this.#ports.clock.after(PROBE_INTERVAL_MS, () => void this.#network.probeVia(relay, peer).then(resolve, reject))
      this.#network.probeDirect(peer).then((isReached) => {
        if (!isReached) return
        headStart.cancel()
        resolve(false)
      }, reject)
    })
  }

  async #recover(route: Route): Promise<void> {
    const isReached = await this.#network.probeDirect(route.peer)
    route.directSuccesses = isReached ? route.directSuccesses + 1 : 0
    if (route.directSuccesses >= RECOVERY_PROBES) this.#switch(route, undefined)
  }

  #switch(route: Route, relay: NodeId | undefined): void {
    if (route.relay === relay || this.#routes.get(route.peer) !== route) return
    route.relay = relay
    route.directSuccesses = 0
    this.#network.setRoute(route.peer, relay)
  }
}
