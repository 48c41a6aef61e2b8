// SPDX-License-Identifier: Apache-2.0
// Tracks which store holds each group's log. Of the two shared stores, 'retained' keeps entries while they are read, and 'durable'
// reclaims disk space early, which suits entries that the state machine no longer needs.
import { must } from '#base/assert'
import type { Entry, GroupId, LogIndex } from '../core/message.ts'
import type { GroupDriver } from '../group/driver.ts'
import type { Lane } from '../lane.ts'
import type { EntryPiece } from '../log-store.ts'
import type { RaftGroup } from '../raft-group.ts'
import type { LogLocation } from './log-location.ts'
import { laneOf, moveLog } from './log-move.ts'

export interface GroupReader {
  /** See `LogLocation.isProvisional`. */
  isProvisional(): boolean
  read(from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]>
  readPieces(pieces: readonly EntryPiece[]): Promise<readonly Buffer[]>
}

/** The lane names of the shared stores. */
export type SharedStore = 'durable' | 'retained'

const SHARED: readonly string[] = ['durable', 'retained'] satisfies SharedStore[]

export class LogLocations {
  /** The host's live list of lanes. */
  readonly #lanes: readonly Lane[]
  readonly #locations = new WeakMap<RaftGroup, LogLocation>()
  /** Moves between the shared stores in progress. */
  readonly #moves = new Map<GroupId, Promise<void>>()

  constructor(lanes: readonly Lane[]) {
    this.#lanes = lanes
  }

  add(group: GroupDriver, location: LogLocation): void {
    this.#locations.set(group, location)
  }

  /** Returns a reader that follows the group's log across moves. */
  reader(group: RaftGroup): GroupReader {
    const location = this.of(group)
    return {
      isProvisional: () => location.isProvisional,
      read: (from, to, bytesMax) => location.read(group.id, from, to, bytesMax),
      readPieces: (pieces) => location.readPieces(group.id, pieces),
    }
  }

  /** Durably moves a running group's log. Does nothing if the log is already there or has or awaits a dedicated store. */
  async move(id: GroupId, to: SharedStore): Promise<void> {
    while (this.isMoving(id)) await this.moved(id)
    const from = this.#lanes.find(({ groups }) => groups.has(id))
    const target = this.#lanes.find(({ name }) => name === to)
    const group = from?.groups.get(id)
    if (from === undefined || group === undefined || target === undefined || !SHARED.includes(from.name)) return
    const location = this.of(group)
    if (location.isProvisional || from === target) return
    const move = moveLog(group, location, target).finally(() => this.#moves.delete(id))
    this.#moves.set(id, move)
    await move
  }

  isMoving(id: GroupId): boolean {
    return this.#moves.has(id)
  }

  /** Settles like the move in progress. Another may have begun by the time the caller resumes. */
  async moved(id: GroupId): Promise<void> {
    await this.#moves.get(id)
  }

  /** Finds the lane that has a group's log, which may have moved before the last restart. */
  async find(group: GroupDriver, initial: Lane): Promise<Lane> {
    const lane = await laneOf(group.id, initial, this.#lanes)
    this.of(group).lane = lane
    return lane
  }

  /** Assigns all groups to the lanes that have their logs, before they start. */
  async findAll(): Promise<void> {
    for (const lane of this.#lanes)
      for (const [id, group] of [...lane.groups]) {
        lane.groups.delete(id)
        const found = await this.find(group, lane)
        found.groups.set(id, group)
      }
  }

  of(group: RaftGroup): LogLocation {
    return must(this.#locations.get(group), 'the log of a group is somewhere')
  }
}
