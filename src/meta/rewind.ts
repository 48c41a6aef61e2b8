// SPDX-License-Identifier: Apache-2.0
// Moves positions in the metadata back to the ends of their logs. Raft groups replicate independently, so a sole survivor can have a cursor whose
// messages never reached it. New messages get those positions again, and the cursor would skip them.

import { must } from '#base/assert'
import type { KvPair } from '#base/port/kv'
import { LOST_LOG } from '#contract/client/meta-client'
import type { Cursor } from '#contract/record/session'
import { decodeCursor, encodeCursor } from './codec/cursor-codec.ts'
import { keyOfPair, positionTableOf } from './codec/key.ts'
import { decodePair, encodePair } from './codec/kv-codec.ts'
import { decodeBody, decodeHead, encodeBody, encodeHead } from './codec/retained-codec.ts'
import { decodeSubscription, encodeSubscription, isParked, withParked } from './codec/session-codec.ts'
import { localKeyOf } from './codec/tenant-codec.ts'

/** Returns the position, or the end of the log if that is lower. */
type Clamp = (log: number, position: number) => number

/** The value of a pair with all its positions clamped. `rewindItem` does the same for an item of the key-value store, whose format other layers own. */
export function rewindMeta({ key, value }: KvPair, clamp: Clamp, rewindItem: (item: KvPair, clamp: Clamp) => Buffer): Buffer {
  switch (positionTableOf(key)) {
    case 'cursor':
      return encodeCursor(rewindCursor(decodeCursor(value), clamp))
    case 'subscription': {
      const subscription = decodeSubscription(value)
      const since = subscription.since.map(({ log, position }) => ({ log, position: clamp(log, position) }))
      return withParked(encodeSubscription({ ...subscription, since }), isParked(value))
    }
    case 'retainedHead': {
      const head = decodeHead(value)
      return exists(head.log, head.position, clamp) ? value : encodeHead({ ...head, log: LOST_LOG })
    }
    case 'retainedBody': {
      const message = decodeBody('', value)
      const { log, position } = message
      return exists(log, position, clamp) ? value : must(encodeBody({ log: LOST_LOG, position, message }), 'a message has a body')
    }
    case 'kvPair': {
      const item = decodePair(value)
      return encodePair({ ...item, value: rewindItem({ key: localKeyOf(keyOfPair(key)), value: item.value }, clamp) })
    }
    case undefined:
      return value
  }
}

const exists = (log: number, position: number, clamp: Clamp): boolean => clamp(log, position + 1) > position

const rewindCursor = ({ log, next, seen, inFlight, replays }: Cursor, clamp: Clamp): Cursor => ({
  log,
  next: clamp(log, next),
  seen: clamp(log, seen),
  inFlight: inFlight.filter(({ position }) => exists(log, position, clamp)),
  ...(replays && { replays: replays.map((replay) => ({ ...replay, next: clamp(log, replay.next) })) }),
})
