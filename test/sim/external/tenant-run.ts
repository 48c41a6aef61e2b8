// SPDX-License-Identifier: Apache-2.0
// What a run with external topics adds when its clients are a tenant's: the grant, which an operator may revoke for a while, a neighbour
// in `default` that writes to the same topic names, and the tenant's deletion at the end.
import { must } from '#base/assert'
import type { LogId } from '#contract/client/engine-client'
import { parseIntakeName } from '#contract/record/external-record'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { parsePackName } from '../../../src/engine/archive/pack-name.ts'
import { type ArchiveCluster, machinesOf } from '../archive/archive-cluster.ts'
import type { ArchiveSetup } from '../archive/archive-configuration.ts'
import { ARCHIVE_NAMES } from '../archive/topics.ts'
import type { WorkloadRun } from '../cluster/broker/workload-run.ts'
import type { AdminClient } from '../operation/admin-client.ts'
import { append, stored } from '../tenant-logs/tenant-cluster.ts'
import type { SimRandom } from '../world/random.ts'
import { ExternalViolation } from './violation.ts'

const NEIGHBOUR = 'neighbour:'
const PAUSE_MS_MAX = 400
const REVOKED_MS_MAX = 3_000

export class TenantRun {
  readonly #cluster: ArchiveCluster<ArchiveSetup>
  readonly #admin: AdminClient
  readonly #random: SimRandom
  readonly #topic: string
  /** The neighbour's payloads. */
  readonly #acknowledged: string[] = []
  readonly #work: Promise<void>[] = []

  /** `topic` is external in the tenant and in `default`. */
  constructor(cluster: ArchiveCluster<ArchiveSetup>, admin: AdminClient, topic: string) {
    this.#cluster = cluster
    this.#admin = admin
    this.#random = cluster.world.random.stream('tenant')
    this.#topic = topic
    cluster.removalWatchers.push((names) => this.#checkFolders(names))
  }

  /** Gives the tenant the settings that `default` has in its file. */
  async prepare(): Promise<void> {
    await this.#grant(ARCHIVE_NAMES)
    for (const [at, settings] of this.#cluster.configuration.tables.entries())
      await this.#admin.request('PUT /topic-settings/{name}', { params: { name: `table-${at}` }, body: { order: 100 + at, settings } })
    await this.#admin.untilHandedOver()
  }

  /** A restore may lose the neighbour's messages or the grant, and a storage change needs the grant. */
  start(durationMs: number, operations: readonly string[]): void {
    if (operations.includes('restore')) return
    this.#work.push(this.#writeUntil(this.#cluster.world.nowMs + durationMs))
    if (!operations.includes('changeStorage')) this.#work.push(this.#revokeWithin(durationMs))
  }

  /** Resolves when the tenant has its grant back, and the neighbour has stopped. */
  async settled(): Promise<void> {
    await Promise.all(this.#work)
  }

  /** Deletes the tenant. Its objects must go, and the neighbour's messages stay. */
  async finish(run: WorkloadRun, logs: readonly LogId[]): Promise<void> {
    const cluster = this.#cluster
    const name = this.#admin.tenant
    this.#checkFolders(this.#objects())
    cluster.packs.markRemoved(logs)
    must(cluster.network.login, 'the clients of a tenant log in').mayBeRefused = true
    await run.finish('the tenant is deleted', this.#admin.request('DELETE /tenants/{name}', { params: { name }, query: { confirm: name } }))
    await cluster.until("the tenant's objects are deleted", () => this.#objects().filter((object) => object.includes('/tenants/')))
    const read = await run.finish("the neighbour's topic is read", this.#readNeighbour())
    const problem = read.find((payload) => !payload.startsWith(NEIGHBOUR)) ?? this.#acknowledged.find((payload) => !read.includes(payload))
    if (problem !== undefined)
      throw new ExternalViolation('tenant', `the topic of default ${read.includes(problem) ? 'has' : 'lacks'} ${problem}`)
    cluster.probe.reached('tenant.erased')
  }

  async #grant(archives: readonly string[]): Promise<void> {
    await this.#admin.request('PATCH /tenants/{name}', { params: { name: this.#admin.tenant }, body: { settings: { archives } } })
  }

  async #revokeWithin(durationMs: number): Promise<void> {
    await this.#admin.sleep((durationMs / 2) * this.#random.fraction())
    await this.#grant([])
    this.#cluster.probe.reached('tenant.revoked')
    await this.#admin.sleep(REVOKED_MS_MAX * this.#random.fraction())
    await this.#grant(ARCHIVE_NAMES)
  }

  async #writeUntil(endMs: number): Promise<void> {
    const admin = this.#admin
    for (let count = 0; this.#cluster.world.nowMs < endMs; count++) {
      const node = await admin.anyNode('broker')
      const view = must(node.program, 'the node serves').engine.defaultTenant
      const [topic, payload] = [this.#topic, `${NEIGHBOUR}${count};`]
      const attempt = await admin.on(node, () => append(view, view.logOf('segment', topic), [{ topic, payload }]))
      if (attempt.kind === 'done' && attempt.reply.kind === 'appended') this.#acknowledged.push(payload)
      await admin.sleep(PAUSE_MS_MAX * this.#random.fraction())
    }
  }

  async #readNeighbour(): Promise<readonly string[]> {
    for (; ; await this.#admin.sleep(PAUSE_MS_MAX)) {
      const node = await this.#admin.anyNode('broker')
      const attempt = await this.#admin.on(node, () => stored(must(node.program, 'the node serves').engine.defaultTenant, this.#topic))
      if (attempt.kind === 'done') return attempt.reply
    }
  }

  #objects(): readonly string[] {
    const cluster = this.#cluster
    return [...cluster.backends.values()].flatMap(({ objects }) => [...objects.keys()]).filter((name) => !cluster.isInherited(name))
  }

  /** Each object must be in the folder of the one tenant whose messages it holds. */
  #checkFolders(names: readonly string[]): void {
    const { backends, nodes, world } = this.#cluster
    const machines = nodes.withRole('engine').flatMap(({ program }) => (program ? machinesOf(program) : []))
    for (const name of names) {
      const [pack, intake] = [parsePackName(name), parseIntakeName(name)]
      const foreign = intake?.tenant === DEFAULT_TENANT ? 'client-' : NEIGHBOUR
      const isMixed = intake !== undefined && [...backends.values()].some(({ objects }) => objects.get(name)?.includes(foreign))
      if (isMixed || machines.some(({ log, tenant }) => log === pack?.log && tenant !== pack.tenant))
        world.fail(new ExternalViolation('tenant', `${name} holds messages of another tenant`))
    }
  }
}
