// SPDX-License-Identifier: Apache-2.0
// RabbitMQ permissions together with ACL rules. test/cluster/amqp/permissions-differential compares the permissions with RabbitMQ.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RuleRow } from '#base/config/security-table'
import { Access, type PermissionRecord, type Principal } from '#broker'
import { NodeClock } from '#runtime'
import { AccessList } from '../../../../src/broker/security/access-list.ts'
import { CallbackAccess } from '../../../../src/broker/security/callback-access.ts'
import { isPermitted, mayOpen } from '../../../../src/protocol/amqp/permissions.ts'
import { mayPublishKey } from '../../../../src/protocol/amqp/topic/topic-permissions.ts'

const ANN: Principal = { userName: 'ann', clientId: 'c1', address: '192.0.2.1' }

interface Given extends Partial<Pick<PermissionRecord, 'isLoopbackOnly'>> {
  readonly configure?: string
  readonly keys?: string
  readonly overriding?: readonly RuleRow[]
  readonly acl?: readonly RuleRow[]
  readonly aclDefault?: 'allow' | 'deny'
}

function listOf(pattern: string, given: Given = {}): AccessList {
  const { configure = pattern, keys, overriding = [], acl = [], aclDefault = 'allow', isLoopbackOnly = false } = given
  const permissions = [{ vhost: '/', configure, write: pattern, read: pattern }]
  const topicPermissions = keys === undefined ? [] : [{ vhost: '/', exchange: 'amq.topic', write: keys, read: keys }]
  const record = { userName: 'ann', permissions, topicPermissions, isLoopbackOnly }
  return new AccessList({ acl: [...overriding, ...acl], overridingCount: overriding.length, aclDefault, permissions: [record] })
}

const accessOf = (pattern: string, given?: Given, principal = ANN): Access => new Access(listOf(pattern, given), principal, undefined)
const reads = (access: Access, ...names: readonly string[]): readonly boolean[] =>
  names.map((name) => isPermitted(access, 'read', 'queue', '/', name))

test('patterns match the names themselves, whatever the default is', () => {
  for (const aclDefault of ['allow', 'deny'] as const) {
    const access = accessOf(String.raw`spring\.gen.*|^celery-\d+$|^amq\.gen-a`, { aclDefault })
    assert.deepEqual(reads(access, 'x.spring.gen-1', 'celery-12', 'celery-x', 'amq.gen-a1', 'amq.gen-b1'), [true, true, false, true, false])
    assert.deepEqual([mayOpen(access, '/'), mayOpen(access, 'other')], [true, false])
  }
  assert.deepEqual(reads(accessOf(String.raw`^(?!amq\.).*`), 'orders', 'amq.gen-1'), [true, false])
  assert.deepEqual(reads(accessOf(''), 'orders'), [false])
  assert.deepEqual(reads(accessOf('', {}, { ...ANN, userName: 'bob' }), 'orders'), [true])
})

test('a deny rule wins, and only an overriding allow rule adds to the permissions', () => {
  const all: RuleRow = { permission: 'allow', action: 'all' }
  const deny: RuleRow = { permission: 'deny', action: 'all', topics: ['$amqp/+/queue/a/secret', 'plant/secret'] }
  const denied = accessOf('.*', { acl: [deny] })
  assert.deepEqual(reads(denied, 'a.open', 'a.secret'), [true, false])
  assert.equal(isPermitted(denied, 'configure', 'queue', '/', 'a.secret'), false)
  assert.deepEqual([denied.maySubscribe('plant/#', 1), denied.mayPublish('plant/secret', 1, false)], [false, false])
  assert.equal(mayPublishKey({ access: denied }, 'plant.secret'), false)
  const [general, overridden] = [accessOf('^a', { acl: [all] }), accessOf('', { overriding: [all] })]
  for (const [access, isAllowed] of [
    [general, false],
    [overridden, true],
  ] as const)
    assert.deepEqual(
      [...reads(access, 'b'), mayOpen(access, 'other'), access.maySubscribe('plant/#', 1), access.ruleOnSubscribe('plant', 1)],
      [isAllowed, isAllowed, isAllowed, isAllowed],
    )
})

test('other protocols get the topics of amq.topic and nothing else', () => {
  const access = accessOf('.*', { keys: String.raw`^dev\.({username}|{client_id})\.` })
  const filters = ['dev/ann/#', 'dev/c1/+', '$share/g/dev/ann/#', 'dev/+/x', 'dev/bob/#', '#']
  assert.deepEqual(
    filters.map((filter) => access.maySubscribe(filter, 1)),
    [true, true, true, false, false, false],
  )
  assert.equal(accessOf('.*', { keys: '^{client_id}\\.' }, { ...ANN, clientId: '.*' }).maySubscribe('bob/x', 1), false)
  assert.equal(accessOf('.*', { keys: '^{client_id}\\.' }, { ...ANN, isIdLabel: true }).maySubscribe('c1/x', 1), false)
  const open = accessOf('.*')
  assert.deepEqual(
    [
      open.maySubscribe('$SYS/#', 0),
      open.maySubscribe('$dlq/#', 0),
      open.mayPublish('$amqp/%2F/queue/a', 1, false),
      open.ruleOnResource('$kafka/group/g'),
    ],
    [false, false, false, false],
  )
  assert.equal(accessOf(String.raw`^(amq\.topic|inbox)$`).maySubscribe('plant/#', 1), false)
})

test('permissions grant writing and reading a Kafka topic, but never managing it', () => {
  for (const access of [accessOf('.*', { configure: '^mqtt-' }), accessOf('.*')]) {
    assert.deepEqual([access.ruleOnSubscribe('orders', 1), access.ruleOnPublish('orders', 1)], [true, true])
    assert.equal(access.ruleOnResource('$kafka/manage/orders'), false)
  }
})

test('a user who is limited to localhost has neither permissions nor tags elsewhere', () => {
  const account = { userName: 'ann', source: 'users', superuser: false, revision: '', stored: undefined, tags: ['administrator'] } as const
  const from = (address: string) => {
    const access = new Access(listOf('.*', { isLoopbackOnly: true }), { ...ANN, address }, account)
    return [mayOpen(access, '/'), access.mayPublish('a/b', 0, false), access.tags]
  }
  assert.deepEqual(from('192.0.2.1'), [false, false, []])
  assert.deepEqual(from('::ffff:127.0.0.1'), [true, true, ['administrator']])
})

test('the callback of an embedding application can deny what the permissions grant', () => {
  const authorizer = { decide: ({ topic }: { readonly topic: string }) => (topic.endsWith('/a') ? 'allow' : 'deny') } as const
  assert.deepEqual(reads(new CallbackAccess(authorizer, new NodeClock(), listOf('.*'), ANN, undefined), 'a', 'b'), [true, false])
})
