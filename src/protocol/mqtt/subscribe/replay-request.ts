// SPDX-License-Identifier: Apache-2.0
// Parses the SUBSCRIBE user property 'replay-from', which requests stored history (D8).
//
//   replay-from := 'earliest' | 'latest' | offset | RFC 3339 time        offset := digit+
import { parseRfc3339 } from '#base/text/rfc3339'
import type { ReplayStart } from '#messaging'
import type { SubscribePacket } from '../codec/index.ts'

const REPLAY_FROM = 'replay-from'

export type ReplayRequest =
  | { readonly kind: 'read' /** Undefined when no history is asked for. */; readonly start: ReplayStart | undefined }
  | { readonly kind: 'malformed'; readonly reason: string }

/** The result applies to all filters of the packet. */
export function readReplay({ userProperties }: SubscribePacket): ReplayRequest {
  const values = userProperties.flatMap(([name, value]) => (name === REPLAY_FROM ? [value] : []))
  const [value] = values
  if (value === undefined) return { kind: 'read', start: undefined }
  if (values.length > 1) return { kind: 'malformed', reason: `${REPLAY_FROM} is given more than once` }
  const start = parseReplayFrom(value)
  return start === undefined ? { kind: 'malformed', reason: EXPECTED } : { kind: 'read', start }
}

const EXPECTED = `${REPLAY_FROM} must be earliest, latest, an offset or an RFC 3339 time`

/** Undefined when the value is malformed. */
function parseReplayFrom(value: string): ReplayStart | undefined {
  if (value === 'earliest' || value === 'latest') return { kind: value }
  if (/^\d{1,16}$/.test(value)) {
    const offset = Number(value)
    return Number.isSafeInteger(offset) ? { kind: 'offset', offset } : undefined
  }
  const timeMs = parseRfc3339(value)
  return timeMs === undefined ? undefined : { kind: 'time', timeMs }
}
