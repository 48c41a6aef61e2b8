// SPDX-License-Identifier: Apache-2.0
// Delivers one kind of a tenant's notices in a data group to a listener. Its position is a Raft index, so it is valid at every replica.

import { scanPages } from '#base/collection/kv-pages'
import { ignoreFailure } from '#base/error'
import type { NoticeKind, NoticeListener } from '#contract/client/duty-client'
import type { TenantId } from '#contract/record/tenant'
import { decodeSessionRef } from '../../codec/index-codec.ts'
import type { IndexedGroup } from './indexed-group.ts'

export class NoticeReader {
  readonly #group: IndexedGroup
  readonly #tenant: TenantId
  readonly #kind: NoticeKind
  readonly #node: number
  readonly #listener: NoticeListener
  #deliveredTo: number
  #isReading = false
  #isStopped = false
  readonly #stopListening: () => void

  constructor(group: IndexedGroup, tenant: TenantId, kind: NoticeKind, node: number, listener: NoticeListener) {
    this.#group = group
    this.#tenant = tenant
    this.#kind = kind
    this.#node = node
    this.#listener = listener
    this.#deliveredTo = group.summaryOf(tenant).applied
    this.#stopListening = group.listen(tenant, this.#check)
  }

  stop(): void {
    this.#isStopped = true
    this.#stopListening()
  }

  /** Resolves when the notices that were committed before the call are delivered. */
  async catchUp(): Promise<void> {
    await this.#group.catchUp()
    const { changedAt } = this.#group.summaryOf(this.#tenant).notices[this.#kind]
    if (changedAt > this.#deliveredTo) await this.#read()
  }

  /** Reads the notices that the tenant's summary announces. */
  readonly #check = (): void => {
    if (this.#isReading || this.#isStopped) return
    const { applied, notices } = this.#group.summaryOf(this.#tenant)
    if (notices[this.#kind].changedAt > this.#deliveredTo && this.#listener.isInterested()) void this.#deliverTo(applied)
    else this.#deliveredTo = applied
  }

  async #deliverTo(applied: number): Promise<void> {
    this.#isReading = true
    try {
      await this.#read()
      this.#deliveredTo = applied
    } catch (error) {
      this.#group.afterNextPoll(this.#check)
      return ignoreFailure(error)
    } finally {
      this.#isReading = false
    }
    this.#check()
  }

  async #read(): Promise<void> {
    const { client, keys } = this.#group
    const after = this.#deliveredTo
    await client.barrier()
    for await (const page of scanPages(client.kv, keys.noticesAfter(this.#tenant, this.#kind, this.#node, after))) {
      if (this.#isStopped) return
      await this.#listener.notify(page.map(({ value }) => decodeSessionRef(value)))
    }
    // Checked last, because notices may be trimmed during the scan.
    await this.#group.refresh()
    const { trimmedTo } = this.#group.summaryOf(this.#tenant).notices[this.#kind]
    if (trimmedTo > after && !this.#isStopped) await this.#listener.resync()
  }
}
