// SPDX-License-Identifier: Apache-2.0
// SUBSCRIBE and UNSUBSCRIBE (MQTT 5 sections 3.8 and 3.10).
//
//   SUBSCRIBE   := packet id u16 | [properties] | (filter text, options u8)+
//   options     := QoS 0x03 | no local 0x04 | retain as published 0x08 | retain handling 0x30 | reserved 0xc0       3.x: QoS | reserved 0xfc
//   UNSUBSCRIBE := packet id u16 | [properties] | (filter text)+
import type { Sliced } from '#base/async/slicer'
import { isValidFilter } from '#base/topic-filter'
import type { ProtocolVersion, SubscribePacket, SubscriptionRequest, UnsubscribePacket } from '../packet.ts'
import { ALLOWED, PROPERTY, type PropertyCursor } from '../property.ts'
import type { TopicLimits } from '../text.ts'
import { type ProtocolViolation, VIOLATION } from '../violation.ts'
import { FieldReader, PropertyValues } from './field-reader.ts'

export interface FilterLimits extends TopicLimits {
  /** Most topic filters in one packet. */
  readonly filtersMax: number
}

const OPTION = Object.freeze({ qos: 0x03, noLocal: 0x04, retainAsPublished: 0x08, retainHandling: 0x30, reserved: 0xc0, reserved3: 0xfc })

/** Decoding pauses after this many bytes of filters. */
export const DECODE_SLICE_BYTES = 1024 * 1024

const SHARE_PREFIX = '$share/'

/** Decodes the body of a SUBSCRIBE, which is `bytes[start, end)`. */
export function* decodeSubscribe(
  bytes: Buffer,
  start: number,
  end: number,
  version: ProtocolVersion,
  cursor: PropertyCursor,
  limits: FilterLimits,
): Sliced<SubscribePacket | ProtocolViolation> {
  const fields = new FieldReader(bytes, start, end, cursor, limits)
  const packetId = fields.packetId()
  const properties = version === 5 ? fields.properties(ALLOWED.subscribe) : new PropertyValues()
  const filters = yield* readList(fields, limits, () => readRequest(fields, version))
  if (fields.violation !== undefined) return fields.violation
  const identifier = properties.number(PROPERTY.subscriptionIdentifier) ?? 0
  return { packetId, identifier, filters, userProperties: properties.userProperties }
}

/** Decodes the body of an UNSUBSCRIBE, which is `bytes[start, end)`. */
export function* decodeUnsubscribe(
  bytes: Buffer,
  start: number,
  end: number,
  version: ProtocolVersion,
  cursor: PropertyCursor,
  limits: FilterLimits,
): Sliced<UnsubscribePacket | ProtocolViolation> {
  const fields = new FieldReader(bytes, start, end, cursor, limits)
  const packetId = fields.packetId()
  const properties = version === 5 ? fields.properties(ALLOWED.unsubscribe) : new PropertyValues()
  const filters = yield* readList(fields, limits, () => readFilter(fields))
  return fields.violation ?? { packetId, filters, userProperties: properties.userProperties }
}

/** Adds the options that a bridge needs and 3.x cannot express: No Local against loops, and Retain As Published. */
export const bridgeRequest = (packet: SubscribePacket): SubscribePacket => ({
  ...packet,
  filters: packet.filters.map((request) => ({ ...request, noLocal: !request.filter.startsWith(SHARE_PREFIX), retainAsPublished: true })),
})

function* readList<Item>(fields: FieldReader, { filtersMax }: FilterLimits, readItem: () => Item): Sliced<Item[]> {
  if (fields.isAtEnd) fields.fail(VIOLATION.filtersNone)
  const items: Item[] = []
  for (let sliceStart = fields.offset; !fields.isAtEnd; ) {
    if (fields.offset - sliceStart > DECODE_SLICE_BYTES) {
      yield
      sliceStart = fields.offset
    }
    if (items.length === filtersMax) fields.fail(VIOLATION.filtersMany)
    items.push(readItem())
  }
  return items
}

function readFilter(fields: FieldReader): string {
  const filter = fields.filter()
  if (fields.violation === undefined && !isValidFilter(filter)) fields.fail(VIOLATION.filterSyntax)
  return filter
}

function readRequest(fields: FieldReader, version: ProtocolVersion): SubscriptionRequest {
  const filter = readFilter(fields)
  const options = fields.uint8()
  const violation = fields.violation ?? optionsViolation(filter, options, version)
  if (violation !== undefined) fields.fail(violation)
  return {
    filter,
    qos: (options & OPTION.qos) as 0 | 1 | 2,
    noLocal: (options & OPTION.noLocal) !== 0,
    retainAsPublished: (options & OPTION.retainAsPublished) !== 0,
    retainHandling: ((options & OPTION.retainHandling) >> 4) as 0 | 1 | 2,
  }
}

function optionsViolation(filter: string, options: number, version: ProtocolVersion): ProtocolViolation | undefined {
  if ((options & (version === 5 ? OPTION.reserved : OPTION.reserved3)) !== 0) return VIOLATION.optionsReserved
  if ((options & OPTION.qos) === OPTION.qos) return VIOLATION.optionsQos
  if ((options & OPTION.retainHandling) === OPTION.retainHandling) return VIOLATION.optionsRetain
  if ((options & OPTION.noLocal) !== 0 && filter.startsWith(SHARE_PREFIX)) return VIOLATION.noLocalShared
  return undefined
}
