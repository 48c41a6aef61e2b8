// SPDX-License-Identifier: Apache-2.0
// Runs production's relay router in a simulated process. Probes and tunnels are modelled: traffic follows the route that the router sets.
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { RelayRouter } from '#server'
import type { PeerNetwork } from './peer-network.ts'

const ANSWER_MS = 10
const TIMEOUT_MS = 5_000
/** The keepalive timeout. */
const SILENCE_MS = 2_000

/** The router ends with the process that owns `clock`. */
export function startRelayRouter(network: PeerNetwork, clock: Clock, self: NodeId, peers: readonly NodeId[]): void {
  const heardAtMs = new Map(peers.map((peer) => [peer, clock.monotonic()]))
  const probe = (succeeds: boolean): Promise<boolean> =>
    new Promise((resolve) => clock.after(succeeds ? ANSWER_MS : TIMEOUT_MS, () => resolve(succeeds)))
  new RelayRouter(
    { clock, crash: (reason) => network.world.fail(reason) },
    {
      peers: () => peers,
      isResponsive: (peer) => {
        if (network.connectsOnRoute(self, peer)) heardAtMs.set(peer, clock.monotonic())
        return clock.monotonic() - (heardAtMs.get(peer) ?? 0) < SILENCE_MS
      },
      probeDirect: (peer) => probe(network.connects(self, peer)),
      probeVia: (relay, peer) => probe(network.connects(self, relay) && network.connects(relay, peer)),
      setRoute: (peer, relay) => network.setRoute(self, peer, relay),
    },
  ).start()
}
