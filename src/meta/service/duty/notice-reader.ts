// SPDX-License-Identifier: Apache-2.0
// Delivers one kind of a data group's notices to a listener. Its position is a Raft index, so it is valid at every replica.
import { ignoreFailure } from '#base/error'
import type { NoticeKind, NoticeListener } from '#contract/client/duty-client'
import { decodeSessionRef } from '../../codec/index-codec.ts'
import { scanPages } from '../../scan.ts'
import type { IndexedGroup } from './indexed-group.ts'

export class NoticeReader {
  readonly #group: IndexedGroup
  readonly #kind: NoticeKind
  readonly #node: number
  readonly #listener: NoticeListener
  #deliveredTo: number
  #isReading = false

  constructor(group: IndexedGroup, kind: NoticeKind, node: number, listener: NoticeListener) {
    this.#group = group
    this.#kind = kind
    this.#node = node
    this.#listener = listener
    this.#deliveredTo = group.summary.applied
  }

  /** Reads the notices that the group's summary announces. After a failure, the next call tries again. */
  readonly check = (): void => {
    if (this.#isReading) return
    const { applied, notices } = this.#group.summary
    if (notices[this.#kind].changedAt > this.#deliveredTo && this.#listener.isInterested()) void this.#deliverTo(applied)
    else this.#deliveredTo = applied
  }

  async #deliverTo(applied: number): Promise<void> {
    const { client, keys } = this.#group
    this.#isReading = true
    try {
      await client.barrier()
      for await (const page of scanPages(client.kv, keys.noticesAfter(this.#kind, this.#node, this.#deliveredTo)))
        await this.#listener.notify(page.map(({ value }) => decodeSessionRef(value)))
      // Checked last, because notices may be trimmed during the scan.
      const { trimmedTo } = (await this.#group.refresh()).notices[this.#kind]
      if (trimmedTo > this.#deliveredTo) await this.#listener.resync()
      this.#deliveredTo = applied
    } catch (error) {
      return ignoreFailure(error)
    } finally {
      this.#isReading = false
    }
    this.check()
  }
}
