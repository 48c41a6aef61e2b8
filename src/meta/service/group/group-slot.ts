// SPDX-License-Identifier: Apache-2.0
// One data or offset group on a cluster member: opens and deletes its replica as the routes demand, and chooses between that replica
// and the remote leader.
import { ignoreFailure } from '#base/error'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { Founders, GroupRoutes, ReplicaStart } from '#contract/client/cluster/group-routes'
import { clearPairs, LeftoverReplica, type RaftGroup, type RaftHost, ReplicaKv, type StateMachine } from '#raft'
import type { AppliedSignal } from '../../applied-signal.ts'
import { GroupKeys } from '../../codec/key.ts'
import type { GroupServer } from './group-server.ts'
import { LocalGroup } from './local-group.ts'
import { RemoteGroup } from './remote-group.ts'
import { RoutedGroup } from './routed-group.ts'

/** How long an unassigned replica may keep running so that its requests can complete. */
const DRAIN_TICKS = 10

/** The file that exists while a replica is being deleted. Without it, state whose log is gone would look like a corrupt disk. */
const deletionMarker = (group: number): string => `deleting-group-${group}`
export const isDeletionMarker = (name: string): boolean => /^deleting-group-\d+$/.test(name)

export type CreateMachine = (kv: Ports['kv'], signal: AppliedSignal) => StateMachine

export type SlotPorts = Pick<Ports, 'kv' | 'disk' | 'clock' | 'logger' | 'probe' | 'crash'>

export interface SlotOptions {
  readonly self: NodeId
  readonly host: Pick<RaftHost, 'addGroup' | 'muteGroup' | 'removeGroup' | 'unclaimedGroups' | 'timeoutFactor'>
  readonly routes: GroupRoutes
  readonly store: 'durable' | 'ephemeral'
}

export class GroupSlot {
  readonly id: number
  readonly remote: RemoteGroup
  readonly access: RoutedGroup
  readonly #ports: SlotPorts
  readonly #createMachine: CreateMachine
  readonly #options: SlotOptions
  readonly #server: GroupServer
  readonly #marker: string
  readonly #founders: Founders | undefined
  #local: LocalGroup<RaftGroup> | undefined
  /** The store access of the replica that is open, or being opened. */
  #kv: ReplicaKv | undefined
  #progress: 'behind' | 'catchingUp' | 'caughtUp' = 'behind'
  #prefersLocal = false
  #unassignedTicks = 0
  /** The opening or deletion in progress. */
  #change: Promise<void> | undefined

  /** `founders` is omitted for a group that starts like those created with the cluster. */
  constructor(ports: SlotPorts, id: number, createMachine: CreateMachine, options: SlotOptions, server: GroupServer, founders?: Founders) {
    this.#founders = founders
    this.id = id
    this.remote = new RemoteGroup(id)
    this.access = new RoutedGroup(this.remote)
    this.#ports = ports
    this.#createMachine = createMachine
    this.#options = options
    this.#server = server
    this.#marker = deletionMarker(id)
    // A new leader's first entry triggers its announcement, which saves clients the wait for a tick.
    let lastTerm = 0
    this.access.signal.listen(() => {
      const term = this.#local?.raft.term ?? lastTerm
      if (term !== lastTerm) ports.clock.endOfTurn(() => server.announce())
      lastTerm = term
    })
  }

  get isLeader(): boolean {
    return this.access.isLeader
  }

