// SPDX-License-Identifier: Apache-2.0
// Creates and removes the Raft groups of logs at runtime. A segment log dedicated to one topic has its own log store under data_path.
// A partition starts in the write-ahead log, and gets such a store when the engine asks for it.

import { Semaphore } from '#base/async/semaphore'
import type { Clock } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { StorageType } from '#contract/client/engine-client'
import { checksumOfEntry } from '#contract/record/packed-batch'
import {
  type LogGroups,
  type LogLayout,
  MemoryProposer,
  type OpenedGroup,
  type ReplicatedGroup,
  type SegmentPressure,
  type SegmentStore,
} from '#engine'
import {
  BoundedDisk,
  type EntryCopies,
  FileLogStore,
  type LaterStore,
  type LogPressure,
  type RaftHost,
  type StateMachine,
  type StoreKind,
} from '#raft'

/** The kind of Raft log store for each storage type. */
const STORE_OF = Object.freeze({ rocksdb: 'durable', segment: 'retained' } as const)

/** A stateless node keeps all Raft entries in memory. */
export const storeOf = (storage: keyof typeof STORE_OF, keepsRecords: boolean): StoreKind =>
  keepsRecords ? STORE_OF[storage] : 'ephemeral'

/** Parent directory of the dedicated log stores. */
const LOGS_DIRECTORY = 'logs'

/** Maximum number of idle open files across all dedicated logs. */
const IDLE_FILES_MAX = 128

/**
 * Maximum concurrent writers, and likewise readers. Startup, shutdown or an election can touch thousands of logs, each needing an open
 * file.
 */
const BUSY_LOGS_MAX = 64

/** Small segments let retention free disk space sooner. */
const SEGMENT_BYTES_MAX = 64 * 1024 * 1024

export interface IndependentGroupsOptions {
  /** The Raft group id of log 0. */
  readonly firstGroup: number
  readonly segmentBytes: number
  /** Fetches intact copies of corrupt entries from other nodes. */
  readonly copies: EntryCopies | undefined
  /** False on a node without data. */
  readonly keepsRecords: boolean
}

const NO_PRESSURE: LogPressure = { bytes: 0, freedBytes: 0, holders: [] }

/** Translates Raft group ids into the engine's log numbers. `firstGroup` is the group of log 0. */
export const segmentPressure = ({ holders, ...held }: LogPressure, firstGroup: number): SegmentPressure => ({
  ...held,
  holders: holders.map(({ group, compactTo }) => ({ log: group - firstGroup, through: compactTo })),
})

export class IndependentGroups implements LogGroups {
  readonly #host: RaftHost
  readonly #disk: BoundedDisk
  readonly #slots = { changes: new Semaphore(BUSY_LOGS_MAX), reads: new Semaphore(BUSY_LOGS_MAX) }
  /** Separate from the write slots, because writes may be waiting for the space that a removal frees. */
  readonly #removals = new Semaphore(BUSY_LOGS_MAX)
  readonly #clock: Clock
  readonly #crash: Ports['crash']
  readonly #options: IndependentGroupsOptions
  /** How many times the write-ahead log has been erased. */
  #erasures = 0

  constructor(host: RaftHost, { disk, clock, crash }: Pick<Ports, 'disk' | 'clock' | 'crash'>, options: IndependentGroupsOptions) {
    this.#host = host
    this.#disk = new BoundedDisk(disk, IDLE_FILES_MAX)
    this.#clock = clock
    this.#crash = crash
    this.#options = options
  }

  open(log: number, storage: StorageType, machine: StateMachine, shared?: ReplicatedGroup, layout: LogLayout = 'dedicated'): OpenedGroup {
    if (storage === 'memory') {
      const proposer = new MemoryProposer(machine, this.#crash, this.#clock.fastPath)
      return { proposer, leading: machine.open().then(() => proposer.lead()) }
    }
    const id = this.#options.firstGroup + log
    const members = shared && { members: shared.members, isInitial: shared.isInitial }
    const kind = storeOf(storage, this.#options.keepsRecords)
    if (kind !== 'retained' || layout === 'stripe') {
      const { group, serving } = this.#host.addGroup({ id, machine, store: kind, ...members })
      const entries = kind === 'retained' && { entries: this.#host.locations.reader(group) }
      return { proposer: group, ...(shared && { replica: group }), leading: serving, ...entries }
    }
    const isPartition = layout === 'partition'
    let store: FileLogStore | undefined
    const laterStore: LaterStore = {
      exists: () => this.#disk.exists(directoryOf(log)),
      remove: () => this.#removals.run(() => this.#removeFiles(directoryOf(log))),
      create: () => {
        store = this.#createStore(log)
        return store
      },
    }
    const location = isPartition ? ({ store: 'durable', laterStore } as const) : { store: laterStore.create() }
    const { group, serving } = this.#host.addGroup({ id, machine, ...location, ...members })
    const entries = this.#host.locations.reader(group)
    const files = (): FileLogStore | undefined => (entries.isProvisional() ? undefined : store)
    const segments: SegmentStore = {
      pressure: (wanted) => segmentPressure(files()?.pressure(wanted) ?? NO_PRESSURE, this.#options.firstGroup),
      reclaim: async (isUrgent) => files() && (await this.#host.reclaimDedicated(id, isUrgent)),
      beginFile: async () => files()?.rollSegment(),
      ...(isPartition && { wal: this.#walResidence(id, laterStore, entries.isProvisional) }),
    }
    return { proposer: group, ...(shared && { replica: group }), leading: serving, entries, segments }
  }

  get #fileBytes(): number {
    return Math.min(this.#options.segmentBytes, SEGMENT_BYTES_MAX)
  }

  #createStore(log: number): FileLogStore {
    const { copies } = this.#options
    const options = { directory: directoryOf(log), segmentBytes: this.#fileBytes, slots: this.#slots, checksumOf: checksumOfEntry }
    return new FileLogStore(this.#disk, this.#clock, { ...options, ...(copies && { copies }) })
  }

  #walResidence(id: number, laterStore: LaterStore, isInWal: () => boolean): NonNullable<SegmentStore['wal']> {
    // A log that left before the process started may have entries there too.
    let erasuresAtExit = 0
    return {
      fileBytes: this.#fileBytes,
      leave: async () => {
        if (!isInWal()) return
        await this.#host.dedicate(id, laterStore)
        erasuresAtExit = this.#erasures
      },
      erase: async () => {
        if (this.#erasures > erasuresAtExit) return
        this.#erasures++
        await this.#host.eraseDurable()
      },
    }
  }

  mute(log: number): void {
    this.#host.muteGroup(this.#options.firstGroup + log)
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
