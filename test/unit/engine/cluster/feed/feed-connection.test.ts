// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asOneBuffer } from '#base/binary/gathered'
import { FeedConnection } from '../../../../../src/engine/cluster/feed/feed-connection.ts'
import { encodeFeedEvent } from '../../../../../src/engine/cluster/feed/feed-wire.ts'

test('a feed stays up while a slow frame delays its heartbeats and barriers, but not on keepalives alone', () => {
  const ignore = (): void => {}
  const stream = { receivedBytes: 0, write: () => true, end: ignore, pause: ignore, resume: ignore }
  const connection = new FeedConnection({ duplex: () => stream }, 2, { filters: () => [], onEvent: ignore, onUp: ignore, onDown: ignore })
  connection.connect()
  connection.onMessage(asOneBuffer(encodeFeedEvent({ kind: 'progress', advances: [] })))
  void connection.barrier([])
  const isUpAfter = (ticks: number, bytesPerTick: number): boolean => {
    for (let tick = 0; tick < ticks; tick++) {
      stream.receivedBytes += bytesPerTick
      connection.tick()
    }
    return connection.isUp
  }
  assert.deepEqual([isUpAfter(300, 1_400), isUpAfter(11, 9)], [true, false])
})
