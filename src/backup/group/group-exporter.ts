// SPDX-License-Identifier: Apache-2.0
// Reads this node's replicas as backup records, one group at a time.
import { withTimeout } from '#base/async/deadline'
import { pagesOf } from '#base/collection/kv-pages'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair, KvRange } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { type GroupId, type LocalReplica, type LogIndex, membersOf, type NodeId, type RaftHost } from '#raft'
import type { BackupRecord } from '../backup-format.ts'
import { pairRecords, throttled } from '../pair-records.ts'
import { entriesRecord, groupEndRecord } from './group-records.ts'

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

/** A local or remote node from which groups can be copied. */
export interface GroupSource {
  ledGroups(): Promise<LedGroups>
  /** Each copy has everything committed before the call. Groups without a usable replica or a quorum are omitted. */
  records(groups: readonly GroupId[], content: GroupContent): AsyncIterable<BackupRecord>
}

const CATCH_UP_MS = 10_000

type ExportedHost = Pick<RaftHost, 'replicas' | 'localReplica' | 'logBytes'>

export class GroupExporter implements GroupSource {
  readonly node: NodeId
  readonly #ports: Pick<Ports, 'clock' | 'kv'>
  readonly #host: ExportedHost
  readonly #layout: GroupLayout

  constructor(ports: Pick<Ports, 'clock' | 'kv'>, node: NodeId, host: ExportedHost, layout: GroupLayout) {
    this.node = node
    this.#ports = ports
    this.#host = host
    this.#layout = layout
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
    const replicas = await Promise.all(groups.filter((group) => this.has(group, content)).map((group) => this.#caughtUp(group)))
    yield* throttled(this.#ports.clock, this.#read(replicas, content))
  }

  async #caughtUp(group: GroupId): Promise<LocalReplica | undefined> {
    const replica = this.#host.localReplica(group)
    if (replica === undefined) return undefined
    try {
      await withTimeout(this.#ports.clock, CATCH_UP_MS, replica.readIndex(), () => new PlatformError(ERROR_CODES.notReady, 'timed out'))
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
      if (replica === undefined || !this.#isRunning(replica) || !this.has(replica.id, content)) continue
      const index = yield* content === 'tables' ? this.#tables(replica) : this.#everything(replica)
      yield groupEndRecord({ group: replica.id, last: { index, term: replica.term } })
    }
  }

  /** The view and the pin are taken together, so the log keeps every entry that the view refers to. */
  async *#everything(replica: LocalReplica): AsyncGenerator<BackupRecord, LogIndex> {
    const view = this.#ports.kv.iterate(this.#layout.keysOf(replica.id))
    const log = replica.pinLog()
    try {
      const applied = yield* this.#pairs(replica, pagesOf(view))
      for await (const entries of log.entries(applied)) yield entriesRecord(replica.id, entries)
      return applied
    } catch (error) {
      throw isPlatformError(error) && !this.#isRunning(replica) ? replaced(replica) : error
    } finally {
      log.release()
      await view.close()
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

  #isRunning(replica: LocalReplica): boolean {
    return this.#host.localReplica(replica.id) === replica
  }
}

const replaced = ({ id }: LocalReplica): PlatformError =>
  new PlatformError(ERROR_CODES.notReady, `its replica of raft group ${id} was moved, deleted or replaced`)
