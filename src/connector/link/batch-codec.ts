// SPDX-License-Identifier: Apache-2.0
// The messages of one transfer. Their fields are in columns, with positions and times as differences, which compress well.
//
//   content := headLength u32 | head | payload*
//   head    := JSON [sources, topics, properties, source[], position[], topic[], flags[], time[], expiry[], properties[], length[]]
//
// The first three are tables, to which the columns of the same names refer. A message without a source (-1) has no origin mark.
import * as z from 'zod'
import { isValidTopic } from '#base/topic-filter'
import type { MessageProperties } from '#contract/client/message-client'
import { MARK_POSITION_MAX } from '#contract/record/origin-mark'
import { RecordError } from '../sink/record-error.ts'
import type { InputPlace } from '../sink/sink.ts'
import { LEVELS_MAX } from '../sink/topic-name.ts'
import { parseJson, violation } from './frames.ts'

const MESSAGES_MAX = 5000
const HEAD_BYTES_MAX = 4 * 1024 * 1024
const PROPERTIES_BYTES_MAX = 1024 * 1024
const PAYLOAD_BYTES_MAX = 30 * 1024 * 1024
/** A batch ends with the message that brings it to this size, so that a cut repeats little. */
const FULL_BYTES = 256 * 1024
const FIELD_BYTES_MAX = 65_535
/** Within the years that RFC 3339 can express. */
const TIME_MS_MAX = 2 ** 47
const RETAIN = 4
const INITIAL = 8

export interface LinkMessage {
  readonly input: InputPlace | undefined
  readonly topic: string
  readonly payload: Buffer
  readonly properties: MessageProperties
  readonly qos: number
  readonly retain: boolean
  /** One of the retained messages with which a route begins. */
  readonly isInitial: boolean
  /** When the sender stored the message. */
  readonly timeMs: number
  /** The remaining lifetime, because the two clocks may differ; 0 for no expiry. */
  readonly lifetimeMs: number
}

const TEXT = z.string().refine((text) => !text.includes('\0') && Buffer.byteLength(text) <= FIELD_BYTES_MAX)

const PROPERTIES = z.object({
  isText: z.boolean().optional(),
  contentType: TEXT.optional(),
  responseTopic: TEXT.refine((topic) => isValidTopic(topic, LEVELS_MAX)).optional(),
  correlationData: z
    .base64()
    .transform((text) => Buffer.from(text, 'base64'))
    .refine(({ length }) => length <= FIELD_BYTES_MAX)
    .optional(),
  userProperties: z.array(z.tuple([TEXT, TEXT])).optional(),
})

const COLUMN = z.custom<readonly number[]>((list) => Array.isArray(list) && list.length <= MESSAGES_MAX && list.every(Number.isSafeInteger))
const SOURCE = z.tuple([z.string().max(256), z.number().int().min(0).max(MARK_POSITION_MAX)])
const table = <Row extends z.ZodType>(row: Row) => z.array(row).max(MESSAGES_MAX)
const HEAD = z.tuple([table(SOURCE), table(z.string()), table(z.unknown()), COLUMN, COLUMN, COLUMN, COLUMN, COLUMN, COLUMN, COLUMN, COLUMN])

export class BatchBuilder {
  readonly #sources = new Map<string, number>()
  readonly #floors: [string, number][] = []
  readonly #topics = new Map<string, number>()
  /** By their JSON. */
  readonly #properties = new Map<string, number>()
  readonly #columns: readonly number[][] = Array.from({ length: 8 }, () => [])
  readonly #payloads: Buffer[] = []
  #size = 0
  #position = 0
  #timeMs = 0

  get count(): number {
    return this.#payloads.length
  }

  get isFull(): boolean {
    return this.#size >= FULL_BYTES || this.count >= MESSAGES_MAX
  }

  /** A large payload travels alone, so that it can resume whatever precedes it on the next connection. */
  takes(payload: Buffer): boolean {
    return !this.isFull && (this.count === 0 || payload.length < FULL_BYTES)
  }

