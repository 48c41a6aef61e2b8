// SPDX-License-Identifier: Apache-2.0
// Stores a connector's Sparkplug births in the metadata, because an edge node may stay connected for longer than the logs keep its birth.
//
//   'connector-births/' PUBLISHER '/' CLUSTER '-' LOG '-' POSITION '/' PART '/' PARTS      a part of a SavedBirth, as JSON
//   'connector-births/' PUBLISHER '/checkpoint/0/1'                                        a Checkpoint, as JSON
import { slicesOf } from '#base/collection/slices'
import type { LogId, Position } from '#contract/client/engine-client'
import type { KvClient, KvItem } from '#contract/client/kv-client'
import type { Birth } from '#search'

export interface SavedBirth extends Birth {
  /** The record id prefix. A restore changes it, and may assign positions again. */
  readonly cluster: string
}

/** All births that match the filters and precede the cursors have been saved. */
export interface Checkpoint {
  readonly cluster: string
  readonly filters: readonly string[]
  readonly cursors: readonly (readonly [LogId, Position])[]
}

const CHECKPOINT = 'checkpoint'
/** Below the limit of a value. */
const PART_BYTES = 128 * 1024
const CONCURRENT_WRITES = 16

export class BirthStore {
  readonly #kv: KvClient
  readonly #prefix: string

  /** `publisher` identifies the connector, also among deleted ones of the same name. */
  constructor(kv: KvClient, publisher: number) {
    this.#kv = kv
    this.#prefix = `connector-births/${publisher}`
  }

  /** Leaves out a birth with missing parts. The checkpoint precedes such a birth, so it is read from its log again. */
  async load(): Promise<{ readonly births: readonly SavedBirth[]; readonly checkpoint: Checkpoint | undefined }> {
    const documents = new Map<string, (Buffer | undefined)[]>()
    for (const { key, value } of await this.#items(this.#prefix, false)) {
      const [id = '', part, count] = key.toString().split('/').slice(-3)
      const parts = documents.get(id) ?? Array.from<Buffer | undefined>({ length: Number(count) })
      parts[Number(part)] = value
      documents.set(id, parts)
    }
    const births: SavedBirth[] = []
    let checkpoint: Checkpoint | undefined
    for (const [id, parts] of documents) {
      if (!parts.every((part) => part !== undefined)) continue
      const document = JSON.parse(Buffer.concat(parts).toString())
      if (id === CHECKPOINT) checkpoint = document
      else births.push(document)
    }
    return { births, checkpoint }
  }

  /** Idempotent. The checkpoint is written last. */
  async save(added: readonly SavedBirth[], removed: readonly SavedBirth[], checkpoint: Checkpoint): Promise<void> {
    for (const birth of removed) await this.#removeUnder(this.#keyOf(birth))
    for (const births of slicesOf(added, CONCURRENT_WRITES)) await Promise.all(births.map((birth) => this.#put(birth)))
    await this.#kv.put(Buffer.from(`${this.#prefix}/${CHECKPOINT}/0/1`), Buffer.from(JSON.stringify(checkpoint)))
  }

  clear(): Promise<void> {
    return this.#removeUnder(this.#prefix)
  }

  #keyOf({ cluster, log, position }: SavedBirth): string {
    return `${this.#prefix}/${cluster}-${log}-${position}`
  }

  async #put(birth: SavedBirth): Promise<void> {
    const bytes = Buffer.from(JSON.stringify(birth))
    const count = Math.ceil(bytes.length / PART_BYTES)
    for (let part = 0; part < count; part++)
      await this.#kv.put(Buffer.from(`${this.#keyOf(birth)}/${part}/${count}`), bytes.subarray(part * PART_BYTES, (part + 1) * PART_BYTES))
  }

  /** Deletes key by key, because the size of a range delete is limited. */
  async #removeUnder(prefix: string): Promise<void> {
    for (const items of slicesOf(await this.#items(prefix, true), CONCURRENT_WRITES))
      await Promise.all(items.map(({ key }) => this.#kv.delete(key)))
  }

  async #items(prefix: string, keysOnly: boolean): Promise<readonly KvItem[]> {
    const items: KvItem[] = []
    for (let more = true; more; ) {
      const last = items.at(-1)
      const page = await this.#kv.range({
        gte: Buffer.from(last ? `${last.key}\0` : `${prefix}/`),
        lt: Buffer.from(`${prefix}0`),
        keysOnly,
      })
      items.push(...page.items)
      more = page.more
    }
    return items
  }
}
