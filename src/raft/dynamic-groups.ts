// SPDX-License-Identifier: Apache-2.0
// Groups that are added and removed while the host runs. Each uses a shared or a dedicated log store, and is either local or
// replicated.
import { assert, must } from '#base/assert'
import { Semaphore } from '#base/async/semaphore'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Probe } from '#base/port/probe'
import type { GroupId, LogIndex, NodeId, Term } from './core/message.ts'
import { BACKOFF_MAX } from './core/options.ts'
import type { RaftTiming } from './core/raft-core.ts'
import type { GroupDriver } from './group/driver.ts'
import type { Lane } from './lane.ts'
import type { LogLocations } from './location/log-locations.ts'
import { moveLog } from './location/log-move.ts'
import type { LogStore, RecoveredGroup } from './log-store.ts'
import type { RaftGroup } from './raft-group.ts'
import { bootstrapWrite, checkLogMatchesState } from './restore.ts'
import type { StateMachine } from './state-machine.ts'

export interface AddGroupOptions {
  readonly id: GroupId
  readonly machine: StateMachine
  /** A `LogStore` is dedicated: it is opened and closed with the group. */
  readonly store: 'durable' | 'retained' | 'ephemeral' | LogStore
  /** For a group that starts in the 'durable' store and may move to a dedicated one, or has already. */
  readonly laterStore?: LaterStore
  /** Absent for a local group. */
  readonly members?: GroupMembers & {
    /** For a node that may have deleted an earlier replica: it neither votes nor campaigns before it has this index. */
    readonly votesFrom?: LogIndex
    /** The term in which such a replica begins. */
    readonly term?: Term
  }
  /** One of the few groups that are created with the cluster. It has its own gauges, the usual timing and an ordinary first election. */
  readonly isInitial?: boolean
}

/** The files of a dedicated store that a group gets only when it needs one. */
export interface LaterStore {
  exists(): Promise<boolean>
  /** Durably removes the files, if there are any. */
  remove(): Promise<void>
  /** Returns the store, unopened. */
  create(): LogStore
}

/** The initial configuration of a group. It must be identical on all nodes, so it comes from committed metadata. */
export interface GroupMembers {
  /** The first voter campaigns at once, which saves an election timeout. */
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
}

export interface AddedGroup {
  readonly group: RaftGroup
  /**
   * Resolves when the group is usable; a replicated one may have no leader yet. Rejects if the store cannot be opened, or with
   * dataDamaged, possibly a `LeftoverReplica`, if log and state are inconsistent; nothing is written then, and the group may be added
   * again. Rejects with stopping if the host stops first.
   */
  readonly serving: Promise<void>
}

/** The host's services for dynamic groups. */
export interface DynamicGroupsHost {
  readonly node: NodeId
  readonly probe: Probe
  readonly isRunning: () => boolean
  /** The initial state of a group that no log store knows. */
  readonly newGroup: (id: GroupId, members: GroupMembers | undefined) => RecoveredGroup
  /** A lane that only one group uses. */
  readonly createLane: (store: LogStore) => Lane
  readonly createDriver: (lane: Lane, options: AddGroupOptions) => GroupDriver
  /** Completes a snapshot installation that a crash interrupted, and returns the group's resulting log state. */
  readonly finishInstallation: (lane: Lane, recovered: RecoveredGroup, machine: StateMachine) => Promise<RecoveredGroup>
  readonly locations: LogLocations
  readonly crash: (reason: Error) => void
  /** Connects the group to its peers; `detach` disconnects it. */
  readonly attach: (group: GroupDriver) => void
  /** Returns false for a local group. */
  readonly detach: (id: GroupId) => boolean
  /** Removes a snapshot whose installation a crash interrupted. */
  readonly discardInstallation: (id: GroupId) => Promise<void>
  /** Ticks a local group until it leads. */
  readonly tickLocal: (group: GroupDriver) => void
}

/** How long a stopping group waits for pending requests. */
const SHUTDOWN_TICKS = 1
/** Groups that are restored concurrently. The reads of thousands would queue ahead of the running groups' writes. */
const RESTORES_MAX = 64

