// SPDX-License-Identifier: Apache-2.0
// The permissions for dead letters, replay and shared subscription groups.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { Access } from '../../../../src/broker/security/access.ts'
import { AccessList, type AccessSettings } from '../../../../src/broker/security/access-list.ts'

/** Each rule is a filter after '+' to allow it or '-' to deny it. */
function accessOf(aclDefault: 'allow' | 'deny', rules: readonly string[], rest: Partial<AccessSettings> = {}): Access {
  const acl = rules.map(
    (rule) => ({ permission: rule.startsWith('+') ? 'allow' : 'deny', action: 'subscribe', topics: [rule.slice(1)] }) as const,
  )
  return new Access(new AccessList({ acl, aclDefault, ...rest }), { clientId: 'c', userName: 'ann', address: '192.0.2.7' }, undefined)
}

const headersOf = (query: string): Buffer => encodeMessageProperties({ userProperties: [...new URLSearchParams(query)] })

test('a grant that names the dead letters overrides a default denial of their origin, but not an explicit one', () => {
  for (const [aclDefault, rules, expected] of [
    ['allow', [], true],
    ['allow', ['-ward/#'], false],
    ['allow', ['+ward/7', '-ward/#'], true],
    ['deny', ['+%DLQ%g'], true],
    ['deny', ['+$share/+/%DLQ%g'], true],
    ['allow', ['+%DLQ%g', '-#'], true],
    ['deny', ['+%DLQ%g', '-#', '-ward/+'], false],
    ['deny', ['++'], false],
    ['deny', ['++', '+ward/#'], true],
  ] as const)
    assert.equal(accessOf(aclDefault, rules).mayReadCopy('%DLQ%g', headersOf('dlq-topic=ward/7'), 1), expected, `${aclDefault} ${rules}`)
})

test('the origin is the one that the broker recorded last, followed through copies of copies', () => {
  const access = accessOf('allow', ['-ward/#', '-$dlq/closed'])
  for (const [properties, expected] of Object.entries({
    'dlq-topic=open&dlq-topic=ward': false,
    'dlq-topic=ward&dlq-topic=open': true,
    'dlq-topic=ward&dlq-topic=$dlq/first': false,
    'dlq-topic=open&dlq-topic=$dlq/closed': false,
    'dlq-topic=remote&dlq-destination=ward/#': false,
    'dlq-topic=ward&dlq-destination=open': false,
    'rocketmq.dlq_topic=ward': false,
    'rocketmq.dlq_topic=alias&mqtt.topic=ward/7&dlq-topic=%25DLQ%25g': false,
    'dlq-carried=true': true,
  }))
    assert.equal(access.mayReadCopy('$dlq/sink', headersOf(properties), 1), expected, properties)
  assert.equal(access.mayReadCopy('ordinary', headersOf('dlq-topic=ward'), 1), true)
})

test('replay is allowed unless the switch or a rule on $replay forbids it', () => {
  const replayable = (access: Access): string[] => ['a/1', 'b/1', '#'].filter((filter) => access.admitSubscription(filter, 1, false, true))
  assert.deepEqual(replayable(accessOf('deny', ['+a/#', '-#'])), ['a/1'])
  assert.deepEqual(replayable(accessOf('deny', ['+$replay/#'])), [])
  assert.deepEqual(replayable(accessOf('allow', ['-$replay/a/#'], { deniedSubscribe: 'filter' })), ['b/1'])
  assert.deepEqual(replayable(accessOf('allow', ['+$replay/a/#', '-$replay/#'])), ['a/1'])
  assert.deepEqual(replayable(accessOf('allow', ['+$replay/#'], { allowReplay: false })), [])
})

test('a default denial admits only the groups that a rule names', () => {
  const joinable = (aclDefault: 'allow' | 'deny', rest: Partial<AccessSettings>): string[] =>
    ['own', 'other'].filter((group) => accessOf(aclDefault, ['+#', '+$share/own/a/#'], rest).admitSubscription(`$share/${group}/a/1`, 1))
  assert.deepEqual(joinable('allow', {}), ['own', 'other'])
  assert.deepEqual(joinable('deny', {}), ['own'])
  assert.deepEqual(joinable('deny', { deniedSubscribe: 'filter' }), ['own'])
})

test("a rule on a group grants no topic that begins with '$', unless it spells it out", () => {
  const admits = (rule: string): boolean => accessOf('deny', [rule]).admitSubscription('$share/g/$SYS/#', 1)
  assert.deepEqual(['+$share/#', '+$share/g/#', '+$share/g/+/#', '+$share/g/$SYS/#'].map(admits), [false, false, false, true])
  const list = new AccessList({ acl: [{ permission: 'allow', action: 'subscribe', topics: ['$share/+/%c/#'] }], aclDefault: 'deny' })
  const ownTopics = (clientId: string): boolean =>
    new Access(list, { clientId, userName: undefined, address: '' }, undefined).admitSubscription(`$share/g/${clientId}/#`, 1)
  assert.deepEqual(['meter', '$SYS'].map(ownTopics), [true, false])
})

test('a rescued topic has the read permissions of its original, also as a dead letter or the origin of one', () => {
  const open = accessOf('allow', ['-ward/#', '-$replay/hall/#'])
  for (const [topic, properties, expected] of [
    ['$rescued/hall/1', 'dlq-topic=ward/7', true],
    ['$rescued/ward/7', 'dlq-topic=hall/1', false],
    ['$rescued/$rescued/ward/7', '', false],
    ['$rescued/$dlq/sink', 'dlq-topic=ward/7', false],
    ['$dlq/sink', 'dlq-topic=$rescued/ward/7', false],
  ] as const)
    assert.equal(open.mayReadCopy(topic, headersOf(properties), 1), expected, `${topic} ${properties}`)
  assert.deepEqual([open.mayReplay('$rescued/hall/1', 1), open.mayReplay('$rescued/yard', 1)], [false, true])
  const closed = accessOf('deny', ['-$rescued/hall/2', '+hall/#'])
  const filters = ['$rescued/hall/1', '$rescued/hall/2', '$rescued/ward/7', '$rescued/#']
  assert.deepEqual(
    filters.filter((filter) => closed.maySubscribe(filter, 1)),
    ['$rescued/hall/1'],
  )
})