  /** 0 while no leader is known. */
  get leader(): NodeId {
    return this.access.isRemote ? this.remote.leader : (this.#local?.raft.leader ?? 0)
  }

  /** The nodes to which this group needs a connection. */
  get remoteHosts(): readonly NodeId[] {
    const { routes, self } = this.#options
    return this.#prefersLocal || !routes.isPlaced ? [] : routes.hostsOf(this.id).filter((node) => node !== self)
  }

  async start(): Promise<void> {
    const { routes, host } = this.#options
    const isStale = routes.replicaOf(this.id, this.#founders) === undefined && host.unclaimedGroups().includes(this.id)
    if (isStale || (await this.#ports.disk.exists(this.#marker))) await this.#delete()
    const members = routes.replicaOf(this.id, this.#founders)
    if (members !== undefined) await this.#open(members)
  }

  /** Resolves when no replica is being opened or deleted. */
  async settled(): Promise<void> {
    await this.#change
  }

  tick(): void {
    if (this.#change !== undefined) return
    const members = this.#options.routes.replicaOf(this.id, this.#founders)
    this.#unassignedTicks = members === undefined ? this.#unassignedTicks + 1 : 0
    if (this.#local === undefined) {
      if (members !== undefined) this.#track(this.#open(members))
    } else if (this.#unassignedTicks > DRAIN_TICKS) this.#track(this.#delete())
    else this.#route(this.#local, members !== undefined)
  }

  #route(local: LocalGroup<RaftGroup>, isAssigned: boolean): void {
    if (local.isLeader) this.remote.observeTerm(local.raft.term)
    this.#prefersLocal = isAssigned && (!this.#options.routes.isPlaced || local.isLeader || this.#isCurrentVoter(local.raft))
    if (this.#prefersLocal) this.access.switchTo(local)
    else if (this.remote.leader !== 0) this.access.switchTo(this.remote)
  }

  /** A learner is either backfilling or about to be removed, and either would stall requests. */
  #isCurrentVoter(raft: RaftGroup): boolean {
    if (!raft.status().conf.voters.includes(this.#options.self)) return false
    if (this.#progress === 'behind') void this.#catchUp(raft)
    return this.#progress === 'caughtUp' || !this.access.isRemote
  }

  async #catchUp(raft: RaftGroup): Promise<void> {
    this.#progress = 'catchingUp'
    const progress = await raft.readIndex().then(() => 'caughtUp' as const, ignoreFailure)
    this.#progress = progress ?? 'behind'
  }

  #track(change: Promise<void>): void {
    this.#change = change.then(() => {
      this.#change = undefined
    }, this.#ports.crash)
  }

  async #open(members: ReplicaStart): Promise<void> {
    const { id } = this
    const { signal } = this.access
    const { host, store, self } = this.#options
    this.#kv = new ReplicaKv(this.#ports.kv)
    const machine = this.#createMachine(this.#kv, signal)
    const isRestored = host.unclaimedGroups().includes(id)
    const { group, serving } = host.addGroup({ id, machine, store, members, isInitial: true })
    try {
      await serving
    } catch (error) {
      if (!(error instanceof LeftoverReplica)) throw error
      this.#ports.logger.log('warn', 'deleting the remains of an earlier replica', { group: id })
      await this.#delete()
      return await this.#open(members)
    }
    const local = new LocalGroup(this.#ports, group, signal)
    await local.loadCounters()
    this.#local = local
    this.#progress = 'behind'
    this.#server.add({ local, machine })
    // Start-up then waits for a restarted voter to catch up, so that a rolling restart keeps the quorum.
    if (isRestored && group.status().conf.voters.includes(self)) this.access.switchTo(local)
  }

  async #delete(): Promise<void> {
    const { disk, kv, logger, probe } = this.#ports
    const keys = new GroupKeys(this.id)
    this.#options.host.muteGroup(this.id)
    this.access.switchTo(this.remote)
    this.#server.remove(this.id)
    this.#local?.close()
    this.#local = undefined
    if (!(await disk.exists(this.#marker))) await (await disk.open(this.#marker, 'create')).close()
    await disk.syncDirectory('')
    probe.reached('replica.meta-drop-marked')
    // Fails the replica's pending proposals, which completes the switch before the state is touched.
    await this.#options.host.removeGroup(this.id)
    await this.#kv?.revoke()
    this.#kv = undefined
    await clearPairs(kv, { range: keys.all(), record: keys.applied })
    await kv.write([{ key: keys.barrier, value: undefined }], { sync: true })
    probe.reached('replica.meta-state-cleared')
    await disk.remove(this.#marker)
    await disk.syncDirectory('')
    logger.log('info', 'deleted a replica that is no longer assigned to this node', { group: this.id })
  }
}
