// SPDX-License-Identifier: Apache-2.0
// The cluster's key-value store on a node with a replica. Any such node accepts writes and linearizable reads; stale reads and watches
// are served from local state.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { KvRange } from '#base/port/kv'
import type { KvClient, KvWatch, KvWatchRequest } from '#contract/client/kv-client'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { tenantOfKey } from '../../codec/tenant-codec.ts'
import { checkSpan } from '../../command/kv-command.ts'
import type { GroupClient } from '../group-client.ts'
import type { ReplicaReads } from '../replica-reads.ts'
import { GroupKv, PairPage } from './group-kv.ts'
import { KvHistory } from './kv-history.ts'
import { KvWatcher } from './kv-watch.ts'

const RANGE_PAGE_PAIRS = 64
/** Per node, across all clients. The watches of tenants do not count: only the node opens them, and idle ones cost no CPU time. */
const WATCHES_MAX = 10_000

export class KvService extends GroupKv implements KvClient {
  readonly #group: GroupClient
  readonly #replica: ReplicaReads
  readonly #history: KvHistory
  readonly #watches = new Set<KvWatcher>()
  readonly #tenantWatches = new Set<KvWatcher>()
  #stopping: PlatformError | undefined

  constructor(group: GroupClient, replica: ReplicaReads, clock: Clock) {
    super(group, clock)
    this.#group = group
    this.#replica = replica
    this.#history = new KvHistory(replica, group.keys, group.signal)
  }

  /** Ends all watches, so that their readers fail over. */
  stop(): void {
    this.#stopping = new PlatformError(ERROR_CODES.stopping, 'this node is stopping; resume the watch on another node')
    this.#history.stop()
    for (const watch of [...this.#watches, ...this.#tenantWatches]) watch.interrupt()
  }

  watch(request: KvWatchRequest): KvWatch {
    checkSpan(request)
    const { fromRevision } = request
    if (fromRevision !== undefined && !(Number.isSafeInteger(fromRevision) && fromRevision >= 1))
      throw new PlatformError(ERROR_CODES.invalid, 'a watch must start at revision 1 or later')
    const watches = tenantOfKey(request.gte) === DEFAULT_TENANT ? this.#watches : this.#tenantWatches
    if (watches === this.#watches && watches.size >= WATCHES_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `this node has ${WATCHES_MAX} watches; try another`)
    const watch = new KvWatcher(this.#history, watches === this.#watches ? request : { ...request, skipsProgress: true }, {
      start: async () => {
        if (fromRevision !== undefined) return fromRevision - 1
        await this.#group.barrier()
        return this.#history.revision()
      },
      failure: () => this.#stopping,
      onClose: (closed) => watches.delete(closed),
    })
    watches.add(watch)
    return watch
  }

  /** Fills the page from one iterator, so that it is a snapshot however many pairs it has. */
  protected override readPage(range: KvRange, limit: number): Promise<PairPage> {
    return this.#replica.stableRead(async (kv) => {
      const iterator = kv.iterate(range)
      const page = new PairPage(limit)
      try {
        for (;;) {
          const pairs = await iterator.next(Math.min(RANGE_PAGE_PAIRS, limit + 1 - page.pairs.length))
          page.add(pairs)
          if (pairs.length === 0 || page.more) return page
        }
      } finally {
        await iterator.close()
      }
    })
  }
}
