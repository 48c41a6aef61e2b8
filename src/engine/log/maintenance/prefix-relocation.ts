// SPDX-License-Identifier: Apache-2.0
// Relocates the oldest records of a segment log to the key-value store. Raft cannot skip an entry, so this is the only way to compact
// a discarded corrupt one while keeping the records before it. New replicas and collected backups then get them in a snapshot.
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { StripeMachine } from '../stripe-machine.ts'
import { rewriteChunk } from './chunk-rewrite.ts'

const CHUNKS_STEP = 16

export class PrefixRelocation {
  readonly #machine: StripeMachine
  readonly #to: Position
  #next: Position = 0
  #replacements = 0

  /** Covers the chunks that begin before `to`. */
  constructor(machine: StripeMachine, to: Position) {
    this.#machine = machine
    this.#to = to
  }

  /** Resolves with whether more steps are needed. The next retention round releases the entries. */
  step(): Promise<boolean> {
    return this.#machine.replacement.runExclusive(() => this.#step())
  }

  async #step(): Promise<boolean> {
    const { stored, entries, isPartial, replacement, tail } = this.#machine
    if (stored === undefined || entries === undefined || isPartial) return false
    if (replacement.count !== this.#replacements) this.#next = 0
    this.#replacements = replacement.count
    const chunks = await stored.log.chunks(Math.max(stored.prefix.end, this.#next), Math.min(this.#to, tail.storedEnd), CHUNKS_STEP)
    const operations: KvOperation[] = []
    let freedBytes = 0
    for (const chunk of chunks) {
      this.#next = chunk.end
      if (chunk.extent?.count === 0) continue
      const names = await stored.dictionary.namesOf(chunk.topicIds)
      const topicIds = chunk.topicIds.filter((id) => names.has(id))
      freedBytes += chunk.bytes - (await rewriteChunk(stored, chunk, topicIds, operations))
    }
    if (operations.length > 0) {
      stored.writer.add(operations, freedBytes)
      await stored.writer.persist()
    }
    return chunks.length === CHUNKS_STEP
  }
}
