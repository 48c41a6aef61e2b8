// SPDX-License-Identifier: Apache-2.0
// Groups that come and go while their host runs: in a log store that others use too, or in one of their own. They are of this node alone, or shared with other nodes.
import { assert, must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { GroupId, NodeId } from './core/message.ts'
import type { RaftTiming } from './core/raft-core.ts'
import type { GroupDriver } from './group/driver.ts'
import type { Lane } from './lane.ts'
import type { LogStore, RecoveredGroup } from './log-store.ts'
import type { RaftGroup } from './raft-group.ts'
import { bootstrapWrite, checkFits } from './restore.ts'
import type { StateMachine } from './state-machine.ts'

export interface AddGroupOptions {
  readonly id: GroupId
  readonly machine: StateMachine
  /** A store that no other group uses is opened for the group, and closed with it. */
  readonly store: 'durable' | 'retained' | 'ephemeral' | LogStore
  /** Of a group that other nodes have too. Absent for one of this node alone. */
  readonly members?: GroupMembers
}

/** What a new group begins with. It must be the same on all nodes, so it is something that was committed. */
export interface GroupMembers {
  /** The first of them stands for election as soon as it has the group, so that nobody waits for a timeout. */
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
}

/** A group that comes up while the host runs. */
export interface AddedGroup {
  readonly group: RaftGroup
  /**
   * Resolves when the group can be used; one that other nodes have too need not have a leader yet. Rejects when the store could not be opened, or with dataDamaged when log and state do not fit together; then nothing has been
   * written, and the group may be added again. Rejects with stopping when the host stops before.
   */
  readonly serving: Promise<void>
}

/** What the host does for them. */
export interface LateGroupsHost {
  readonly node: NodeId
  readonly isRunning: () => boolean
  /** The initial state of a group that no log store knows. */
  readonly newGroup: (id: GroupId, members: GroupMembers | undefined) => RecoveredGroup
  /** A lane that only one group uses. */
  readonly createLane: (store: LogStore) => Lane
  readonly createDriver: (lane: Lane, id: GroupId, machine: StateMachine, isShared: boolean) => GroupDriver
  /** Finishes the installation of a snapshot that a crash has broken off. Resolves with what the lane has of the group then. */
  readonly finishInstallation: (lane: Lane, recovered: RecoveredGroup, machine: StateMachine) => Promise<RecoveredGroup>
  /** The lane that has the log of the group: it may have moved from the one given. */
  readonly findLog: (group: GroupDriver, lane: Lane) => Promise<Lane>
  /** The group meets its replicas on other nodes from now on, or no more. */
  readonly meet: (group: GroupDriver) => void
  readonly part: (id: GroupId) => void
  /** Restarts the tick timer, which a standalone node stops once all its groups lead. */
  readonly resumeTicks: () => void
}

/** An ending group has so many ticks; one that is alone needs none. */
const FAREWELL_TICKS = 1

/** With more shared groups than this, those at rest send fewer heartbeats; but so many come within an election timeout in any case (D-817). */
const GROUPS_OF_HEARTBEAT = 128
const HEARTBEATS_OF_TIMEOUT_MIN = 2.5
/** The votes of many groups wait for the disk behind each other, so their elections may take longer: one timeout more for so many groups (D-818). */
const GROUPS_OF_BACKOFF = 16
const BACKOFF_MAX = 32

export class LateGroups {
  /** Of the host: those of groups with a store of their own come and go here. */
  readonly #lanes: Lane[]
  readonly #host: LateGroupsHost
  readonly #own = new Set<Lane>()
  /** Groups that other nodes have too. */
  readonly #shared = new Set<GroupId>()
  /** Groups that are being added or removed. None of these rejects. */
  readonly #changes = new Map<GroupId, Promise<void>>()

  constructor(lanes: Lane[], host: LateGroupsHost) {
    this.#lanes = lanes
    this.#host = host
  }

  add({ id, machine, store, members }: AddGroupOptions): AddedGroup {
    this.#mayChange(id)
    const lane = typeof store === 'string' ? this.#laneOf(store) : this.#ownLane(store)
    if (members !== undefined) this.#shared.add(id)
    const group = this.#host.createDriver(lane, id, machine, members !== undefined)
    const serving = this.#bringUp(lane, group, members).catch(async (error: unknown) => {
      if (this.#own.has(lane)) await this.#close(lane)
      throw error
    })
    this.#track(id, serving)
    return { group, serving }
  }

  remove(id: GroupId): Promise<void> {
    this.#mayChange(id)
    const removed = this.#remove(id)
    this.#track(id, removed)
    return removed
  }

  /** Drops what the state machine of a group with a store of its own has given up. */
  async reclaim(id: GroupId): Promise<void> {
    for (const lane of this.#own) if (lane.groups.has(id)) await lane.reclaimer.reclaim()
  }

  /** Those that other nodes have too. */
  get shared(): readonly GroupDriver[] {
    return this.#lanes.flatMap(({ groups }) => [...groups.values()].filter(({ id }) => this.#shared.has(id)))
  }

  /** For the groups that other nodes have too, of which there may be thousands. */
  timingOf(usual: RaftTiming): RaftTiming {
    const { heartbeatTicks, electionTicks } = usual
    const ticksMax = Math.max(heartbeatTicks, Math.floor(electionTicks / HEARTBEATS_OF_TIMEOUT_MIN))
    return {
      ...usual,
      restingHeartbeatTicks: () => Math.min(ticksMax, heartbeatTicks * Math.ceil(this.#shared.size / GROUPS_OF_HEARTBEAT)),
      backoffMax: () => Math.min(BACKOFF_MAX, Math.ceil(this.#shared.size / GROUPS_OF_BACKOFF)),
    }
  }

  /** A group that is being added, or removed, has no leader for a moment: that keeps nobody from being served. */
  isChanging(id: GroupId): boolean {
    return this.#changes.has(id)
  }

  /** Resolves when none is being added or removed. */
  async settled(): Promise<void> {
    await Promise.all(this.#changes.values())
  }

  async #bringUp(given: Lane, group: GroupDriver, members: GroupMembers | undefined): Promise<void> {
    const { id, machine } = group
    const { node } = this.#host
    if (this.#own.has(given)) await given.open()
    const lane = this.#own.has(given) ? given : await this.#host.findLog(group, given)
    const known = lane.unclaimed.get(id)
    let recovered = known ?? this.#host.newGroup(id, members)
    if (members !== undefined) recovered = await this.#host.finishInstallation(lane, recovered, machine)
    const applied = await machine.open()
    checkFits(recovered, applied)
    if (!this.#host.isRunning()) throw new PlatformError(ERROR_CODES.stopping, `group ${id} is not begun: this node is stopping`)
    if (known === undefined) await lane.pipeline.writeOnce(bootstrapWrite(recovered))
    lane.claim(id)
    lane.groups.set(id, group)
    group.restore(recovered, applied)
    if (!this.#host.isRunning()) group.refuse()
    if (members !== undefined) {
      this.#host.meet(group)
      if (known === undefined && members.voters[0] === node) await group.stand()
      return
    }
    // A sole voter leads after its first tick. One restored from a cluster's backup must first apply the removal of the other members.
    group.tick()
    if (group.needsTicks) this.#host.resumeTicks()
    await group.serving()
  }

  async #remove(id: GroupId): Promise<void> {
    const lane = this.#lanes.find(({ groups, unclaimed }) => groups.has(id) || unclaimed.has(id))
    if (lane === undefined) return
    const group = lane.groups.get(id)
    if (group !== undefined && this.#shared.delete(id)) {
      this.#host.part(id)
      lane.groups.delete(id)
      await lane.reclaimer.idle()
      await group.abandon()
    } else if (group !== undefined) await lane.end(group, FAREWELL_TICKS)
    if (this.#own.has(lane)) await this.#close(lane)
    else await lane.pipeline.writeOnce({ group: id, entries: [], dropped: true })
    lane.unclaimed.delete(id)
  }

  #laneOf(kind: Extract<AddGroupOptions['store'], string>): Lane {
    return must(
      this.#lanes.find(({ name }) => name === kind),
      `the host was given a ${kind} log store`,
    )
  }

  #ownLane(store: LogStore): Lane {
    const lane = this.#host.createLane(store)
    this.#lanes.push(lane)
    this.#own.add(lane)
    return lane
  }

  async #close(lane: Lane): Promise<void> {
    await lane.reclaimer.stop()
    await lane.pipeline.stop()
    await lane.close()
    this.#own.delete(lane)
    this.#lanes.splice(this.#lanes.indexOf(lane), 1)
  }

  #mayChange(id: GroupId): void {
    assert(this.#host.isRunning() && !this.#changes.has(id), `group ${id} is added or removed while the host runs, one change at a time`)
  }

  #track(id: GroupId, work: Promise<void>): void {
    const over = (): void => void this.#changes.delete(id)
    this.#changes.set(id, work.then(over, over))
  }
}
