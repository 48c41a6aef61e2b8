// SPDX-License-Identifier: Apache-2.0
// A data group with the latest known summary of its index. A local replica reports each new summary; other nodes poll for it.
import { decodeSummary, emptySummary, IndexKeys, type IndexSummary } from '../../codec/index-codec.ts'
import type { GroupClient } from '../group-client.ts'

export class IndexedGroup {
  readonly client: GroupClient
  readonly keys: IndexKeys
  readonly hasDuties: () => boolean
  readonly stop: () => void
  readonly #listeners: (() => void)[] = []
  #summary = emptySummary(0)

  constructor(client: GroupClient, hasDuties: () => boolean) {
    this.client = client
    this.keys = new IndexKeys(client.keys)
    this.hasDuties = hasDuties
    this.stop = client.signal.observeWrites((writes) => {
      const write = writes.findLast(({ key }) => key.equals(this.keys.summary))
      if (write !== undefined) this.#update(decodeSummary(write.value))
    })
  }

  get summary(): Readonly<IndexSummary> {
    return this.#summary
  }

  /** The listener is called after every update and every poll. */
  listen(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Reads the summary without a barrier. */
  async refresh(): Promise<Readonly<IndexSummary>> {
    const summary = decodeSummary(await this.client.kv.get(this.keys.summary))
    this.#update(summary)
    return summary
  }

  #update(summary: IndexSummary): void {
    if (summary.applied >= this.#summary.applied) this.#summary = summary
    for (const listener of this.#listeners) listener()
  }
}
