// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import type { OpenedSession } from '#contract/client/meta-client'
import { settlePrevious } from '../../../../../src/protocol/mqtt/connect/previous-will.ts'
import type { MqttContext } from '../../../../../src/protocol/mqtt/context.ts'
import { will } from '../../../meta/meta-node.ts'

const EPOCH = 2

/** Settles a session with a pending will message. The stored session has `storedEpoch` once that is published. */
function settle(storedEpoch: number): Promise<OpenedSession> {
  const session = { epoch: EPOCH, will: will('own', 0), pendingWill: { uid: 1, epoch: EPOCH - 1, will: will('previous', 0) } }
  const stored = { epoch: EPOCH }
  const offlineSessions = {
    async publishPendingWill(): Promise<void> {
      await null
      stored.epoch = storedEpoch
    },
    waitBriefly: (_: unknown, publishing: Promise<void>) => publishing.then(() => true),
  }
  const meta = { compatibility: NEW_INSTALLATION, sessionRecord: async () => ({ ...stored }) }
  return settlePrevious({ offlineSessions, meta } as unknown as MqttContext, { session } as unknown as OpenedSession)
}

test('a connection goes on when the will message of the previous one is stored', async () => {
  assert.equal((await settle(EPOCH)).session.pendingWill, undefined)
})

test('a connection that is taken over meanwhile is refused, because its own will message may have been dropped', async () => {
  await assert.rejects(settle(EPOCH + 1), /taken it over/)
})
