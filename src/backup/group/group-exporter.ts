// SPDX-License-Identifier: Apache-2.0
// Reads this node's replicas as backup records, one group at a time: as they are now, or as they were when a cut captured them.
import { withTimeout } from '#base/async/deadline'
import { pagesOf } from '#base/collection/kv-pages'
import type { Component } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvIterator, KvPair, KvRange } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { type GroupId, type LocalReplica, type LogIndex, membersOf, type NodeId, type RaftHost } from '#raft'
import type { BackupRecord } from '../backup-format.ts'
import { pairRecords, throttled } from '../pair-records.ts'
import { type EntryId, entriesRecord, groupEndRecord } from './group-records.ts'
import { HeldViews } from './held-views.ts'

/** 'tables' is what an archive snapshot holds of a log, and is also available at a partial replica. */
export type GroupContent = 'everything' | 'tables'

/** How the layers store their groups. */
export interface GroupLayout {
  keysOf(group: GroupId): KvRange
  /** Undefined unless the pair holds the applied index of a group. */
  appliedIndexOf(pair: KvPair): LogIndex | undefined
  tablesOf(group: GroupId): AsyncIterable<readonly KvPair[]>
  /** Whether the local replica lacks older records. */
  isPartial(group: GroupId): boolean
}

export interface LedGroups {
  readonly groups: readonly GroupId[]
  /** Their estimated size. */
  readonly bytes: number
}

/** The entries of a group after one entry, up to a committed one. */
export interface EntryRange {
  readonly group: GroupId
  readonly after: EntryId
  readonly last: EntryId
}

/** A local or remote node from which groups can be copied. */
export interface GroupSource {
  ledGroups(): Promise<LedGroups>
  /** Each copy has everything committed before the call. Groups without a usable replica or a quorum are omitted. */
  records(groups: readonly GroupId[], content: GroupContent): AsyncIterable<BackupRecord>
  /** Adds views to a cut, with everything committed before the call, and renews the cut. Resolves with the groups that it could add. */
  hold(cut: string, groups: readonly GroupId[]): Promise<readonly GroupId[]>
  /** Reads and closes views of a cut. Groups whose view has expired, or whose replica is gone, are omitted. */
  heldRecords(cut: string, groups: readonly GroupId[]): AsyncIterable<BackupRecord>
  release(cut: string): Promise<void>
  /** Yields only `entries` records. A range is omitted, or ends early, where the local log does not have it. */
  entriesAfter(ranges: readonly EntryRange[]): AsyncIterable<BackupRecord>
}

/** A replica's keys, and the Raft entries that they refer to. */
interface View {
  readonly replica: LocalReplica
  readonly pairs: KvIterator
  readonly log: ReturnType<LocalReplica['pinLog']>
  close(): Promise<void>
}

const CATCH_UP_MS = 10_000
/** Shorter, because a cut is retried as a whole. */
export const HOLD_CATCH_UP_MS = 4_000

type ExportedHost = Pick<RaftHost, 'replicas' | 'localReplica' | 'logBytes'>

export class GroupExporter implements GroupSource, Component {
  readonly name = 'group views'
  readonly node: NodeId
  readonly #ports: Pick<Ports, 'clock' | 'kv'>
  readonly #host: ExportedHost
  readonly #layout: GroupLayout
  readonly #held: HeldViews<View>

  constructor(ports: Pick<Ports, 'clock' | 'kv'>, node: NodeId, host: ExportedHost, layout: GroupLayout) {
    this.node = node
    this.#ports = ports
    this.#host = host
    this.#layout = layout
    this.#held = new HeldViews(ports.clock)
  }

  async start(): Promise<void> {}

  stop(): Promise<void> {
    return this.#held.releaseAll()
  }

  /** Whether this node is a member of the group and stores the content. */
  has(group: GroupId, content: GroupContent): boolean {
    const conf = this.#host.localReplica(group)?.status().conf
    if (conf === undefined || !membersOf(conf).includes(this.node)) return false
    return content === 'tables' || !this.#layout.isPartial(group)
  }

  async ledGroups(): Promise<LedGroups> {
    const { replicas } = this.#host
    const groups = [...replicas.values()].filter(({ isLeader }) => isLeader).map(({ id }) => id)
    const allBytes = this.#host.logBytes() + (this.#ports.kv.tableBytes?.() ?? 0)
    return { groups, bytes: Math.ceil((allBytes * groups.length) / replicas.size) }
  }

