// SPDX-License-Identifier: Apache-2.0
// One cluster member: a Raft core with its disk, state machine and outbox. The test drives each step.
import assert from 'node:assert/strict'
import {
  CONF_NONE,
  type ConfState,
  type Entry,
  type HardState,
  type LogIndex,
  type LogStart,
  type Message,
  type NodeId,
  type Term,
} from '../../../../src/raft/core/message.ts'
import type { EntryLoad } from '../../../../src/raft/core/outbox.ts'
import { RaftCore, type RaftLimits, type RaftTiming } from '../../../../src/raft/core/raft-core.ts'
import type { Ready } from '../../../../src/raft/core/ready.ts'

export interface Disk {
  hardState: HardState
  start: LogStart
  /** Entries (start.index, last]. */
  entries: readonly Entry[]
}

export interface MemberOptions {
  readonly node: NodeId
  readonly limits: RaftLimits
  readonly timing: RaftTiming
  readonly random: (min: number, max: number) => number
  readonly hadTornTail?: boolean
  readonly rejoinIndex?: LogIndex
}

export const NO_DISK: Disk = { hardState: { term: 0, vote: 0, commit: 0 }, start: { index: 0, term: 0, conf: CONF_NONE }, entries: [] }

export const confOf = (voters: readonly NodeId[], learners: readonly NodeId[] = []): ConfState => ({ ...CONF_NONE, voters, learners })

export class Member {
  readonly node: NodeId
  readonly #options: MemberOptions
  disk: Disk
  /** The state machine: everything applied, from index 1. What a snapshot carries. */
  applied: readonly Entry[]
  /** Undefined while the process is down. */
  core: RaftCore | undefined
  /** The write in flight, and the disk state after it. */
  #ready: Ready | undefined
  /** The state from a received snapshot, which the state machine has yet to install. */
  #received: readonly Entry[] = []
  /** Answers that wait for the write. */
  sent: Message[] = []
  loads: EntryLoad[] = []
  snapshotsTo: NodeId[] = []

  constructor(options: MemberOptions, disk: Disk = NO_DISK, applied: readonly Entry[] = []) {
    this.node = options.node
    this.#options = options
    this.disk = disk
    this.applied = applied
    this.start()
  }

  get up(): RaftCore {
    assert.ok(this.core, `node ${this.node} is up`)
    return this.core
  }

  get isWriting(): boolean {
    return this.#ready !== undefined
  }

  get lastDurable(): LogIndex {
    return this.disk.entries.at(-1)?.index ?? this.disk.start.index
  }

  start(): void {
    const { hardState, start } = this.disk
    this.core = new RaftCore({
      ...this.#options,
      hardState,
      start,
      lastIndex: this.lastDurable,
      applied: this.applied.length,
      confEntries: this.disk.entries.filter(({ kind }) => kind === 'conf'),
      stable: { term: (index) => this.durableTerm(index) },
    })
  }

  /** Crashes the process. A write in flight may or may not reach the disk. */
  crash(isWritten: boolean): void {
    if (isWritten && this.#ready !== undefined) this.#keep(this.#ready)
    this.#ready = undefined
    this.core = undefined
    this.sent = []
    this.loads = []
    this.snapshotsTo = []
  }

  /** Steps a message that must not be rejected. */
  step(message: Message): void {
    assert.equal(this.up.step(message), undefined)
  }

  /** Delivers a complete snapshot together with its offer. */
  receive(
    offer: Extract<Message, { kind: 'snapshotOffer' }>,
    state: readonly Entry[],
    step = (message: Message): void => this.step(message),
  ): void {
    if (this.up.wouldInstall(offer)) this.#received = state
    step(offer)
  }

  /** Collects what may be sent at once. */
  collect(): void {
    const { messages, loads, snapshotsTo } = this.up.takeOutput()
    this.sent.push(...messages)
    this.loads.push(...loads)
    this.snapshotsTo.push(...snapshotsTo)
  }

  /** Starts the next write, which is not durable yet. */
  write(): Ready | undefined {
    if (this.#ready !== undefined || !this.up.hasReady()) return undefined
    this.#ready = this.up.ready()
    return this.#ready
  }

  /** Completes the write in flight, and notifies the core. */
  written(): void {
    const ready = this.#ready
    assert.ok(ready, 'something is being written')
    this.#keep(ready)
    this.#ready = undefined
    this.up.advance()
    for (const message of ready.messagesAfterPersist) if (message.to !== this.node) this.sent.push(message)
  }

  /** Applies one page. */
  apply(bytesMax = 1_000_000): readonly Entry[] {
    const core = this.up
    const page = core.nextCommitted(bytesMax)
    if (page === undefined) return []
    const entries = page.kind === 'held' ? page.entries : this.stored(page.from, page.to)
    this.applied = [...this.applied, ...entries]
    for (const entry of entries) if (entry.kind === 'conf') core.applyConf(entry)
    core.appliedTo(this.applied.length)
    return entries
  }

  stored(from: LogIndex, end: LogIndex): readonly Entry[] {
    return this.disk.entries.filter(({ index }) => index >= from && index < end)
  }

  durableTerm(index: LogIndex): Term | undefined {
    const { start, entries } = this.disk
    return index === start.index ? start.term : entries[index - start.index - 1]?.term
  }

  #keep({ hardState, start, snapshot, entries }: Ready): void {
    if (snapshot !== undefined) {
      assert.ok(this.#received.length >= snapshot.index, 'the snapshot that is installed was received')
      this.applied = this.#received.slice(0, snapshot.index)
    }
    const first = entries[0]?.index ?? Number.POSITIVE_INFINITY
    let stored = this.disk.entries
    if (start !== undefined) stored = this.durableTerm(start.index) === start.term ? stored.filter(({ index }) => index > start.index) : []
    if (entries.length > 0) stored = [...stored.filter(({ index }) => index < first), ...entries]
    this.disk = { hardState: hardState ?? this.disk.hardState, start: start ?? this.disk.start, entries: stored }
  }
}
