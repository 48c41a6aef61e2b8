// SPDX-License-Identifier: Apache-2.0
// When a process applies the changes that another one has stored.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ManagedSecurity, mergeSecurity } from '../../../../src/broker/security/managed-security.ts'
import { securitySettings } from '../../../../src/broker/security/security-settings.ts'
import { CLEAR_SECRETS } from '../../clear-secrets.ts'
import { HandClock } from '../../hand-clock.ts'
import { createMetaNode } from '../../meta/meta-node.ts'
import { configOf } from '../../protocol/kafka/topic/topic-nodes.ts'

async function setUp(context: TestContext) {
  const { tables } = (await createMetaNode()).service.defaultTenant
  const clock = new HandClock()
  const appliedAtMs: number[] = []
  const managed = new ManagedSecurity(
    tables,
    CLEAR_SECRETS,
    clock,
    async () => void appliedAtMs.push(clock.nowMs),
    async () => {},
  )
  context.after(() => managed.stop())
  return { managed, clock, appliedAtMs }
}

test('a stream of changes is applied once a second, and 50 ms after its end', async (context) => {
  const { managed, clock, appliedAtMs } = await setUp(context)
  for (; clock.nowMs < 3_000; await turn()) {
    if (clock.nowMs <= 2_500) managed.scheduleApply()
    clock.pass(10)
  }
  assert.deepEqual(appliedAtMs, [1_000, 2_000, 2_550])
})

test('a stored rule is parsed once', async (context) => {
  const { managed } = await setUp(context)
  await managed.start()
  const put = (name: string) => managed.rules.put(name, { order: 0, table: { permission: 'deny', action: 'all', topics: [name] } })
  const rows = () => mergeSecurity(securitySettings(configOf(), 'default'), managed.stored).acl
  await put('a')
  const [first] = rows()
  await put('b')
  assert.deepEqual(
    rows().map((row) => row === first),
    [true, false],
  )
})

test('without a leader, a login waits one second for its user and applies nothing', async (context) => {
  const { managed, clock, appliedAtMs } = await setUp(context)
  context.mock.method(managed.users, 'refresh', () => new Promise(() => {}))
  const catchingUp = managed.catchUpUser('ann')
  clock.pass(1_000)
  await catchingUp
  assert.deepEqual(appliedAtMs, [])
})