  async *records(groups: readonly GroupId[], content: GroupContent): AsyncGenerator<BackupRecord, void> {
    const replicas = await Promise.all(groups.map((group) => this.#caughtUp(group, content, CATCH_UP_MS)))
    yield* throttled(this.#ports.clock, this.#read(replicas, content))
  }

  async hold(cut: string, groups: readonly GroupId[]): Promise<readonly GroupId[]> {
    this.#held.renew(cut)
    const holdOne = async (group: GroupId): Promise<readonly GroupId[]> => {
      const replica = await this.#caughtUp(group, 'everything', HOLD_CATCH_UP_MS)
      return this.#serves(replica, 'everything') && this.#held.add(cut, group, () => this.#open(replica)) ? [group] : []
    }
    return (await Promise.all(groups.map(holdOne))).flat()
  }

  heldRecords(cut: string, groups: readonly GroupId[]): AsyncIterable<BackupRecord> {
    return throttled(this.#ports.clock, this.#readHeld(cut, groups))
  }

  release(cut: string): Promise<void> {
    return this.#held.release(cut)
  }

  entriesAfter(ranges: readonly EntryRange[]): AsyncIterable<BackupRecord> {
    return throttled(this.#ports.clock, this.#readEntries(ranges))
  }

  /** A log that has both entries has the committed ones between them (Raft's log matching), so any replica will do. */
  async *#readEntries(ranges: readonly EntryRange[]): AsyncGenerator<BackupRecord, void> {
    for (const { group, after, last } of ranges) {
      const replica = this.#host.localReplica(group)
      if (replica?.termAt(after.index) !== after.term || replica.termAt(last.index) !== last.term) continue
      const log = replica.pinAfter(after.index)
      try {
        for await (const entries of log.entries(last.index)) yield entriesRecord(group, entries)
      } catch (error) {
        if (!isPlatformError(error)) throw error
      } finally {
        log.release()
      }
    }
  }

  async #caughtUp(group: GroupId, content: GroupContent, withinMs: number): Promise<LocalReplica | undefined> {
    const replica = this.#host.localReplica(group)
    if (!this.#serves(replica, content)) return undefined
    try {
      await withTimeout(this.#ports.clock, withinMs, replica.readIndex(), () => new PlatformError(ERROR_CODES.notReady, 'timed out'))
      // Persisting a removed replica would recreate its state.
      if (!this.#isRunning(replica)) return undefined
      await replica.machine.persist()
      return replica
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return undefined
    }
  }

  async *#read(replicas: readonly (LocalReplica | undefined)[], content: GroupContent): AsyncGenerator<BackupRecord, void> {
    for (const replica of replicas) {
      if (!this.#serves(replica, content)) continue
      yield endOf(replica, yield* content === 'tables' ? this.#tables(replica) : this.#everything(this.#open(replica)))
    }
  }

  async *#readHeld(cut: string, groups: readonly GroupId[]): AsyncGenerator<BackupRecord, void> {
    for (const group of groups) {
      const view = this.#held.take(cut, group)
      if (view !== undefined && this.#serves(view.replica, 'everything')) yield endOf(view.replica, yield* this.#everything(view))
      else await view?.close()
    }
  }

  /** The view and the pin are taken together, so the log keeps every entry that the view refers to. */
  #open(replica: LocalReplica): View {
    const pairs = this.#ports.kv.iterate(this.#layout.keysOf(replica.id))
    const log = replica.pinLog()
    const close = (): Promise<void> => {
      log.release()
      return pairs.close()
    }
    return { replica, pairs, log, close }
  }

  /** Closes the view. */
  async *#everything({ replica, pairs, log, close }: View): AsyncGenerator<BackupRecord, LogIndex> {
    try {
      const applied = yield* this.#pairs(replica, pagesOf(pairs))
      for await (const entries of log.entries(applied)) yield entriesRecord(replica.id, entries)
      return applied
    } catch (error) {
      throw isPlatformError(error) && !this.#isRunning(replica) ? replaced(replica) : error
    } finally {
      await close()
    }
  }

  /** Tables are read from several views, so the replica must outlive the read. */
  async *#tables(replica: LocalReplica): AsyncGenerator<BackupRecord, LogIndex> {
    const applied = yield* this.#pairs(replica, this.#layout.tablesOf(replica.id))
    if (!this.#isRunning(replica)) throw replaced(replica)
    return applied
  }

  /** Returns the applied index, which a state lacks while a Raft snapshot replaces it. */
  async *#pairs(replica: LocalReplica, pages: AsyncIterable<readonly KvPair[]>): AsyncGenerator<BackupRecord, LogIndex> {
    let applied: LogIndex | undefined
    yield* pairRecords(pages, (pair) => {
      applied ??= this.#layout.appliedIndexOf(pair)
    })
    if (applied === undefined) throw replaced(replica)
    return applied
  }

  #serves(replica: LocalReplica | undefined, content: GroupContent): replica is LocalReplica {
    return replica !== undefined && this.#isRunning(replica) && this.has(replica.id, content)
  }

  #isRunning(replica: LocalReplica): boolean {
    return this.#host.localReplica(replica.id) === replica
  }
}

const endOf = ({ id, term }: LocalReplica, index: LogIndex): BackupRecord => groupEndRecord({ group: id, last: { index, term } })

const replaced = ({ id }: LocalReplica): PlatformError =>
  new PlatformError(ERROR_CODES.notReady, `its replica of raft group ${id} was moved, deleted or replaced`)
