// SPDX-License-Identifier: Apache-2.0
// Stores the batches that the other side of a link sends on one connection. Their origin marks make the logs drop what arrives again.
import type { Semaphore } from '#base/async/semaphore'
import { isPlatformError } from '#base/error'
import type { Ports } from '#base/port/ports'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { OutgoingMessage } from '#messaging'
import { markedVia } from '../sink/loop-detection.ts'
import { MarkedWriter } from '../sink/marked-writer.ts'
import { RecordError } from '../sink/record-error.ts'
import type { LocalTopics } from '../sink/sink.ts'
import { decodeBatch, type LinkMessage } from './batch-codec.ts'
import { BatchCompression, inflatedLength } from './batch-compression.ts'
import { REASON_LENGTH_MAX } from './frames.ts'
import type { Ack, ReceivedBatch } from './link-connection.ts'
import { type RetainedConflicts, TIME_PROPERTY } from './retained-conflicts.ts'
import { isLinkable } from './routes.ts'

export interface InboxDeps {
  readonly ports: Pick<Ports, 'clock' | 'hashing' | 'compression'>
  readonly name: string
  readonly site: string
  readonly local: LocalTopics
  /** Bounds the inflated batches of all links of this process. */
  readonly inflated: Semaphore
  /** The id of the sending cluster. */
  readonly peer: string
  readonly conflicts: RetainedConflicts
}

export class Inbox {
  readonly #deps: InboxDeps
  readonly #writer: MarkedWriter
  /** By route. */
  readonly #compressions: BatchCompression[] = []

  constructor(deps: InboxDeps) {
    this.#deps = deps
    this.#writer = new MarkedWriter(deps.local, deps.ports.hashing, deps.name)
  }

  /** `count` messages are stored. Rejects if the batch is malformed. */
  async store({ route, bytes: batch }: ReceivedBatch, isOpen: () => boolean): Promise<{ readonly ack: Ack; readonly count: number }> {
    const { ports, local, inflated } = this.#deps
    const bytes = inflatedLength(batch)
    // Waiting is cheaper than having the batch sent again. An alarm is reported, because it may last.
    while (isOpen() && ['rate', 'backlog'].includes(local.scope.gate())) await local.scope.resumed()
    this.#compressions[route] ??= new BatchCompression(ports.compression)
    const compression = this.#compressions[route]
    return await inflated.run(async () => this.#store(await compression.inflate(batch), isOpen), { bytes })
  }

  async #store(content: Buffer, isOpen: () => boolean): Promise<{ readonly ack: Ack; readonly count: number }> {
    const refused: [number, string][] = []
    const admitted: { readonly index: number; readonly message: OutgoingMessage }[] = []
    const messages = decodeBatch(content)
    const outdated = await this.#outdatedAmong(messages)
    if (outdated === undefined) return { ack: { retry: 'the retained messages cannot be read' }, count: 0 }
    for (const [index, decoded] of messages.entries()) {
      try {
        if (decoded instanceof RecordError) throw decoded
        if (!outdated.has(decoded)) admitted.push({ index, message: this.#messageOf(decoded) })
        else if (!decoded.isInitial) admitted.push({ index, message: this.#messageOf({ ...decoded, retain: false }) })
      } catch (error) {
        if (!(error instanceof RecordError)) throw error
        refused.push([index, error.message.slice(0, REASON_LENGTH_MAX)])
      }
    }
    const stored = isOpen() ? await this.#writer.store(admitted.map(({ message }) => message)) : 'the connection has ended'
    if (typeof stored === 'string') return { ack: { retry: stored.slice(0, REASON_LENGTH_MAX) }, count: 0 }
    for (const { index, reason } of stored) refused.push([admitted[index]?.index as number, reason.slice(0, REASON_LENGTH_MAX)])
    return { ack: refused.length === 0 ? {} : { refused }, count: admitted.length - stored.length }
  }

  /** Undefined while the metadata is unavailable. */
  async #outdatedAmong(messages: readonly (LinkMessage | RecordError)[]): Promise<ReadonlySet<LinkMessage> | undefined> {
    const retained = messages.filter((one): one is LinkMessage => !(one instanceof RecordError) && one.retain && isLinkable(one.topic))
    try {
      return await this.#deps.conflicts.outdatedAmong(retained)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return undefined
    }
  }

  #messageOf({ input, topic, payload, properties, qos, retain, timeMs, lifetimeMs }: LinkMessage): OutgoingMessage {
    if (!isLinkable(topic)) throw new RecordError('the topic is not one that a link may publish to')
    const userProperties = [...markedVia(properties, this.#deps.peer)]
    if (!userProperties.some(([name]) => name === TIME_PROPERTY)) userProperties.push([TIME_PROPERTY, formatRfc3339(timeMs)])
    const expiryMs = lifetimeMs === 0 ? 0 : this.#deps.ports.clock.realtime() + lifetimeMs
    const place = input && { ...input, source: `${input.source}/${this.#deps.site}` }
    return this.#writer.messageOf({ topic, payload, properties: { ...properties, userProperties }, qos, retain, expiryMs }, place)
  }
}
