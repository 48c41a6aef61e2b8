// SPDX-License-Identifier: Apache-2.0
// How Kafka's ACL bindings combine with the ACL rules, for Kafka and MQTT clients.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AclBinding } from '#broker'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { AclPermissions, resourceKindsOf } from '../../../../../src/protocol/kafka/security/acl-permissions.ts'
import { CLUSTER_NAME } from '../../../../../src/protocol/kafka/service.ts'
import { scopeRig } from '../../../broker/client/scope-rig.ts'
import { HandClock } from '../../../hand-clock.ts'
import { settingsOf } from '../connection/connection-rig.ts'

const BASE: AclBinding = {
  resourceType: 'topic',
  name: 'orders',
  patternType: 'literal',
  user: 'ann',
  host: '*',
  operation: 'read',
  permission: 'allow',
}
const OPERATIONS = ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describeConfigs', 'alterConfigs'] as const
const CLOSED = { acl_default: 'deny' }
const rule = (permission: string, topic: string) => ({ acl: [{ permission, action: 'subscribe', topics: [topic] }] })

async function annWith(bindings: readonly Partial<AclBinding>[], settings: object = {}, superuser = false, admins: string[] = []) {
  const { security, open } = scopeRig(new HandClock())
  await security.reload({ ...settingsOf({ security: settings }), bindings: bindings.map((binding) => ({ ...BASE, ...binding })) })
  const account = { userName: 'ann', source: 'users', superuser, revision: '', stored: undefined } as const
  const scope = open('kafka', {}, account)
  const mqtt = scope.access
  const kafka = new AclPermissions(
    { security, clusterAdmins: () => admins, resourceKinds: resourceKindsOf(security) },
    { scope, authorizedScope: scope },
    { refused: () => {} },
  )
  const on = (name: string, type: AclBinding['resourceType'] = 'topic') =>
    OPERATIONS.filter((operation) => kafka.can(operation, type, name)).join(' ')
  return { mqtt, kafka, on }
}

test('bindings replace the default, and a denial from either table wins', async () => {
  const cases: readonly (readonly [readonly Partial<AclBinding>[], object, string])[] = [
    [[{}], CLOSED, 'read describe'],
    [[{ user: 'bob' }], {}, ''],
    [[{ user: 'bob' }], rule('allow', 'orders'), 'read describe describeConfigs'],
    [[{ name: 'ord' }], {}, OPERATIONS.join(' ')],
    [[{ name: 'ord', patternType: 'prefixed', operation: 'write' }], CLOSED, 'write describe'],
    [[{ name: '*', user: '*', operation: 'alterConfigs' }], CLOSED, 'describeConfigs alterConfigs'],
    [[{ host: '10.0.0.2' }, { host: '10.0.0.1', operation: 'delete' }], CLOSED, 'delete describe'],
    [[{}, { name: '*', permission: 'deny' }], CLOSED, 'describe'],
    [[{}], rule('deny', '#'), 'describe'],
    [[{ operation: 'all', permission: 'deny' }], rule('allow', 'orders'), ''],
    [[{ resourceType: 'cluster', name: CLUSTER_NAME, operation: 'create' }], CLOSED, 'create'],
  ]
  for (const [bindings, settings, expected] of cases)
    assert.equal((await annWith(bindings, settings)).on('orders'), expected, JSON.stringify([bindings, settings]))
})

test('an administrator may create and delete any topic that nothing denies, for as long as it is one', async () => {
  const admins = ['ann']
  const { on } = await annWith([{ user: 'bob' }, { name: 'secret', operation: 'all', permission: 'deny' }], CLOSED, false, admins)
  assert.deepEqual([on('orders'), on('other'), on('secret')], ['create delete', 'create delete', ''])
  admins.pop()
  assert.equal(on('orders'), '')
  assert.equal((await annWith([], { ...CLOSED, ...rule('deny', '#') }, false, ['ann'])).on('orders'), 'create')
  assert.equal((await annWith([{ resourceType: 'cluster', name: CLUSTER_NAME, operation: 'all' }], CLOSED)).on('orders'), 'create delete')
})

test('a group is open until a binding or a rule names it', async () => {
  assert.equal((await annWith([], CLOSED)).on('eu/#', 'group'), OPERATIONS.join(' '))
  assert.equal((await annWith([{ resourceType: 'group', name: 'eu/#' }])).on('eu/#', 'group'), 'read describe')
  assert.equal((await annWith([{ resourceType: 'group', name: 'eu/#' }], rule('deny', '$kafka/group/+'))).on('eu/#', 'group'), '')
})

test('deny bindings reach MQTT and views, and allow bindings grant MQTT nothing', async () => {
  const { mqtt, kafka } = await annWith([{ name: 'ord', patternType: 'prefixed', operation: 'all', permission: 'deny' }])
  const filters = ['orders', 'orders/#', '#', '+', '$share/g/orders', 'orders/1', '+/1', 'other']
  assert.deepEqual(
    filters.filter((filter) => mqtt.maySubscribe(filter, 0)),
    ['orders/1', '+/1', 'other'],
  )
  assert.deepEqual(
    ['orders', 'orders/1'].map((topic) => mqtt.mayPublish(topic, 0, true)),
    [false, true],
  )
  assert.deepEqual(
    [kafka.can('read', 'topic', 'orders', 'a/#'), kafka.can('read', 'topic', 'view', '#'), kafka.can('read', 'topic', 'view', 'a/#')],
    [false, false, true],
  )
  assert.equal((await annWith([{}], CLOSED)).mqtt.maySubscribe('orders', 0), false)
})

test('a superuser ignores denials, but needs a grant to change the cluster', async () => {
  const root = await annWith([{ operation: 'all', permission: 'deny' }], CLOSED, true)
  assert.equal(root.on('orders'), OPERATIONS.join(' '))
  assert.ok(root.mqtt.maySubscribe('#', 0) && root.mqtt.mayPublish('orders', 0, false))
  assert.doesNotMatch(root.on(CLUSTER_NAME, 'cluster'), /alter/)
  assert.equal((await annWith([], rule('allow', '$kafka/#'))).on(CLUSTER_NAME, 'cluster'), 'describeConfigs')
})

test('acl_default_for_groups closes groups and transactional ids that no rule or binding allows', async () => {
  const usable = async (settings: object) => {
    const { kafka } = await annWith([{ resourceType: 'group', name: 'bound' }], {
      ...CLOSED,
      ...rule('allow', '$kafka/group/ruled'),
      ...settings,
    })
    return [...['bound', 'ruled', 'other'].map((name) => kafka.can('read', 'group', name)), kafka.can('write', 'transactionalId', 'tx')]
  }
  assert.deepEqual(await usable({}), [true, true, true, true])
  assert.deepEqual(await usable({ acl_default_for_groups: true }), [true, true, false, false])
})

test('a binding on a view of dead letters grants them, unless their origin is denied', async () => {
  const { kafka } = await annWith([{ name: 'view' }, { permission: 'deny' }], CLOSED)
  const mayRead = (filter: string, origin: string): boolean =>
    kafka.mayReadCopy({ name: 'view', filter }, '%DLQ%g', encodeMessageProperties({ userProperties: [['dlq-topic', origin]] }))
  assert.deepEqual([mayRead('%DLQ%g', 'a/b'), mayRead('%DLQ%g', 'orders'), mayRead('+', 'a/b')], [true, false, false])
})
