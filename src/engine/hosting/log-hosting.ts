// SPDX-License-Identifier: Apache-2.0
// Makes this node a host or a client of each stored log, as the routes say, and switches between the two at run time.
//
// Subscribers are served by the local replica or by the feed, never by both. The feed continues where a dropped replica ended. A new
// replica takes over once it is full and has passed the feed's position.
import { PeriodicTask } from '#base/async/periodic-task'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ReplicaStart } from '#contract/client/cluster/group-routes'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import { LeftoverReplica } from '#raft'
import { type LogGroups, type LogLifecycle, layoutOf } from '../catalogue/dynamic-logs.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { Stripe } from '../log/stripe.ts'
import { LogsOnDisk } from './logs-on-disk.ts'
import type { DynamicLogsPorts } from './standalone-logs.ts'

const HANDOVER_POLL_MS = 100

export class LogHosting {
  readonly #ports: DynamicLogsPorts
  readonly #cluster: EngineCluster
  readonly #groups: LogGroups
  readonly #table: LogTable
  readonly #lifecycle: LogLifecycle
  readonly #onDisk: LogsOnDisk
  /** Logs that had data on disk at startup and have not been added yet. */
  #found = new Set<LogId>()
  /** The opening or deletion in flight, by log. */
  readonly #work = new Map<LogId, Promise<void>>()
  /** Replicas that do not serve this node's subscribers yet. */
  readonly #joining = new Set<Stripe>()
  readonly #handovers: PeriodicTask
  #phase: 'starting' | 'running' | 'stopping' = 'starting'
  #startFailure: Error | undefined