  /** Throws a RecordError if no batch can carry the message. */
  add({ input, topic, payload, properties, qos, retain, isInitial, timeMs, lifetimeMs }: LinkMessage): void {
    const { correlationData } = properties
    const json = JSON.stringify(
      correlationData === undefined ? properties : { ...properties, correlationData: correlationData.toString('base64') },
    )
    if (payload.length > PAYLOAD_BYTES_MAX || Buffer.byteLength(json) > PROPERTIES_BYTES_MAX)
      throw new RecordError(`a link carries payloads of up to ${PAYLOAD_BYTES_MAX} bytes, and properties of up to ${PROPERTIES_BYTES_MAX}`)
    const position = input?.position ?? this.#position
    const source = input === undefined ? -1 : this.#indexIn(this.#sources, input.source)
    if (input !== undefined) this.#floors[source] ??= [input.source, input.floor]
    const row = [
      source,
      position - this.#position,
      this.#indexIn(this.#topics, topic),
      qos | (retain ? RETAIN : 0) | (isInitial ? INITIAL : 0),
      timeMs - this.#timeMs,
      lifetimeMs,
      this.#indexIn(this.#properties, json),
      payload.length,
    ]
    for (const [at, column] of this.#columns.entries()) column.push(row[at] as number)
    this.#payloads.push(payload)
    this.#position = position
    this.#timeMs = timeMs
    this.#size += payload.length
  }

  build(): Buffer {
    const tables = [JSON.stringify(this.#floors), JSON.stringify([...this.#topics.keys()]), `[${[...this.#properties.keys()]}]`]
    const head = Buffer.from(`[${tables},${this.#columns.map((column) => `[${column}]`)}]`)
    const content = Buffer.concat([Buffer.alloc(4), head, ...this.#payloads])
    content.writeUInt32BE(head.length)
    return content
  }

  #indexIn(indexes: Map<string, number>, key: string): number {
    const index = indexes.get(key) ?? indexes.size
    if (index === indexes.size) {
      indexes.set(key, index)
      this.#size += Buffer.byteLength(key)
    }
    return index
  }
}

export const payloadsStart = (content: Buffer): number => 4 + content.readUInt32BE(0)

/** A message whose properties MQTT would not allow is a RecordError. Throws invalid if the batch is malformed. */
export function decodeBatch(content: Buffer): readonly (LinkMessage | RecordError)[] {
  const headLength = content.readUInt32BE(0)
  if (headLength > HEAD_BYTES_MAX) throw violation('a batch with a wrong length')
  let end = 4 + headLength
  const [sources, topics, propertyTable, ...columns] = parseJson(HEAD, content.subarray(4, end), 'a batch')
  const parsedProperties = propertyTable.map((properties) => PROPERTIES.safeParse(properties))
  let [position, timeMs] = [0, 0]
  const messages = columns[0].map((_, at) => {
    const [source = -2, step = 0, topicAt = -1, flags = 0, elapsedMs = 0, lifetimeMs = 0, propertiesAt = -1, size = -1] = columns.map(
      (column) => column[at],
    )
    position += step
    timeMs += elapsedMs
    end += size
    const [origin, topic, parsed, qos] = [sources[source], topics[topicAt], parsedProperties[propertiesAt], flags & ~(RETAIN | INITIAL)]
    const isInRange =
      within(position, MARK_POSITION_MAX) && within(timeMs, TIME_MS_MAX) && within(lifetimeMs, TIME_MS_MAX) && within(qos, 2)
    if (!isInRange || size < 0 || topic === undefined || parsed === undefined || (origin === undefined && source !== -1))
      throw violation('a batch with a field out of range')
    if (!parsed.success) return new RecordError(`the property ${String(parsed.error.issues[0]?.path[0])} is not valid in MQTT`)
    const input = origin && { source: origin[0], floor: origin[1], position, index: 0 }
    const payload = content.subarray(end - size, end)
    const [retain, isInitial] = [(flags & RETAIN) !== 0, (flags & INITIAL) !== 0]
    return { input, topic, payload, properties: parsed.data, qos, retain, isInitial, timeMs, lifetimeMs }
  })
  if (end !== content.length) throw violation('a batch with a wrong length')
  return messages
}

const within = (value: number, max: number): boolean => value >= 0 && value <= max
