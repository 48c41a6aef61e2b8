// SPDX-License-Identifier: Apache-2.0
// Keeps Kafka clients in their zone, which Kafka calls a rack. A consumer with `client.rack` is redirected to a replica there (KIP-392).
// Clients accept only a replica as the target, so that cannot serve brokers without the engine role, nor producers. A client whose id
// contains `zone=NAME` is told instead that the zone's brokers lead all partitions.
import type { LogReplicaSet } from '#contract/client/partition-client'
import type { Brokers } from './brokers.ts'

export type RackedBrokers = Pick<Brokers, 'self' | 'live' | 'rackOf'>

/** Where a fetch of a partition belongs: here, at another broker, or wherever the metadata says because the local replica lags. */
export type FetchRoute = 'here' | 'lagging' | { readonly replica: number }

const ZONE_IN_CLIENT_ID = /zone=([\w.-]+)/g

const brokersIn = (brokers: RackedBrokers, rack: string): readonly number[] => brokers.live.filter((node) => brokers.rackOf(node) === rack)

/**
 * The live brokers of the zone that a client id names. Kafka Streams and other frameworks append suffixes such as "-consumer-1" to the
 * id, so the longest zone that the name starts with counts.
 */
export function brokersNamedBy(brokers: RackedBrokers, clientId: string): readonly number[] {
  for (const [, name = ''] of clientId.matchAll(ZONE_IN_CLIENT_ID)) {
    const [rack] = brokers.live
      .flatMap((node) => brokers.rackOf(node) ?? [])
      .filter((known) => name.startsWith(known) && !/[A-Za-z0-9]/.test(name.charAt(known.length)))
      .sort((a, b) => b.length - a.length)
    if (rack !== undefined) return brokersIn(brokers, rack)
  }
  return []
}

/** The broker among `near` that reads the log with the fewest hops. `turn` spreads partitions over equally good ones. */
export function nearestOf(near: readonly number[], place: LogReplicaSet | undefined, turn: number): number | undefined {
  if (place?.leader !== undefined && near.includes(place.leader)) return place.leader
  const current = near.filter((node) => place?.lagging?.includes(node) !== true)
  const replicas = current.filter((node) => place?.replicas.includes(node))
  const best = replicas.length > 0 ? replicas : current
  return best[turn % best.length]
}

/** Routes the partitions of one Fetch request. Undefined if the client names no zone that has brokers. */
export function fetchRouter(
  brokers: RackedBrokers,
  rack: string | null,
  clientId: string,
): ((place: LogReplicaSet, turn: number) => FetchRoute) | undefined {
  const { self, live } = brokers
  const named = brokersNamedBy(brokers, clientId)
  const inRack = rack === null || rack === '' ? [] : brokersIn(brokers, rack)
  if (named.length + inRack.length === 0) return undefined
  return (place, turn) => {
    const advertised = nearestOf(named, place, turn) ?? place.leader
    if (place.lagging?.includes(self) === true && advertised !== undefined && live.includes(advertised)) return 'lagging'
    const replica = inRack.includes(self) && place.replicas.includes(self) ? self : nearestOf(inRack, place, turn)
    return replica === undefined || replica === self || !place.replicas.includes(replica) ? 'here' : { replica }
  }
}
