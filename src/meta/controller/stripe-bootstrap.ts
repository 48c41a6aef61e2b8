// SPDX-License-Identifier: Apache-2.0
// Starts the stripes that the founders of the cluster cannot host (D-020).
//
// A stripe normally begins with the nodes of meta_addrs as voters. When too many of those are meta-only nodes, it can never elect a leader. One engine then claims the stripe in the
// metadata and commits a configuration of engines to its own replica; all other replicas learn it from the log. A stripe has only one history because the claim is a
// compare-and-set, and because an engine claims only after every other node with logs on disk has reported an empty replica.

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterTables, SerialTable } from '#contract/client/cluster/cluster-table'
import type { MetaGroupStatus } from '#contract/client/meta-admin-client'
import { type RaftGroup, roundRobin } from '#raft'
import type { MemberRoles } from './node-profiles.ts'

const ROUND_MS = 500

/** A stripe that is 'started' has had a leader and is never bootstrapped again, even if all its replicas are lost: its positions would be reused. */
type StripeRecord = { readonly state: 'claimed'; readonly node: NodeId } | { readonly state: 'started' }

type Stripe = Pick<RaftGroup, 'id' | 'isLeader' | 'status' | 'canBootstrap' | 'bootstrap'>

export interface StripeBootstrapOptions {
  readonly self: NodeId
  readonly stripes: () => readonly Stripe[]
  readonly votesMax: (group: number) => number
  readonly members: () => MemberRoles
  /** The groups of another node, the root metadata group first. */
  readonly statusOf: (node: NodeId) => Promise<readonly MetaGroupStatus[]>
}

export class StripeBootstrap implements Component {
  readonly name = 'stripe bootstrap'
  readonly #logger: Ports['logger']
  readonly #options: StripeBootstrapOptions
  readonly #records: SerialTable<StripeRecord>
  readonly #rounds: PeriodicTask

  constructor(
    { clock, logger }: { readonly clock: Pick<Ports['clock'], 'after'>; readonly logger: Ports['logger'] },
    tables: Pick<ClusterTables, 'serialTable'>,
    options: StripeBootstrapOptions,
  ) {
    this.#logger = logger.scope('controller')
    this.#options = options
    this.#records = tables.serialTable('stripeBootstrap', readRecord)
    this.#rounds = new PeriodicTask(clock, ROUND_MS, () => this.#round())
  }

  async start(): Promise<void> {
    await this.#records.watch(() => undefined)
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  /** Whether the stripe is known to have had a leader. */
  hasStarted(group: number): boolean {
    return this.#records.entries.get(String(group))?.state === 'started'
  }

  async #round(): Promise<void> {
    try {
      await this.#recordStarted()
      await this.#bootstrapStranded()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('debug', 'cannot bootstrap the stripes yet', { reason: messageOf(error) })
    }
  }

  async #recordStarted(): Promise<void> {
    const led = this.#options.stripes().filter(({ id, isLeader }) => isLeader && !this.hasStarted(id))
    if (led.length > 0) await this.#record(led, { state: 'started' })
  }

  async #bootstrapStranded(): Promise<void> {
    const { self, stripes, members, statusOf, votesMax } = this.#options
    if (!stripes().some((stripe) => this.#mayClaim(stripe))) return
    const { replicas, eligible } = members()
    const others = await Promise.all(replicas.filter((node) => node !== self).map(statusOf))
    const claimed = stripes().filter((stripe) => this.#mayClaim(stripe) && others.every((groups) => hasEmptyReplica(groups, stripe.id)))
    if (claimed.length === 0 || !(await this.#record(claimed, { state: 'claimed', node: self })) || !this.#rounds.isRunning) return
    for (const stripe of claimed.filter(({ canBootstrap }) => canBootstrap)) {
      const voters = [...new Set([self, ...roundRobin(eligible, stripe.id)])].slice(0, votesMax(stripe.id))
      stripe.bootstrap(voters)
      this.#logger.log('info', 'bootstrapped a stripe on the engines', { group: stripe.id, voters: voters.join(' ') })
    }
  }

  #mayClaim(stripe: Stripe): boolean {
    if (!stripe.canBootstrap || !this.#records.isComplete) return false
    const { self, members } = this.#options
    const { replicas, eligible, unreported } = members()
    // A founder that has not reported its roles may be an engine with a first entry of its own.
    if (unreported.length > 0 || !eligible.includes(self)) return false
    const { voters } = stripe.status().conf
    if (voters.filter((node) => replicas.includes(node)).length > voters.length / 2) return false
    const record = this.#records.entries.get(String(stripe.id))
    return record === undefined || (record.state === 'claimed' && (record.node === self || !replicas.includes(record.node)))
  }

  #record(stripes: readonly Stripe[], record: StripeRecord): Promise<boolean> {
    return this.#records.commit(new Map(stripes.map(({ id }) => [String(id), record])))
  }
}

/** A node that is still reading its disk reports every group as empty. It has finished once it knows a metadata leader. */
const hasEmptyReplica = (groups: readonly MetaGroupStatus[], stripe: number): boolean =>
  groups[0]?.leader !== 0 && groups.some(({ group, term }) => group === stripe && term === 0)

function readRecord(value: unknown): StripeRecord | undefined {
  const { state, node } = (value ?? {}) as { readonly state?: unknown; readonly node?: unknown }
  if (state === 'started') return { state }
  return state === 'claimed' && typeof node === 'number' ? { state, node } : undefined
}