  constructor(ports: DynamicLogsPorts, cluster: EngineCluster, groups: LogGroups, table: LogTable, lifecycle: LogLifecycle) {
    this.#ports = ports
    this.#cluster = cluster
    this.#groups = groups
    this.#table = table
    this.#lifecycle = lifecycle
    this.#onDisk = new LogsOnDisk(ports, groups)
    this.#handovers = new PeriodicTask(ports.clock, HANDOVER_POLL_MS, async () => {
      await Promise.all([...this.#joining].map((stripe) => this.#handOver(stripe)))
      if (this.#joining.size === 0) this.#handovers.stop()
    })
  }

  /** Completes interrupted deletions and adds the initial stripes. */
  async start(): Promise<void> {
    await this.#onDisk.finishDrops()
    this.#found = new Set(await this.#onDisk.list(0))
    for (const description of this.#table.descriptions) if (description.storage !== 'memory') this.add(description)
    this.#cluster.routes.watch((log) => {
      if (log !== undefined) this.#reconcile(log)
      else for (const { id } of this.#table.descriptions) this.#reconcile(id)
    })
  }

  /** Call after adding the catalogue's logs. Waits for the replicas to open, and deletes the data of logs that were removed. */
  async finishStart(nextId: LogId): Promise<void> {
    await Promise.all(this.#table.all.map(({ machine }) => this.settled(machine.log)))
    if (this.#startFailure !== undefined) throw this.#startFailure
    if (this.#phase !== 'starting') return
    this.#phase = 'running'
    for (const log of this.#found) if (log >= this.#table.firstDynamicId) await this.#onDisk.finishRemoval({ log, nextId })
  }

  async stop(): Promise<void> {
    this.#phase = 'stopping'
    this.#handovers.stop()
    await Promise.all(this.#work.values())
  }

  /** Starts to serve a log of the table. */
  add(description: LogDescription): void {
    const { id } = description
    const { routes, node } = this.#cluster
    const start = this.#cluster.replicaStartOf(id)
    const hasData = this.#found.delete(id)
    // An empty replica of an existing log can take minutes to fill.
    const isClient = start === undefined || (routes.isPlaced && !hasData && !start.voters.includes(node))
    if (isClient) this.#table.setRemote(id, this.#cluster.follow(id))
    if (start !== undefined) this.#open(description, start)
    else if (hasData) this.#run(id, this.#onDisk.drop(id))
    this.#lifecycle.starting(id)
  }

  /** Forgets a log that was removed from the catalogue, and deletes its replica. */
  remove(log: LogId): void {
    const stripe = this.#table.get(log)
    this.#table.remove(log)
    const closed = stripe && this.#close(stripe)
    this.#cluster.remove(log)
    this.#lifecycle.removed(log)
    if (stripe === undefined) return
    const discarded = Promise.all([this.settled(log), closed]).then(() => this.#onDisk.discard(log, stripe))
    this.#run(log, discarded)
  }

  /** Resolves when the opening or deletion in flight has ended. */
  async settled(log: LogId): Promise<void> {
    await this.#work.get(log)
  }

  #reconcile(log: LogId): void {
    const description = this.#table.describe(log)
    if (description === undefined || description.storage === 'memory' || this.#work.has(log) || this.#phase === 'stopping') return
    const start = this.#cluster.replicaStartOf(log)
    const stripe = this.#table.get(log)
    if (start !== undefined && stripe === undefined) this.#open(description, start)
    else if (start === undefined && stripe !== undefined) this.#run(log, this.#drop(stripe))
  }

  #open(description: LogDescription, members: ReplicaStart): void {
    const { id, storage } = description
    const stripe = this.#lifecycle.create(description)
    stripe.moved.splitEarlier = this.#table.routes.splitBefore(id)
    const shared = { members, isInitial: id < this.#table.firstDynamicId }
    const { proposer, replica, entries, segments, leading } = this.#groups.open(id, storage, stripe.machine, shared, layoutOf(description))
    stripe.connect(proposer, entries, true)
    if (replica !== undefined) this.#cluster.addReplica(id, replica)
    this.#table.setReplica(id, stripe)
    const opened = leading.then(() => {
      if (stripe.machine.isAbandoned || this.#phase === 'stopping') return
      this.#lifecycle.opened(stripe, segments)
      this.#cluster.offerReplica(stripe.machine)
      if (this.#table.remote(id) === undefined) return
      this.#joining.add(stripe)
      if (!this.#handovers.isRunning) this.#handovers.start()
    })
    this.#run(
      id,
      opened.catch((error: unknown) => this.#dropIfLeftover(stripe, error)),
    )
  }

  /** Earlier releases could write state after dropping a replica. The log is opened again, empty, once that is deleted. */
  async #dropIfLeftover(stripe: Stripe, error: unknown): Promise<void> {
    if (!(error instanceof LeftoverReplica)) throw error
    const { log, isAbandoned } = stripe.machine
    // A removal deletes the data anyway.
    if (isAbandoned) return
    this.#ports.probe.reached('raft.replica.leftover')
    this.#ports.logger.log('warn', 'deleting the remains of an earlier replica', { log })
    if (this.#table.remote(log) === undefined) this.#table.setRemote(log, this.#cluster.follow(log))
    await this.#drop(stripe)
  }

  async #handOver(stripe: Stripe): Promise<void> {
    const { machine } = stripe
    const { log } = machine
    const remote = this.#table.remote(log)
    if (remote === undefined || machine.isPartial || !(await this.#cluster.catchUpReplica(log)) || machine.isAbandoned) return
    // The feed pauses for one round trip, because under load it would always be ahead of a follower.
    this.#cluster.feed.unfollow(log)
    if (remote.isAheadOf(machine)) await this.#cluster.catchUpReplica(log)
    if (this.#table.remote(log) !== remote) return
    if (machine.isAbandoned || remote.isAheadOf(machine)) {
      this.#cluster.feed.follow(remote)
      return
    }
    remote.advanceThrough(machine.tail, machine.stableEnd)
    this.#table.setRemote(log, undefined)
    this.#joining.delete(stripe)
    this.#ports.probe.reached('replica.took-over')
    this.#ports.logger.log('debug', 'a new replica took over from the feed', { log })
  }

  async #drop(stripe: Stripe): Promise<void> {
    const { log } = stripe.machine
    this.#groups.mute(log)
    if (this.#table.remote(log) === undefined) this.#table.setRemote(log, this.#cluster.follow(log, stripe.machine))
    this.#table.setReplica(log, undefined)
    await this.#close(stripe)
    await this.#onDisk.drop(log, stripe)
    this.#ports.logger.log('info', 'deleted the replica of a log that other nodes host', { log })
  }

  #close(stripe: Stripe): Promise<void> {
    this.#joining.delete(stripe)
    stripe.abandon()
    this.#cluster.removeReplica(stripe.machine.log)
    return this.#lifecycle.closed(stripe)
  }

  /** Tracks work on a log and then checks its route again. A failure other than shutdown fails the start, or later the process. */
  #run(log: LogId, work: Promise<void>): void {
    const tracked: Promise<void> = work.then(
      () => {
        if (this.#work.get(log) === tracked) this.#work.delete(log)
        this.#reconcile(log)
      },
      (error: Error) => {
        if (this.#phase === 'starting') this.#startFailure ??= error
        else if (!isPlatformError(error, ERROR_CODES.stopping)) this.#ports.crash(error)
      },
    )
    this.#work.set(log, tracked)
  }
}
