// SPDX-License-Identifier: Apache-2.0
// Reads the fields of packets off the hot path. The first violation is sticky and later reads return empty values, so a decoder checks
// for errors only once, at the end.
import { decodeUtf8 } from '#base/text/utf8'
import { countLevels } from '#base/topic-filter'
import type { UserProperty } from '../packet.ts'
import { isForwardedProperty, isNumberProperty, PROPERTY, type PropertyCursor } from '../property.ts'
import { isText, type TopicLimits, topicViolation } from '../text.ts'
import { type ProtocolViolation, VIOLATION } from '../violation.ts'

const EMPTY = Buffer.alloc(0)
/** These properties are decoded in one go, unlike those of a PUBLISH, which are passed on as bytes. */
const PROPERTY_BYTES_MAX = 1024 * 1024
/** Levels of all filters in a packet. Bounds the time to validate them, and exceeds what one SUBSCRIBE can be granted. */
const FILTER_LEVELS_MAX = 2_000_000

/** The properties of one packet, by identifier. Forwarded ones other than user properties are left in their bytes. */
export class PropertyValues {
  readonly #numbers = new Map<number, number>()
  readonly #contents = new Map<number, Buffer>()
  readonly userProperties: UserProperty[] = []

  /** Adds the cursor's current property. */
  add(cursor: PropertyCursor, bytes: Buffer): void {
    if (cursor.id === PROPERTY.userProperty)
      this.userProperties.push([
        bytes.toString('utf8', cursor.start, cursor.end),
        bytes.toString('utf8', cursor.secondStart, cursor.secondEnd),
      ])
    else if (isNumberProperty(cursor.id)) this.#numbers.set(cursor.id, cursor.value)
    else if (!isForwardedProperty(cursor.id)) this.#contents.set(cursor.id, Buffer.from(bytes.subarray(cursor.start, cursor.end)))
  }

  number(id: number): number | undefined {
    return this.#numbers.get(id)
  }

  text(id: number): string | undefined {
    return this.#contents.get(id)?.toString('utf8')
  }

  binary(id: number): Buffer | undefined {
    return this.#contents.get(id)
  }
}

export class FieldReader {
  readonly bytes: Buffer
  readonly #cursor: PropertyCursor
  readonly #limits: TopicLimits
  readonly #end: number
  #at: number
  #filterLevels = 0
  violation: ProtocolViolation | undefined

  constructor(bytes: Buffer, start: number, end: number, cursor: PropertyCursor, limits: TopicLimits) {
    this.bytes = bytes
    this.#at = start
    this.#end = end
    this.#cursor = cursor
    this.#limits = limits
  }

  get offset(): number {
    return this.#at
  }

  get isAtEnd(): boolean {
    return this.#at === this.#end
  }

  fail(violation: ProtocolViolation): void {
    this.violation ??= violation
    this.#at = this.#end
  }

  uint8(): number {
    return this.#take(1) ? (this.bytes[this.#at - 1] as number) : 0
  }

  uint16(): number {
    return this.#take(2) ? this.bytes.readUInt16BE(this.#at - 2) : 0
  }

  packetId(): number {
    const packetId = this.uint16()
    if (packetId === 0) this.fail(VIOLATION.packetId)
    return packetId
  }

  /** A copy of length-prefixed bytes. */
  binary(): Buffer {
    const length = this.uint16()
    return this.#take(length) ? Buffer.from(this.bytes.subarray(this.#at - length, this.#at)) : EMPTY
  }

  text(): string {
    const start = this.#content()
    const end = this.#at
    return this.#decode(start, end, isText(this.bytes, start, end) ? undefined : VIOLATION.text)
  }

  /** A topic name, which is not empty. */
  topic(): string {
    const start = this.#content()
    const end = this.#at
    return this.#decode(start, end, start === end ? VIOLATION.topicEmpty : topicViolation(this.bytes, start, end, this.#limits))
  }

  /** Reads a topic filter and checks its encoding and depth, but not its wildcards. */
  filter(): string {
    const start = this.#content()
    // A packet may hold 16 MiB of filters, which is too much for the scan of `isText`.
    const filter = decodeUtf8(this.bytes, start, this.#at)
    if (filter === undefined || filter.includes('\0')) {
      this.fail(VIOLATION.text)
      return ''
    }
    const levels = countLevels(filter)
    if (levels > this.#limits.topicLevelsMax) this.fail(VIOLATION.filterShape)
    this.#filterLevels += levels
    if (this.#filterLevels > FILTER_LEVELS_MAX) this.fail(VIOLATION.filterLevels)
    return this.violation === undefined ? filter : ''
  }

  /** Reads a property section. `forwarded` may be called afterwards. */
  properties(allowed: number): PropertyValues {
    const values = new PropertyValues()
    if (this.violation !== undefined) return values
    const cursor = this.#cursor
    if (cursor.open(this.bytes, this.#at, this.#end, allowed)) {
      if (cursor.sectionEnd - cursor.sectionStart > PROPERTY_BYTES_MAX) {
        this.fail(VIOLATION.propertiesSize)
        return values
      }
      while (cursor.next()) values.add(cursor, this.bytes)
    }
    if (cursor.violation === undefined) this.#at = cursor.sectionEnd
    else this.fail(cursor.violation)
    return values
  }

  /** The forwardable properties of the last section read. */
  forwarded(): Buffer {
    return this.violation === undefined ? this.#cursor.forwarded() : EMPTY
  }

  /** Fails if unread bytes remain. */
  finish(): void {
    if (!this.isAtEnd) this.fail(VIOLATION.trailing)
  }

  /** Skips length-prefixed content and returns its start. Truncated content counts as empty. */
  #content(): number {
    const length = this.uint16()
    return this.#take(length) ? this.#at - length : this.#at
  }

  #decode(start: number, end: number, violation: ProtocolViolation | undefined): string {
    if (violation !== undefined) this.fail(violation)
    return this.violation === undefined ? this.bytes.toString('utf8', start, end) : ''
  }

  #take(size: number): boolean {
    if (this.violation === undefined && this.#at + size > this.#end) this.fail(VIOLATION.truncated)
    if (this.violation !== undefined) return false
    this.#at += size
    return true
  }
}
