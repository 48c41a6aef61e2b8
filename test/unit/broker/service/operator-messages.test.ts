// SPDX-License-Identifier: Apache-2.0
// Publishes over HTTP while a retained one waits for the lookup that its tenant's quota needs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RetainedValue } from '#contract/client/meta-client'
import { RecordCursor } from '#contract/record/record-batch'
import { ClientScopes } from '../../../../src/broker/client/client-scopes.ts'
import { TenantQuota } from '../../../../src/broker/quota/tenant-quota.ts'
import { OperatorMessages } from '../../../../src/broker/service/operator-messages.ts'
import { RetainedQuota } from '../../../../src/messaging/producer/retained-quota.ts'
import { HandClock } from '../../hand-clock.ts'
import { FakeShardStore } from '../../messaging/shard-store-fake.ts'
import { configOf, scopeRig } from '../client/scope-rig.ts'

const MIB = 1024 * 1024
const TIMEOUT_MS = 10_000

/** A tenant at its quota of retained messages. A read of the metadata finds one after `answer`, or fails after its timeout. */
function tenant(clock: HandClock) {
  const [store, config] = [new FakeShardStore(), configOf({})]
  const use = { countsAllBytes: false, reports: [], silentCount: 0, measuredMs: 0, stored: { all: 0, queues: 0, held: 0, archived: 0 } }
  const quota = new TenantQuota(clock, { ...use, settings: { retained: 1 } }, () => {})
  const answers = new Map<string, () => void>()
  const retained = (topic: string) =>
    new Promise<readonly RetainedValue[]>((resolve, reject) => {
      answers.set(topic, () => resolve([{ topic } as RetainedValue]))
      clock.after(TIMEOUT_MS, () => reject(new PlatformError(ERROR_CODES.notLeader, 'the group has no leader')))
    })
  const counter = { add: () => {} }
  const retainedQuota = new RetainedQuota(
    { retained, retainedCount: () => 1, retainedBytes: () => 1 },
    () => config.mqtt,
    () => ({ payload: counter, messages: counter, bytes: counter }),
    () => clock.realtime(),
    quota,
  )
  const scopes = new ClientScopes({ ...scopeRig(clock, {}, store), quota, retainedQuota }, config)
  const messages = new OperatorMessages(scopes.http, store, clock, () => 10)
  const stored: string[] = []
  const refused: string[] = []
  return {
    refused,
    answer: (topic: string) => answers.get(topic)?.(),
    /** Topics that start with 'kept' are retained. */
    publish(topic: string, payload = Buffer.from('x')): void {
      messages
        .publish({ topic, payload, qos: 1, retain: topic.startsWith('kept'), expirySeconds: undefined, properties: {} })
        .catch((error) => {
          assert.ok(isPlatformError(error, ERROR_CODES.quotaExceeded), error)
          refused.push(topic)
        })
    },
    /** Commits what was submitted, and returns the topics of all stored messages. */
    async stored(): Promise<readonly string[]> {
      do {
        await setImmediate()
        for (const append of [...store.appends]) {
          const cursor = new RecordCursor()
          cursor.reset(append.batch)
          while (cursor.next()) stored.push(`${append.batch.topics[cursor.topic]}${cursor.retain ? ' (retained)' : ''}`)
          store.commit(append)
        }
      } while (clock.endTurn())
      return stored
    },
  }
}

test('messages keep their order, whichever lookup ends first', async () => {
  const acme = tenant(new HandClock())
  for (const topic of ['a', 'kept/1', 'b', 'kept/2', 'c']) acme.publish(topic)

  acme.answer('kept/2')
  assert.deepEqual(await acme.stored(), ['a'])
  acme.answer('kept/1')
  acme.publish('d')

  assert.deepEqual(await acme.stored(), ['a', 'kept/1 (retained)', 'b', 'kept/2 (retained)', 'c', 'd'])
})

test('failing lookups delay their own tenant by one timeout, and no other tenant', async () => {
  const clock = new HandClock()
  const [acme, other] = [tenant(clock), tenant(clock)]
  for (const topic of ['kept/1', 'a', 'kept/2', 'b']) acme.publish(topic)
  other.publish('free')
  assert.deepEqual([await acme.stored(), await other.stored()], [[], ['free']])

  clock.pass(TIMEOUT_MS)
  assert.deepEqual(await acme.stored(), ['a', 'b'])
  assert.deepEqual(acme.refused, ['kept/1', 'kept/2'])
  acme.publish('c')
  assert.equal((await acme.stored()).at(-1), 'c')
})

for (const [size, bytes, count] of [
  ['large', MIB, 50],
  ['empty', 0, 45_000],
] as const)
  test(`${size} messages beyond the limit of waiters are refused, and leave no gap`, async () => {
    const acme = tenant(new HandClock())
    const [topics, payload] = [Array.from({ length: count }, (_, at) => `${at}`), Buffer.alloc(bytes)]
    acme.publish('kept/1')
    for (const topic of topics) acme.publish(topic, payload)
    await acme.stored()
    const admitted = count - acme.refused.length
    assert.ok(admitted < count && admitted > count / 2, `${admitted}`)

    acme.answer('kept/1')
    assert.deepEqual([...(await acme.stored()).slice(1), ...acme.refused], topics)
    acme.publish('later')
    assert.equal((await acme.stored()).at(-1), 'later')
  })
