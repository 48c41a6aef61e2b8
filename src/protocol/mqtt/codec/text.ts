// SPDX-License-Identifier: Apache-2.0
// Validates MQTT strings and topic names on their bytes, before decoding.
import { isUtf8 } from '#base/text/utf8'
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
  let bits = 0
  for (let at = start; at < end; at++) {
    const byte = bytes[at] as number
    if (byte === 0) return false
    bits |= byte
  }
  // Most strings are short and ASCII, and a native call would cost more than their scan.
  return bits < 0x80 || isUtf8(bytes.subarray(start, end))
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
