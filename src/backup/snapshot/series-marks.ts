// SPDX-License-Identifier: Apache-2.0
// Tells the snapshot writer when a log on any node has started a series in an archive.
import { isPlatformError } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'

const REFRESH_MS = 5_000

/** A hash of a node's series in the archive. Undefined if it has none. */
type MarkOf = (archive: string) => number | undefined

export class SeriesMarks {
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #local: MarkOf
  readonly #peers: () => readonly number[]
  readonly #queries: ClusterQueryClient<{ mark: (archive: string) => Promise<number | undefined> }>
  /** By archive. An unreachable node keeps its last mark, so that an outage triggers no snapshot. */
  readonly #remote = new Map<string, { dueMs: number; readonly byNode: Map<number, number | undefined> }>()

  constructor(ports: Pick<Ports, 'clock' | 'crash'>, nodes: ClusterQueries, local: MarkOf, peers: () => readonly number[]) {
    this.#ports = ports
    this.#local = local
    this.#peers = peers
    this.#queries = nodes.share('archiveSeries', { mark: async (archive: string) => local(archive) })
  }

  /** Combines the marks of all nodes. Those of peers are refreshed in the background, for as long as this is polled. */
  of(archive: string): number | undefined {
    const { clock, crash } = this.#ports
    const peers = this.#peers()
    const known = this.#remote.get(archive) ?? { dueMs: 0, byNode: new Map<number, number | undefined>() }
    this.#remote.set(archive, known)
    if (clock.monotonic() >= known.dueMs) {
      known.dueMs = clock.monotonic() + REFRESH_MS
      for (const node of peers)
        this.#queries.at(node, 'mark', [archive]).then(
          (mark) => known.byNode.set(node, mark),
          (error: Error) => isPlatformError(error) || crash(error),
        )
    }
    const marks = [this.#local(archive), ...peers.map((node) => known.byNode.get(node))].filter((mark) => mark !== undefined)
    return marks.length === 0 ? undefined : marks.reduce((sum, mark) => sum + mark)
  }
}
