// SPDX-License-Identifier: Apache-2.0
// Where connectors, links and sites stand relative to one message: as the node that runs each one sees it, or else as it was saved.
import { matches } from '#base/topic-filter'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type MessagePlace, pageOfReaders, pendingState, type ReaderSource, type ReaderState } from '#contract/client/message-readers'
import { filtersOf } from '../definition/definition.ts'
import type { Sites } from '../hub/sites.ts'
import { filtersIn } from '../link/routes.ts'
import type { Connectors } from '../run/connectors.ts'
import { connectorNameOf } from '../run/hold/filter-change.ts'
import { cursorsOf } from '../run/progress-store.ts'

export function connectorReaders(connectors: Connectors, sites: Sites, nodes: ClusterQueries): readonly ReaderSource[] {
  const live = nodes.share('connectorReaders', {
    states: async (place: MessagePlace) =>
      [
        ...[...connectors.supervisors].map(([name, supervisor]) => [name, supervisor.stateOf(place)] as const),
        ...sites.sessions.map(({ peer, end }) => [connectorNameOf(peer.site), end.stateOf(place)] as const),
      ].flatMap(([key, state]) => (state === undefined ? [] : [[key, state] as const])),
  })

  async function savedState(key: string, filter: string, place: MessagePlace): Promise<ReaderState> {
    const progress = (await connectors.progress.readStale(key))?.progress
    const cursor = progress && cursorsOf(progress).find((saved) => saved.filter === filter)
    if (place.position < (new Map(cursor?.places).get(place.log) ?? 0)) return 'passed'
    return progress?.link === undefined ? 'waiting' : pendingState(place)
  }

  const sourceOf = (
    kind: ReaderSource['kind'],
    all: () => readonly { name: string; key: string; filters: readonly string[] }[],
  ): ReaderSource => ({
    kind,
    async page(place, after, limit) {
      const candidates = all().flatMap(({ name, key, filters }) => {
        const via = filters.find((filter) => matches(filter, place.topic))
        return via === undefined || !place.isDurable ? [] : { name, key, via }
      })
      if (candidates.length === 0) return { readers: [], next: undefined }
      const { answers, missing } = await live.all('states', [place])
      const states = new Map(answers.flatMap(({ value }) => value))
      return {
        ...(await pageOfReaders(candidates, after, limit, ({ key, via }) => states.get(key) ?? savedState(key, via, place))),
        missing,
      }
    },
  })
  return [
    sourceOf('connector', () => [...connectors.known].map(([name, { table }]) => ({ name, key: name, filters: filtersOf(table) }))),
    sourceOf('site', () =>
      [...sites.entries.entries].map(([name, { down }]) => ({ name, key: connectorNameOf(name), filters: filtersIn(down) })),
    ),
  ]
}
