// SPDX-License-Identifier: Apache-2.0
// In which store the log of each group is. Of the stores that groups share, one keeps entries for as long as they are read, and the other gives their room back soon: what a state machine
// has no use for is better off there.
import { must } from '#base/assert'
import type { Entry, GroupId, LogIndex } from '../core/message.ts'
import type { GroupDriver } from '../group/driver.ts'
import type { Lane } from '../lane.ts'
import type { EntryPiece } from '../log-store.ts'
import type { RaftGroup } from '../raft-group.ts'
import type { GroupHome } from './group-home.ts'
import { laneOf, moveLog } from './log-move.ts'

export interface GroupReader {
  read(from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]>
  readPieces(pieces: readonly EntryPiece[]): Promise<readonly Buffer[]>
}

/** By the names of their lanes. */
export type SharedStore = 'durable' | 'retained'

const SHARED: readonly string[] = ['durable', 'retained'] satisfies SharedStore[]

export class GroupHomes {
  /** Of the host: they come and go. */
  readonly #lanes: readonly Lane[]
  readonly #homes = new WeakMap<RaftGroup, GroupHome>()

  constructor(lanes: readonly Lane[]) {
    this.#lanes = lanes
  }

  add(group: GroupDriver, home: GroupHome): void {
    this.#homes.set(group, home)
  }

  /** Reads the entries of a group wherever its log is at the time. */
  reader(group: RaftGroup): GroupReader {
    const home = this.#homeOf(group)
    return {
      read: (from, to, bytesMax) => home.read(group.id, from, to, bytesMax),
      readPieces: (pieces) => home.readPieces(group.id, pieces),
    }
  }

  /** Moves the log of a group that runs. Does nothing when it is there, or has a store of its own. Resolves when that is durable. */
  async move(id: GroupId, to: SharedStore): Promise<void> {
    const from = this.#lanes.find(({ groups }) => groups.has(id))
    const target = this.#lanes.find(({ name }) => name === to)
    const group = from?.groups.get(id)
    if (from === undefined || group === undefined || target === undefined || !SHARED.includes(from.name)) return
    await moveLog(group, this.#homeOf(group), target)
  }

  /** The lane that has the log of a group: it may have moved, in an earlier life, from the one that it began in. */
  async find(group: GroupDriver, begun: Lane): Promise<Lane> {
    const lane = await laneOf(group.id, begun, this.#lanes)
    this.#homeOf(group).lane = lane
    return lane
  }

  /** Brings all groups that have not begun yet to the lanes that have their logs. */
  async findAll(): Promise<void> {
    for (const lane of this.#lanes)
      for (const [id, group] of [...lane.groups]) {
        lane.groups.delete(id)
        const found = await this.find(group, lane)
        found.groups.set(id, group)
      }
  }

  #homeOf(group: RaftGroup): GroupHome {
    return must(this.#homes.get(group), 'the log of a group is somewhere')
  }
}
