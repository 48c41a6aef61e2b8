// SPDX-License-Identifier: Apache-2.0
// Streams the rows of one data group table, and later changes, from the local replicas to listeners. Idle without listeners.
import { must } from '#base/assert'
import { errorOf } from '#base/error'
import type { KvOperation } from '#base/port/kv'
import type { StateListener, StateWatch } from '#contract/client/cluster/state-watch'
import type { GroupKeys, KeyRange } from '../codec/key.ts'
import { scanRange } from '../scan.ts'
import type { GroupClient } from './group-client.ts'

/** The key layout and decoding of a watched table. */
export interface WatchedTable<Key, Value> {
  rows(keys: GroupKeys): KeyRange
  row(keys: GroupKeys, key: Key): Buffer
  keyOf(row: Buffer): Key
  decode(key: Key, value: Buffer): Value
  /** Ordinal of the group that holds the key. */
  ordinalOf(key: Key): number
}

export class StateWatchService<Key, Value> implements StateWatch<Key, Value> {
  readonly hasDuties: (group: number) => boolean
  readonly #groups: readonly GroupClient[]
  readonly #table: WatchedTable<Key, Value>
  readonly #crash: (reason: Error) => void
  readonly #feeds: GroupFeed<Key, Value>[] = []

  constructor(
    groups: readonly GroupClient[],
    table: WatchedTable<Key, Value>,
    hasDuties: (group: number) => boolean,
    crash: (reason: Error) => void,
  ) {
    this.hasDuties = hasDuties
    this.#groups = groups
    this.#table = table
    this.#crash = crash
  }

  groupOf(key: Key): number {
    return this.#table.ordinalOf(key)
  }

  upToDate(group: number): Promise<void> {
    return this.#clientOf(group).barrier()
  }

  async watch(listener: StateListener<Key, Value>): Promise<void> {
    const feeds = this.#groups.map((group, ordinal) => new GroupFeed(group, ordinal, this.#table, listener, this.#crash))
    this.#feeds.push(...feeds)
    await Promise.all(feeds.map((feed) => feed.load()))
  }

  replay(): void {
    for (const feed of this.#feeds) feed.retell()
  }

  stop(): void {
    for (const feed of this.#feeds) feed.stop()
  }

  #clientOf(group: number): GroupClient {
    return must(this.#groups[group], 'the group exists')
  }
}

/** Feeds one group's rows to one listener. */
class GroupFeed<Key, Value> {
  readonly #group: GroupClient
  readonly #ordinal: number
  readonly #table: WatchedTable<Key, Value>
  readonly #listener: StateListener<Key, Value>
  readonly #rows: KeyRange
  readonly #crash: (reason: Error) => void
  readonly #stopListening: readonly (() => void)[]
  /** Rows already reported during the current scan, which may read older values for them. */
  #reported: Set<string> | undefined
  /** The number of snapshot installations that the listener has caught up with. */
  #replacements: number
  /** A scan or rescan is needed. */
  #needsScan = false
  #isStopped = false

  constructor(
    group: GroupClient,
    ordinal: number,
    table: WatchedTable<Key, Value>,
    listener: StateListener<Key, Value>,
    crash: (reason: Error) => void,
  ) {
    this.#group = group
    this.#ordinal = ordinal
    this.#table = table
    this.#listener = listener
    this.#rows = table.rows(group.keys)
    this.#crash = crash
    const { signal } = group
    this.#replacements = signal.replacements
    const reloadAfterSnapshot = (): void => {
      const isReplaced = !signal.isReplacing && signal.replacements !== this.#replacements
      if (isReplaced && this.#reported === undefined) this.retell()
    }
    this.#stopListening = [signal.observeWrites((writes) => this.#onWrites(writes)), signal.listen(reloadAfterSnapshot)]
  }

  stop(): void {
    this.#isStopped = true
    for (const stopListening of this.#stopListening) stopListening()
  }

  retell(): void {
    this.load().catch((error: unknown) => this.#crash(errorOf(error)))
  }

  /** Reports every row, and starts over if a snapshot intervenes. If a scan is running, schedules another and returns immediately. */
  async load(): Promise<void> {
    this.#needsScan = true
    if (this.#reported !== undefined) return
    const { signal, kv } = this.#group
    while (this.#needsScan && !this.#isStopped) {
      this.#needsScan = false
      const { replacements } = signal
      const reported = new Set<string>()
      this.#reported = reported
      await scanRange(kv, this.#rows, ({ key, value }) => {
        const name = key.toString('latin1')
        if (!reported.has(name)) {
          reported.add(name)
          this.#notify(key, value, false)
        }
        return !this.#isStopped
      })
      if (signal.replacements !== replacements) this.#needsScan = true
      else if (replacements !== this.#replacements && !this.#isStopped) {
        this.#replacements = replacements
        this.#listener.complete(this.#ordinal, (key) => reported.has(this.#table.row(this.#group.keys, key).toString('latin1')))
      }
    }
    this.#reported = undefined
  }

  #onWrites(writes: readonly KvOperation[]): void {
    const { gte, lt } = this.#rows
    for (const { key, value } of writes) {
      if (key.compare(gte) < 0 || key.compare(lt) >= 0) continue
      this.#reported?.add(key.toString('latin1'))
      this.#notify(key, value, true)
    }
  }

  #notify(row: Buffer, value: Buffer | undefined, isChange: boolean): void {
    const key = this.#table.keyOf(row)
    this.#listener.changed(key, value && this.#table.decode(key, value), isChange)
  }
}
