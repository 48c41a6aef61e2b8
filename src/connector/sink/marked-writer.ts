// SPDX-License-Identifier: Apache-2.0
// Stores the outputs of a rule or link in this cluster, with the origin marks that make a repeated write harmless.
import { BoundedMap } from '#base/collection/bounded-map'
import type { Hashing } from '#base/port/hashing'
import type { MessageAuthor, OutgoingMessage } from '#messaging'
import { RecordError } from './record-error.ts'
import type { InputPlace, LocalTopics, Refusal, SinkRecord } from './sink.ts'

const ORIGINS_CACHED_MAX = 1024

export type LocalMessage = Pick<SinkRecord, 'topic' | 'payload' | 'properties' | 'qos' | 'retain' | 'expiryMs'>

export class MarkedWriter {
  readonly #local: LocalTopics
  readonly #hashing: Pick<Hashing, 'hash'>
  readonly #name: string
  readonly #author: MessageAuthor
  readonly #origins = new BoundedMap<string, number>(ORIGINS_CACHED_MAX)

  /** `name` is part of every origin, because a restored cluster can assign a publisher id again. */
  constructor(local: LocalTopics, hashing: Pick<Hashing, 'hash'>, name: string) {
    this.#local = local
    this.#hashing = hashing
    this.#name = name
    this.#author = { clientId: undefined, address: `connector ${name}` }
  }

  /** A message without an input is stored again when it is repeated. Throws a RecordError. */
  messageOf({ topic, payload, properties, qos, retain, expiryMs = 0 }: LocalMessage, input: InputPlace | undefined): OutgoingMessage {
    const { publisher, messageBytesMax, encode } = this.#local
    const headers = encode(properties)
    if (payload.length + headers.length > messageBytesMax)
      throw new RecordError(`the message has more than ${messageBytesMax} bytes (mqtt.max_packet_size)`)
    const mark = input && { origin: this.#originOf(input.source), position: input.position, index: input.index, floor: input.floor }
    return { topic, qos, retain, publisher, expiryMs, sequence: -1, headers, payload, author: this.#author, mark }
  }

  /** Resolves with the messages that are refused for good, or with the reason why the write must be repeated. */
  async store(messages: readonly OutgoingMessage[]): Promise<readonly Refusal[] | string> {
    const { scope } = this.#local
    // If only the retained messages were refused, the marks of the others would make the log drop their retry as a repeat.
    const retains = messages.some(({ retain, payload }) => retain && payload.length > 0)
    const refusal = messages.length === 0 ? undefined : (scope.refusal() ?? (retains ? scope.metadataRefusal() : undefined))
    if (refusal !== undefined) return refusal
    scope.charge(
      messages.length,
      messages.reduce((sum, { payload }) => sum + payload.length, 0),
      messages.reduce((sum, { headers, payload }) => sum + headers.length + payload.length, 0),
    )
    const refused: Refusal[] = []
    for (const [index, outcome] of (await scope.submitAll(messages)).entries()) {
      if (outcome.kind === 'appended') continue
      if (outcome.kind === 'unknown' || outcome.reason !== 'invalid')
        return (outcome.kind === 'rejected' && outcome.problem) || `the log of '${messages[index]?.topic}' does not accept writes`
      refused.push({ index, reason: outcome.problem })
    }
    return refused
  }

  #originOf(source: string): number {
    let origin = this.#origins.get(source)
    if (origin === undefined) {
      const digest = this.#hashing.hash('sha256', Buffer.from(`${this.#name}\0${source}`))
      origin = digest.readUIntBE(0, 6) * 32 + ((digest[6] as number) >> 3)
      this.#origins.set(source, origin)
    }
    return origin
  }
}
