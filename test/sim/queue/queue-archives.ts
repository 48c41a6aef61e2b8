// SPDX-License-Identifier: Apache-2.0
// The archives of a run with queues: the faults of their backends, and an operator who keeps changing the policy that names them.
import type { ArchiveCluster } from '../archive/archive-cluster.ts'
import type { ArchiveSetup } from '../archive/archive-configuration.ts'
import { ArchiveFaults } from '../archive/archive-faults.ts'
import { ARCHIVE_NAMES } from '../archive/topics.ts'
import type { ExtraFaults } from '../cluster/broker/workload-run.ts'
import { AdminClient } from '../operation/admin-client.ts'
import type { OperatedWorkload } from '../operation/operation.ts'
import type { SimRandom } from '../world/random.ts'

const CHANGE_MS_MEAN = 4_000
const POLICY = { params: { name: 'deep' }, query: { vhost: '/' } }

export class QueueArchives implements ExtraFaults {
  readonly cluster: ArchiveCluster<ArchiveSetup>
  readonly isOver = true
  readonly #random: SimRandom
  readonly #admin: AdminClient
  #faults: ArchiveFaults | undefined

  constructor(cluster: ArchiveCluster<ArchiveSetup>, tenant: string | undefined) {
    this.cluster = cluster
    this.#random = cluster.world.random.stream('queue archives')
    this.#admin = new AdminClient(cluster.nodes, this.#random, tenant)
  }

  /** What the checker of recovery points needs. */
  get objects(): NonNullable<OperatedWorkload['archived']> {
    const { packs, removalWatchers } = this.cluster
    return { neededSince: (fromMs) => packs.listedSince(fromMs), watchRemovals: (watcher) => void removalWatchers.push(watcher) }
  }

  start(): void {
    const { backends, configuration, world } = this.cluster
    for (const backend of backends.values()) backend.conditions = configuration.backend
    this.#faults = new ArchiveFaults(this.cluster, this.#random.stream('faults'))
    this.#changePolicy().catch((error: unknown) => world.fail(error))
  }

  stop(): void {
    this.#faults?.stop()
    this.#faults = undefined
    for (const backend of this.cluster.backends.values()) backend.heal()
  }

  /** A request is refused until the upgrade is finalized. */
  async #changePolicy(): Promise<void> {
    const random = this.#random
    const { tenant } = this.#admin
    const grant = { params: { name: tenant }, body: { settings: { archives: ARCHIVE_NAMES } } }
    for (let isFirst = true; this.#faults !== undefined; isFirst = false) {
      const body = { pattern: '.*', applyTo: 'queues', priority: 0, definition: { archive: random.pick(ARCHIVE_NAMES) } }
      if (tenant !== undefined) await this.#admin.attempt('PATCH /tenants/{name}', grant)
      if (isFirst || random.chance(0.85)) await this.#admin.attempt('PUT /amqp/policies/{name}', { ...POLICY, body })
      else await this.#admin.attempt('DELETE /amqp/policies/{name}', POLICY)
      await this.#admin.sleep(random.delayMs(CHANGE_MS_MEAN))
    }
  }
}