/** Votes of many groups queue for the disk, so the election backoff limit grows by one timeout per this many groups (D-818). */
const GROUPS_PER_BACKOFF_STEP = 16

export class DynamicGroups {
  /** The host's list, to which dedicated lanes are added. */
  readonly #lanes: Lane[]
  readonly #host: DynamicGroupsHost
  readonly #dedicated = new Set<Lane>()
  readonly #replicated = new Set<GroupId>()
  readonly #restores = new Semaphore(RESTORES_MAX)
  /** Additions and removals in progress. The promises never reject. */
  readonly #changes = new Map<GroupId, Promise<void>>()
  /** Moves to a dedicated store in progress. The promises never reject. */
  readonly #moves = new Map<GroupId, Promise<void>>()

  constructor(lanes: Lane[], host: DynamicGroupsHost) {
    this.#lanes = lanes
    this.#host = host
  }

  add(options: AddGroupOptions): AddedGroup {
    const { id, store, members, isInitial = false } = options
    this.#assertChangeable(id)
    const lane = typeof store === 'string' ? this.#laneOf(store) : this.#dedicatedLane(store)
    if (members !== undefined && !isInitial) this.#replicated.add(id)
    const group = this.#host.createDriver(lane, options)
    const serving = this.#bringUp(lane, group, options).catch(async (error: unknown) => {
      const { lane: found } = this.#host.locations.of(group)
      if (this.#dedicated.has(found)) await this.#close(found)
      throw error
    })
    this.#track(id, serving)
    return { group, serving }
  }

  remove(id: GroupId): Promise<void> {
    this.#assertChangeable(id)
    const removed = this.#remove(id)
    this.#track(id, removed)
    return removed
  }

  /** See `RaftHost.dedicate`. */
  async dedicate(id: GroupId, store: LaterStore): Promise<void> {
    const group = this.#laneOf('durable').groups.get(id)
    if (group !== undefined && !this.#moves.has(id) && !this.#changes.has(id) && this.#host.isRunning()) {
      this.#host.probe.reached('raft.log.move')
      const lane = this.#dedicatedLane(store.create())
      const move = lane.open().then(() => moveLog(group, this.#host.locations.of(group), lane))
      this.#moves.set(
        id,
        move.then(() => void this.#moves.delete(id), this.#host.crash),
      )
    }
    await this.#moves.get(id)
  }

  /** Reclaims the log of a group with a dedicated store. */
  async reclaim(id: GroupId, isUrgent: boolean): Promise<void> {
    for (const lane of this.#dedicated) if (lane.groups.has(id)) await lane.reclaimer.reclaim(isUrgent)
  }

  /** The timing of replicated dynamic groups, of which there may be thousands. */
  timingOf(usual: RaftTiming): RaftTiming {
    const forGroups = (): number => Math.min(BACKOFF_MAX, Math.ceil(this.#replicated.size / GROUPS_PER_BACKOFF_STEP))
    return { ...usual, backoffMax: () => Math.max(usual.backoffMax?.() ?? 1, forGroups()) }
  }

  /** A group that is being added or removed is briefly leaderless, which must not make the node unready. */
  isChanging(id: GroupId): boolean {
    return this.#changes.has(id)
  }

  /** Resolves when no group is being added, moved or removed. */
  async settled(): Promise<void> {
    await Promise.all([...this.#changes.values(), ...this.#moves.values()])
  }

  async #bringUp(given: Lane, group: GroupDriver, options: AddGroupOptions): Promise<void> {
    const { members, isInitial = false } = options
    const restore = (): Promise<boolean> => this.#restore(given, group, options)
    const isNew = await (isInitial ? restore() : this.#restores.run(restore))
    if (members !== undefined) {
      if (isNew && !isInitial && members.voters[0] === this.#host.node) await group.campaign()
      return
    }
    // A sole voter leads after its first tick. One restored from a cluster's backup must first apply the removal of the other members.
    group.tick()
    if (group.needsTicks) this.#host.tickLocal(group)
    await group.serving()
  }

  /** Resolves with whether the group is new. */
  async #restore(given: Lane, group: GroupDriver, { id, machine, members, laterStore }: AddGroupOptions): Promise<boolean> {
    this.#requireRunning(id)
    const lane = await this.#findLog(given, group, laterStore)
    if (this.#dedicated.has(lane)) await lane.open()
    const known = lane.unclaimed.get(id)
    let recovered = known ?? this.#host.newGroup(id, members)
    if (known === undefined && members?.term !== undefined)
      recovered = { ...recovered, hardState: { ...recovered.hardState, term: members.term } }
    if (members !== undefined) recovered = await this.#host.finishInstallation(lane, recovered, machine)
    const applied = await machine.open()
    checkLogMatchesState(recovered, applied, members?.votesFrom)
    this.#requireRunning(id)
    if (known === undefined) {
      await lane.pipeline.writeOnce(bootstrapWrite(recovered))
      if (members !== undefined) this.#host.probe.reached('replica.log-created')
    }
    lane.claim(id)
    lane.groups.set(id, group)
    group.restore(recovered, applied)
    if (!this.#host.isRunning()) group.close()
    if (members !== undefined) this.#host.attach(group)
    return known === undefined
  }

  #requireRunning(id: GroupId): void {
    if (!this.#host.isRunning()) throw new PlatformError(ERROR_CODES.stopping, `group ${id} was not started: this node is stopping`)
  }

  /** A move to a later store is complete when the shared store has dropped the group. Until then the new files may be incomplete. */
  async #findLog(given: Lane, group: GroupDriver, laterStore: LaterStore | undefined): Promise<Lane> {
    if (laterStore === undefined) return this.#dedicated.has(given) ? given : await this.#host.locations.find(group, given)
    const location = this.#host.locations.of(group)
    if (given.unclaimed.has(group.id)) await laterStore.remove()
    else if (await laterStore.exists()) location.lane = this.#dedicatedLane(laterStore.create())
    location.isProvisional = location.lane === given
    return location.lane
  }

  async #remove(id: GroupId): Promise<void> {
    if (this.#moves.has(id)) await this.#moves.get(id)
    const { locations, probe } = this.#host
    while (locations.isMoving(id)) await locations.moved(id)
    this.#replicated.delete(id)
    const lane = this.#lanes.find(({ groups, unclaimed }) => groups.has(id) || unclaimed.has(id))
    if (lane === undefined) return await this.#host.discardInstallation(id)
    const group = lane.groups.get(id)
    if (group === undefined) await this.#host.discardInstallation(id)
    else if (this.#host.detach(id)) {
      lane.groups.delete(id)
      await lane.reclaimer.idle()
      await group.abandon()
    } else await lane.end(group, SHUTDOWN_TICKS)
    if (group !== undefined) locations.of(group).close(group)
    if (this.#dedicated.has(lane)) await this.#close(lane)
    else await lane.pipeline.writeOnce({ group: id, entries: [], dropped: true })
    lane.unclaimed.delete(id)
    probe.reached('replica.log-dropped')
  }

  #laneOf(kind: Extract<AddGroupOptions['store'], string>): Lane {
    return must(
      this.#lanes.find(({ name }) => name === kind),
      `the host was given a ${kind} log store`,
    )
  }

  #dedicatedLane(store: LogStore): Lane {
    const lane = this.#host.createLane(store)
    this.#lanes.push(lane)
    this.#dedicated.add(lane)
    return lane
  }

  async #close(lane: Lane): Promise<void> {
    await lane.reclaimer.stop()
    await lane.pipeline.stop()
    await lane.close()
    this.#dedicated.delete(lane)
    this.#lanes.splice(this.#lanes.indexOf(lane), 1)
  }

  #assertChangeable(id: GroupId): void {
    assert(this.#host.isRunning() && !this.#changes.has(id), `group ${id} is added or removed while the host runs, one change at a time`)
  }

  #track(id: GroupId, work: Promise<void>): void {
    const over = (): void => void this.#changes.delete(id)
    this.#changes.set(id, work.then(over, over))
  }
}
