// SPDX-License-Identifier: Apache-2.0
// The group's configuration, now and at every applied index since the log start. A change takes effect when it is applied.
import { assert, must } from '#base/assert'
import { changedConf, decodeConfChange, isJoint } from './conf-change.ts'
import type { ConfState, Entry, LogIndex, LogStart, NodeId } from './message.ts'
import { isOnlyVoter, isVoter, type VoterSets, voterSetsOf } from './quorum.ts'

interface ConfSince {
  readonly index: LogIndex
  readonly conf: ConfState
}

export class Membership {
  readonly #node: NodeId
  /** Ordered by index. The first element is at or before the log start. */
  #history: ConfSince[]
  #voters: VoterSets
  /** Unapplied membership changes, in log order. */
  #unapplied: Entry[]

  /** `confEntries`: all membership changes in the log, applied or not. */
  constructor(node: NodeId, start: LogStart, applied: LogIndex, confEntries: readonly Entry[]) {
    this.#node = node
    this.#history = [start]
    for (const entry of confEntries) if (entry.index > start.index && entry.index <= applied) this.#extend(entry)
    this.#unapplied = confEntries.filter(({ index }) => index > applied)
    this.#voters = voterSetsOf(this.conf)
  }

  get conf(): ConfState {
    return this.#last().conf
  }

  get voters(): VoterSets {
    return this.#voters
  }

  /** Whether this replica may lead. */
  get isVoter(): boolean {
    return isVoter(this.#voters, this.#node)
  }

  /** Whether this replica is a quorum by itself. */
  get isOnlyVoter(): boolean {
    return isOnlyVoter(this.#voters, this.#node)
  }

  /** Whether this replica is the only member, learners included. */
  get isAlone(): boolean {
    return this.isOnlyVoter && this.conf.learners.length === 0
  }

  get isJoint(): boolean {
    return isJoint(this.conf)
  }

  /** Whether the log has an unapplied change at or below `index`. */
  hasUnapplied(index: LogIndex): boolean {
    const first = this.#unapplied[0]
    return first !== undefined && first.index <= index
  }

  /** Whether every change among `entries` could be applied, if they replaced the log from their first index on. */
  canAppend(entries: readonly Entry[]): boolean {
    const from = entries[0]?.index ?? Number.POSITIVE_INFINITY
    const changes = [...this.#unapplied.filter(({ index }) => index < from), ...entries.filter(({ kind }) => kind === 'conf')]
    let conf: ConfState | undefined = this.conf
    for (const change of changes) conf &&= confAfter(conf, change)
    return conf !== undefined
  }

  /** A change was appended to the log. */
  appended(entry: Entry): void {
    this.#unapplied.push(entry)
  }

  /** The log from `index` on was replaced. */
  truncatedFrom(index: LogIndex): void {
    while ((this.#unapplied.at(-1)?.index ?? 0) >= index) this.#unapplied.pop()
  }

  /** Applies a committed change, unless a snapshot already covers it. */
  apply(entry: Entry): void {
    if (entry.index <= this.#last().index) return
    assert(this.#unapplied.shift()?.index === entry.index, 'changes of the membership are applied in order, none twice and none left out')
    this.#extend(entry)
    this.#voters = voterSetsOf(this.conf)
  }

  /** The log was replaced by a snapshot. */
  restore(start: LogStart): void {
    this.#history = [start]
    this.#unapplied = []
    this.#voters = voterSetsOf(start.conf)
  }

  /** The configuration at an applied index, which must not precede the log start. */
  confAt(index: LogIndex): ConfState {
    return must(
      this.#history.findLast((since) => since.index <= index),
      'the configuration is known from the start of the log on',
    ).conf
  }

  /** Drops the history that precedes the new log start. */
  compact(index: LogIndex): void {
    const first = this.#history.findLastIndex((since) => since.index <= index)
    if (first > 0) this.#history = this.#history.slice(first)
  }

  #last(): ConfSince {
    return must(this.#history.at(-1), 'there is always a configuration')
  }

  #extend(entry: Entry): void {
    const conf = must(confAfter(this.conf, entry), 'a change that was committed can be made')
    this.#history.push({ index: entry.index, conf })
  }
}

/** Undefined when the entry cannot be decoded, or its change cannot be made. */
function confAfter(conf: ConfState, { data }: Entry): ConfState | undefined {
  const change = decodeConfChange(data)
  return change && changedConf(conf, change)
}
