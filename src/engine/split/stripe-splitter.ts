// SPDX-License-Identifier: Apache-2.0
// Adds stripes one index at a time. The state of a split is the catalogue, the rows and the logs' own tables, and every step can be repeated.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { SplitProgress } from '#contract/client/cluster/group-split'
import type { LogId } from '#contract/client/engine-client'
import { firstModulusOf } from '#contract/client/stripe-lineage'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import { nameOfStripe } from '../catalogue/dynamic-stripe.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { SplitRows } from '../catalogue/split-rows.ts'
import type { StoredStripe, StripeAddress } from '../catalogue/stripe-routes.ts'
import { unqualified } from '../log/tenant-name.ts'
import type { Handover } from './handover.ts'

/** Its leader drives. Meta-only nodes have no engine, so the root's leader cannot. */
const DRIVING_LOG: LogId = 0

export interface SplitterDeps {
  readonly table: Pick<LogTable, 'routes' | 'get'>
  readonly logs: Pick<DynamicLogs, 'createStripe' | 'remove'>
  readonly rows: SplitRows
  readonly handover: Handover
  /** The Raft group id of log 0. */
  readonly firstGroup: number
  /** Brings this node's catalogue up to date. */
  readonly catchUp: () => Promise<void>
  /** Resolves with the logs whose leader does not answer. */
  readonly findSilent: (logs: readonly LogId[]) => Promise<readonly LogId[]>
}

/** See `GroupSplitter`. */
export class StripeSplitter {
  /** Set once the engine has started, and until it stops. */
  isRunning = false
  readonly #ports: Pick<Ports, 'logger' | 'probe'>
  readonly #deps: SplitterDeps

  constructor(ports: Pick<Ports, 'logger' | 'probe'>, deps: SplitterDeps) {
    this.#ports = ports
    this.#deps = deps
  }

  drivesHere(): boolean {
    return this.isRunning && this.#deps.table.get(DRIVING_LOG)?.leading === true
  }

  async progress(): Promise<SplitProgress> {
    const { table, firstGroup } = this.#deps
    const groups = await this.#currentCount()
    const parent = table.routes.markerOf(groups) === undefined ? undefined : this.#nextParent(groups)
    const child = parent && table.routes.idOf({ ...parent, index: groups })
    if (parent === undefined || child === undefined) return { groups }
    return { groups, step: { parent: firstGroup + parent.id, child: firstGroup + child, phase: 'handover' } }
  }

  async advance(to: number): Promise<boolean> {
    const { table, rows, catchUp } = this.#deps
    const index = await this.#currentCount()
    await catchUp()
    if (table.routes.markerOf(index) === undefined) {
      if (index >= to) return true
      // A stripe that is begun must be completed, so a split waits here, where it can be cancelled.
      const obstacle = await this.obstacle(index + 1)
      if (obstacle !== undefined) throw new PlatformError(ERROR_CODES.notReady, obstacle)
      await this.#create(table.routes.markerAddressOf(index))
    }
    const marker = table.routes.markerOf(index)
    if (marker === undefined) throw new PlatformError(ERROR_CODES.notReady, `the first log of stripe ${index} was removed`)
    const parent = this.#nextParent(index)
    if (parent !== undefined) {
      await this.#split(parent, index)
      return false
    }
    await rows.complete(index, marker)
    this.#ports.probe.reached('stripe-split.completed')
    return table.routes.count >= to
  }

  /** Why the stripes cannot be split to this count now. */
  async obstacle(to: number): Promise<string | undefined> {
    const { routes } = this.#deps.table
    const parents = Array.from({ length: to - routes.count }, (_, at) => routes.parentsOf(routes.count + at)).flat()
    const [silent] = await this.#deps.findSilent([...new Set([DRIVING_LOG, ...parents.map(({ id }) => id)])])
    return silent === undefined ? undefined : `log ${silent} has no leader, and the split needs it: start its node, or remove that`
  }

  async #currentCount(): Promise<number> {
    const { table, rows } = this.#deps
    if (!this.isRunning) throw new PlatformError(ERROR_CODES.notReady, 'the engine of this node is not running')
    await rows.refresh(table.routes.count)
    return table.routes.count
  }

  #nextParent(index: number): StoredStripe | undefined {
    const { table, rows } = this.#deps
    return table.routes.parentsOf(index).find(({ id }) => rows.handoverOf(id, index) === undefined)
  }

  #create({ storage, set, index }: StripeAddress): Promise<LogId> {
    return this.#deps.logs.createStripe(storage, nameOfStripe(set, index))
  }

  /** The moved topics are unavailable from the seal to the row, so all that can fail beforehand is done first. */
  async #split(parent: StoredStripe, index: number): Promise<void> {
    const { table, logs, rows, handover } = this.#deps
    const { probe, logger } = this.#ports
    const { initialCount, origins } = table.routes
    // On a standalone node, this retries a creation that has failed.
    if (parent.index >= initialCount || parent.set !== undefined) await this.#create(parent)
    const child = await this.#create({ ...parent, index })
    if (table.routes.idOf(parent) === undefined && unqualified(parent.set ?? '').tenant !== DEFAULT_TENANT) {
      // The tenant is being deleted, and its last log may have been counted before this one existed.
      await logs.remove(parent.storage, nameOfStripe(parent.set, index))
      return
    }
    await handover.requireLeader(child)
    probe.reached('stripe-split.created')
    const sealed = await handover.seal(parent.id, { child: index, modulus: firstModulusOf(index, initialCount) })
    probe.reached('stripe-split.sealed')
    await handover.inherit(parent.id, child, sealed)
    probe.reached('stripe-split.inherited')
    await handover.activate(child, sealed)
    probe.reached('stripe-split.activated')
    const { position } = sealed
    await rows.addHandover(parent.id, index, { position, offsetBase: (origins.get(parent.id)?.offsetBase ?? 0) + position })
    probe.reached('stripe-split.routed')
    logger.log('info', 'split a stripe', { parent: parent.id, child, position })
  }
}
