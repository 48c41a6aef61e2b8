// SPDX-License-Identifier: Apache-2.0
// Validates MQTT strings and topic names on their bytes, before decoding.
import { type ProtocolViolation, VIOLATION } from './violation.ts'

const SLASH = 0x2f
const PLUS = 0x2b
const HASH = 0x23

/** Limits on topic names and filters. The two-byte length prefix already bounds their size. */
export interface TopicLimits {
  readonly topicLevelsMax: number
}

/** Whether bytes are well-formed UTF-8 (RFC 3629) without U+0000 [MQTT-1.5.4-1] [MQTT-1.5.4-2]. */
export function isText(bytes: Buffer, start: number, end: number): boolean {
  let at = start
  while (at < end) {
    const lead = bytes[at] as number
    if (lead < 0x80) {
      if (lead === 0) return false
      at++
      continue
    }
    const size = sequenceSize(bytes, at, end, lead)
    if (size === 0) return false
    at += size
  }
  return true
}

/** The length of the multi-byte sequence starting with `lead`; 0 for an invalid or overlong one, a surrogate, or a value past U+10FFFF. */
function sequenceSize(bytes: Buffer, at: number, end: number, lead: number): number {
  const size = lead < 0xc2 ? 0 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : lead < 0xf5 ? 4 : 0
  if (size === 0 || at + size > end) return 0
  const second = bytes[at + 1] as number
  const low = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80
  const high = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf
  if (second < low || second > high) return 0
  for (let next = at + 2; next < at + size; next++) if (((bytes[next] as number) & 0xc0) !== 0x80) return 0
  return size
}

/** Safe on UTF-8, because ASCII bytes never occur inside a multi-byte sequence. */
export function hasWildcardByte(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at++) if (bytes[at] === PLUS || bytes[at] === HASH) return true
  return false
}

export function levelCount(bytes: Buffer, start: number, end: number): number {
  let levels = 1
  for (let at = start; at < end; at++) if (bytes[at] === SLASH) levels++
  return levels
}

/** Validates a non-empty topic name, in one pass if it is ASCII. */
export function topicViolation(bytes: Buffer, start: number, end: number, limits: TopicLimits): ProtocolViolation | undefined {
  let levels = 1
  for (let at = start; at < end; at++) {
    const byte = bytes[at] as number
    if (byte === SLASH) levels++
    else if (byte === PLUS || byte === HASH) return VIOLATION.topicWildcard
    else if (byte === 0) return VIOLATION.text
    else if (byte > 0x7f) return nonAsciiTopicViolation(bytes, start, end, limits)
  }
  return levels > limits.topicLevelsMax ? VIOLATION.topicShape : undefined
}

function nonAsciiTopicViolation(bytes: Buffer, start: number, end: number, limits: TopicLimits): ProtocolViolation | undefined {
  if (!isText(bytes, start, end)) return VIOLATION.text
  if (hasWildcardByte(bytes, start, end)) return VIOLATION.topicWildcard
  return levelCount(bytes, start, end) > limits.topicLevelsMax ? VIOLATION.topicShape : undefined
}
