// SPDX-License-Identifier: Apache-2.0
// The root key-value store in memory, as far as archiving uses it.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type {
  KvCompareAndSetReply,
  KvEvent,
  KvItem,
  KvRangeRequest,
  KvTransaction,
  KvWatch,
  KvWatchRequest,
} from '#contract/client/kv-client'
import type { EpochKv } from '../../../../src/engine/external/intake-epochs.ts'

export class RootKv implements EpochKv {
  readonly #items = new Map<string, KvItem>()
  /** One per revision. Undefined where the pairs were replaced, which ends the watches. */
  readonly #events: (KvEvent | undefined)[] = []
  readonly #waiters: (() => void)[] = []
  /** The number of writes. */
  revision = 0
  isDown = false
  /** Each transaction waits for this first. */
  delay: (() => Promise<void>) | undefined

  constructor(owner: string) {
    this.#set(Buffer.from('archive-owner'), Buffer.from(owner))
  }

  /** Forgets what a restore omits. */
  restoreAs(owner: string): void {
    for (const key of this.keys('intake/')) this.#set(Buffer.from(key), undefined)
    this.#set(Buffer.from('archive-owner'), Buffer.from(owner))
  }

  /** Returns a function that brings the current pairs back, as a disk snapshot does. */
  backup(): () => void {
    const items = [...this.#items]
    return () => {
      this.#items.clear()
      for (const [key, item] of items) this.#items.set(key, item)
      this.#record(undefined)
    }
  }

  keys(prefix: string): readonly string[] {
    return [...this.#items.keys()].filter((key) => key.startsWith(prefix)).sort()
  }

  async get(key: Buffer) {
    this.#requireUp()
    return { revision: this.revision, item: this.#items.get(key.toString()) }
  }

  async range({ gte, lt }: KvRangeRequest) {
    this.#requireUp()
    const all = this.keys('').flatMap((key) => this.#items.get(key) ?? [])
    const items = all.filter(({ key }) => key.compare(gte) >= 0 && (lt === undefined || key.compare(lt) < 0))
    // Short pages exercise the caller's paging.
    return { revision: this.revision, items: items.slice(0, 2), more: items.length > 2 }
  }

  watch({ gte, lt, fromRevision = this.revision + 1 }: KvWatchRequest): KvWatch {
    let revision = fromRevision - 1
    const next: KvWatch['next'] = async () => {
      while (revision >= this.revision) await new Promise<void>((resolve) => this.#waiters.push(resolve))
      const event = this.#events[revision++]
      if (event === undefined) return undefined
      const isInSpan = event.item.key.compare(gte) >= 0 && (lt === undefined || event.item.key.compare(lt) < 0)
      return isInSpan ? { kind: 'events', revision, events: [event] } : { kind: 'progress', revision }
    }
    return { next, close: () => {} } as KvWatch
  }

  async compareAndSet(key: Buffer, expected: number, value: Buffer | undefined): Promise<KvCompareAndSetReply> {
    this.#requireUp()
    const item = this.#items.get(key.toString())
    if ((item?.modRevision ?? 0) !== expected) return { kind: 'conflict', revision: this.revision, item }
    this.#set(key, value)
    return { kind: 'done', revision: this.revision }
  }

  async transaction({ compares, success }: KvTransaction) {
    await this.delay?.()
    this.#requireUp()
    const succeeded = compares.every((one) => one.kind === 'revision' && this.#items.get(one.key.toString())?.modRevision === one.revision)
    for (const action of succeeded ? success : []) {
      if (action.kind === 'put') this.#set(action.key, action.value)
      else if (action.kind === 'delete') this.#set(action.key, undefined)
    }
    return { succeeded, revision: this.revision, results: [] }
  }

  #set(key: Buffer, value: Buffer | undefined): void {
    const modRevision = this.revision + 1
    const item = { key, value: value ?? Buffer.alloc(0), createRevision: modRevision, modRevision, version: 1 }
    if (value === undefined) this.#items.delete(key.toString())
    else this.#items.set(key.toString(), item)
    this.#record({ kind: value === undefined ? 'delete' : 'put', item, previous: undefined })
  }

  #record(event: KvEvent | undefined): void {
    this.revision = this.#events.push(event)
    for (const wake of this.#waiters.splice(0)) wake()
  }

  #requireUp(): void {
    if (this.isDown) throw new PlatformError(ERROR_CODES.notReady, 'the root group has no leader')
  }
}
