// SPDX-License-Identifier: Apache-2.0
// Finalizes a run's upgrade through the admin API, or checks that it can still be rolled back. Finalizing may lose, repeat and reorder
// nothing, and neither may the migration, which hands Sparkplug topics over to other logs.

import { FLOOR_RELEASE } from '#base/compatibility/releases'
import type { EngineClient } from '#contract/client/engine-client'
import type { UpgradeStatus } from '../../../src/meta/controller/upgrade/upgrade-status.ts'
import type { BrokerCluster, BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import { AdminClient, type AdminNode, type AdminTarget } from '../operation/admin-client.ts'
import type { SimProbe } from '../port/probe.ts'
import type { SimRandom } from '../world/random.ts'
import { SimFailure } from '../world/world.ts'
import type { Upgrade } from './installation.ts'
import { checkMemoryLogs, checkStripes } from './stripe-checker.ts'

const WAIT_MS_MAX = 180_000
const POLL_MS = 50
const RETRY_MS = 500
const REPEAT_MS = 5_000
/** Leaves the rest of the load for the time afterwards. */
const LOAD_SHARE_MAX = 0.6

export interface UpgradeTarget<Node extends AdminNode> extends AdminTarget<Node> {
  readonly probe: SimProbe
  /** Absent for a node that is never in a cluster. */
  readonly configuration?: { readonly voters: number }
  /** The engine as the tenant of the clients sees it. */
  viewOf(program: Node['program']): EngineClient | undefined
  describe(): string
}

export class UpgradeOperator<Node extends AdminNode = BrokerNode> {
  readonly #target: UpgradeTarget<Node>
  readonly #upgrade: Upgrade
  readonly #random: SimRandom
  readonly #admin: AdminClient<Node>
  #isFinishing = false

  constructor(target: UpgradeTarget<Node>, upgrade: Upgrade) {
    this.#target = target
    this.#upgrade = upgrade
    this.#random = target.world.random.stream('upgrade')
    this.#admin = new AdminClient(target, this.#random.stream('admin'), undefined)
  }

  /** Undefined for a new installation. */
  static of(cluster: BrokerCluster): UpgradeOperator | undefined {
    const { upgrade } = cluster.configuration
    return upgrade && new UpgradeOperator<BrokerNode>(cluster, upgrade)
  }

  /** Called when the nodes serve, before any client connects. */
  async prepare(): Promise<void> {
    const { createdAtVersion, clusterVersion, previousVersion, finalizes } = this.#upgrade
    this.#target.probe.reached(`upgrade.created-${createdAtVersion}.finalized-${clusterVersion}.ran-${previousVersion}`)
    await this.#complete('the status is known', this.#checkRollbackTarget())
    if (finalizes === 'before the load') await this.#complete('the upgrade is finalized', this.#finalize())
  }

  /** Called when the faults begin. */
  start(loadMs: number): void {
    if (this.#upgrade.finalizes !== 'under load') return
    this.#keepFinalizing(loadMs * LOAD_SHARE_MAX * this.#random.fraction()).catch((error: unknown) => this.#target.world.fail(error))
  }

  /** Called when the faults and operations have ended, while the clients still run. */
  async finish(): Promise<void> {
    const { finalizes } = this.#upgrade
    this.#isFinishing = true
    if (finalizes === 'under load') await this.#complete('the upgrade is finalized', this.#finalize())
    if (finalizes === 'never') await this.#complete('the status is known', this.#checkRollbackTarget())
    await this.#complete('the stripes are read', this.#checkStripes())
    this.#target.probe.reached(`upgrade.finalizes-${finalizes.replaceAll(' ', '-')}`)
  }

  /** The request is idempotent, and a restore may undo it. */
  async #keepFinalizing(delayMs: number): Promise<void> {
    for (await this.#admin.sleep(delayMs); !this.#isFinishing; await this.#admin.sleep(REPEAT_MS))
      await this.#admin.request('POST /cluster/finalize', {})
  }

  async #finalize(): Promise<void> {
    const { state } = await this.#admin.request<UpgradeStatus>('POST /cluster/finalize', {})
    if (state !== 'finalized') throw new SimFailure(`the upgrade is ${state} after finalizing`)
  }

  async #checkRollbackTarget(): Promise<void> {
    const { name } = FLOOR_RELEASE
    const { message } = await this.#admin.request<UpgradeStatus>('GET /cluster/upgrade', {})
    if (!message.includes(`a rollback to ${name} is possible`)) throw new SimFailure(`no rollback to ${name} is offered: ${message}`)
  }

  async #checkStripes(): Promise<void> {
    for (; ; await this.#admin.sleep(RETRY_MS)) {
      const node = await this.#admin.anyNode('engine')
      const engine = this.#target.viewOf(node.program)
      if (engine === undefined) continue
      checkMemoryLogs(engine, this.#upgrade, (this.#target.configuration?.voters ?? 1) > 1)
      if ((await this.#admin.on(node, () => checkStripes(engine, this.#upgrade))).kind === 'done') return
    }
  }

  async #complete(what: string, work: Promise<void>): Promise<void> {
    const { world } = this.#target
    let isDone = false
    work.then(
      () => {
        isDone = true
      },
      (error: unknown) => world.fail(error),
    )
    if (!(await world.reaches(WAIT_MS_MAX, POLL_MS, () => isDone)))
      throw new LivenessBroken(`not within ${WAIT_MS_MAX} ms: ${what}; last error: ${this.#admin.lastError}\n  ${this.#target.describe()}`)
  }
}
