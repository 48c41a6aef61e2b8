// SPDX-License-Identifier: Apache-2.0
// The groups of logs that come and go, in the host that runs. Those of type segment that belong to one topic have a log store of their own, in a directory below the data path.

import { Slots } from '#base/pace/slots'
import type { Clock } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { StorageType } from '#contract/client/engine-client'
import { checksumOfEntry } from '#contract/record/packed-batch'
import { type EntryReader, type LogGroups, MemoryProposer, type OpenedGroup, type SegmentPressure, type SharedGroup } from '#engine'
import {
  BoundedDisk,
  type EntryCopies,
  FileLogStore,
  type LogPressure,
  type LogStore,
  type RaftHost,
  type StateMachine,
  type StoreKind,
} from '#raft'

/** Where the groups of stored logs have their entries. */
const STORE_OF = Object.freeze({ rocksdb: 'durable', segment: 'retained' } as const)

/** A node without data keeps all of them in memory. */
export const storeOf = (storage: keyof typeof STORE_OF, keepsRecords: boolean): StoreKind =>
  keepsRecords ? STORE_OF[storage] : 'ephemeral'

/** Directory of the logs that have one of their own. */
const LOGS_DIRECTORY = 'logs'

/** Files that nothing is done with and that are open nevertheless, over all of these logs. */
const IDLE_FILES_MAX = 128

/** Of these logs, so many write at a time and so many read: a start, a stop or an election concerns thousands at once, and each has a file open meanwhile. */
const BUSY_LOGS_MAX = 64

/** Small files, so that a topic gets its space back soon. */
const SEGMENT_BYTES_MAX = 64 * 1024 * 1024

export interface IndependentGroupsOptions {
  /** Group of log 0. */
  readonly firstGroup: number
  readonly segmentBytes: number
  /** What other nodes have of damaged entries. */
  readonly copies?: EntryCopies | undefined
  /** False on a node without data. */
  readonly keepsRecords: boolean
}

/** What a log of type segment reads its records from. */
const entriesOf = (store: LogStore, group: number): EntryReader => ({
  read: (from, to, bytesMax) => store.read(group, from, to, bytesMax),
  readPieces: (pieces) => store.readPieces(group, pieces),
})

/** The engine knows logs, and raft the groups of them. `firstGroup`: that of log 0. */
export const segmentPressure = ({ holders, ...held }: LogPressure, firstGroup: number): SegmentPressure => ({
  ...held,
  holders: holders.map(({ group, compactTo }) => ({ log: group - firstGroup, through: compactTo })),
})

export class IndependentGroups implements LogGroups {
  readonly #host: RaftHost
  readonly #disk: BoundedDisk
  readonly #slots = { changes: new Slots(BUSY_LOGS_MAX), reads: new Slots(BUSY_LOGS_MAX) }
  /** Apart from the writes, which may wait for the room that a removal makes. */
  readonly #removals = new Slots(BUSY_LOGS_MAX)
  readonly #clock: Clock
  readonly #crash: Ports['crash']
  readonly #options: IndependentGroupsOptions

  constructor(host: RaftHost, { disk, clock, crash }: Pick<Ports, 'disk' | 'clock' | 'crash'>, options: IndependentGroupsOptions) {
    this.#host = host
    this.#disk = new BoundedDisk(disk, IDLE_FILES_MAX)
    this.#clock = clock
    this.#crash = crash
    this.#options = options
  }

  open(log: number, storage: StorageType, machine: StateMachine, shared?: SharedGroup): OpenedGroup {
    if (storage === 'memory') {
      const proposer = new MemoryProposer(machine, this.#crash, this.#clock.lone)
      return { proposer, leading: machine.open().then(() => proposer.lead()) }
    }
    const id = this.#options.firstGroup + log
    const members = shared && { members: shared.members }
    const kind = storeOf(storage, this.#options.keepsRecords)
    if (kind !== 'retained' || shared?.isStripe === true) {
      const { group, serving } = this.#host.addGroup({ id, machine, store: kind, ...members })
      const entries = kind === 'retained' && { entries: this.#host.homes.reader(group) }
      return { proposer: group, ...(shared && { replica: group }), leading: serving, ...entries }
    }
    const segmentBytes = Math.min(this.#options.segmentBytes, SEGMENT_BYTES_MAX)
    const { copies } = this.#options
    const options = {
      directory: directoryOf(log),
      segmentBytes,
      slots: this.#slots,
      checksumOf: checksumOfEntry,
      ...(copies && { copies }),
    }
    const store = new FileLogStore(this.#disk, this.#clock, options)
    const { group, serving } = this.#host.addGroup({ id, machine, store, ...members })
    return {
      proposer: group,
      ...(shared && { replica: group }),
      leading: serving,
      entries: entriesOf(store, id),
      segments: {
        pressure: (wanted) => segmentPressure(store.pressure(wanted), this.#options.firstGroup),
        reclaim: () => this.#host.reclaimOwn(id),
        beginFile: () => store.beginFile(),
      },
    }
  }

  async remove(log: number): Promise<void> {
    await this.#host.removeGroup(this.#options.firstGroup + log)
    const directory = directoryOf(log)
    await this.#removals.run(() => this.#removeFiles(directory))
  }

  async #removeFiles(directory: string): Promise<void> {
    if (!(await this.#disk.exists(directory))) return
    for (const name of await this.#disk.list(directory)) await this.#disk.remove(`${directory}/${name}`)
    await this.#disk.syncDirectory(directory)
    await this.#disk.removeDirectory(directory)
  }

  async leftovers(): Promise<readonly number[]> {
    const groups = this.#host.unclaimedGroups().map((group) => group - this.#options.firstGroup)
    const directories = (await this.#disk.list(LOGS_DIRECTORY)).filter((name) => /^\d+$/.test(name)).map(Number)
    return [...new Set([...groups, ...directories])]
  }
}

export const directoryOf = (log: number): string => `${LOGS_DIRECTORY}/${log}`
