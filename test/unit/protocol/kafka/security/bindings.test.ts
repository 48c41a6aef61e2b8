// SPDX-License-Identifier: Apache-2.0
// How Kafka's ACL bindings combine with the ACL rules, for Kafka and MQTT clients.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AclBinding } from '#broker'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { NodeClock } from '#runtime'
import { parsePermissions } from '../../../../../src/broker/security/source/user-source.ts'
import { deletionEffects } from '../../../../../src/protocol/kafka/security/acl-effects.ts'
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
  await security.reload({
    ...settingsOf({ security: { acl_default: 'allow', ...settings } }),
    bindings: bindings.map((binding) => ({ ...BASE, ...binding })),
  })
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
  return { mqtt, kafka, on, security }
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

test('by default, a group is open until a binding or a rule names it', async () => {
  assert.equal((await annWith([])).on('eu/#', 'group'), OPERATIONS.join(' '))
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

test('a default denial closes the groups, transactional ids and cluster settings that no rule or binding allows', async () => {
  const usable = async (settings: object) => {
    const { kafka } = await annWith([{ resourceType: 'group', name: 'bound' }], { ...rule('allow', '$kafka/group/ruled'), ...settings })
    const groups = ['bound', 'ruled', 'other'].map((name) => kafka.can('read', 'group', name))
    return [...groups, kafka.can('write', 'transactionalId', 'tx'), kafka.can('describeConfigs', 'cluster', CLUSTER_NAME)]
  }
  assert.deepEqual(await usable({}), [true, true, true, true, true])
  assert.deepEqual(await usable(CLOSED), [true, true, false, false, false])
})

test('a final denial of all topics closes what acl_default = "deny" closes', async () => {
  const deny = (action: string) => ({ permission: 'deny', action, topics: ['#'] })
  const allow = (...topics: string[]) => ({ permission: 'allow', action: 'all', ...(topics.length > 0 && { topics }) })
  const openWith = async (acl: readonly object[], bindings: readonly Partial<AclBinding>[] = []): Promise<string> => {
    const { kafka, mqtt } = await annWith(bindings, { acl: [allow('orders'), ...acl] })
    const checks = {
      group: kafka.can('read', 'group', 'g'),
      transaction: kafka.can('write', 'transactionalId', 't'),
      settings: kafka.can('describeConfigs', 'cluster', CLUSTER_NAME),
      share: mqtt.admitSubscription('$share/g/orders', 1),
    }
    return Object.entries(checks)
      .flatMap(([name, isOpen]) => (isOpen ? name : []))
      .join(' ')
  }
  assert.equal(await openWith([deny('all')]), '')
  assert.equal(await openWith([deny('subscribe')]), 'transaction')
  assert.equal(await openWith([deny('publish')]), 'group settings share')
  assert.equal(await openWith([allow('$kafka/#', '$share/g/orders'), deny('all')]), 'group transaction share')
  assert.equal(await openWith([deny('all')], [{ resourceType: 'group', name: 'g' }]), 'group')
  assert.equal(await openWith([allow(), deny('all')]), 'group transaction settings share')
  assert.equal(await openWith([{ ...deny('all'), users: ['bob'] }]), 'group transaction settings share')
})

test('a binding on a view of dead letters grants them, unless their origin is denied', async () => {
  const { kafka } = await annWith([{ name: 'view' }, { permission: 'deny' }], CLOSED)
  const mayRead = (filter: string, origin: string): boolean =>
    kafka.mayReadCopy({ name: 'view', filter }, '%DLQ%g', encodeMessageProperties({ userProperties: [['dlq-topic', origin]] }))
  assert.deepEqual([mayRead('%DLQ%g', 'a/b'), mayRead('%DLQ%g', 'orders'), mayRead('+', 'a/b')], [true, false, false])
})

test('a topic with ACLs for others is closed to every protocol, unless a rule allows it', async () => {
  const ofBob = [{ user: 'bob', name: 'ord', patternType: 'prefixed' }] as const
  const copy = encodeMessageProperties({ userProperties: [['dlq-topic', 'orders']] })
  const reads = ({ mqtt, kafka }: Awaited<ReturnType<typeof annWith>>): boolean[] => [
    ...new Set([
      mqtt.admitSubscription('orders', 1),
      mqtt.admitSubscription('$share/g/orders', 1),
      mqtt.admitSubscription('orders/#', 1, true),
      mqtt.mayPerform('subscribe', '#', 1, false),
      !mqtt.deniesSpecifically('subscribe', 'orders', 1),
      mqtt.mayReadCopy('%DLQ%g', copy, 1),
      kafka.can('read', 'topic', 'view', '+'),
    ]),
  ]
  const closed = await annWith(ofBob)
  assert.deepEqual(reads(closed), [false])
  assert.deepEqual(reads(await annWith([...ofBob, { name: 'o', patternType: 'prefixed' }])), [true])
  assert.deepEqual(reads(await annWith(ofBob, rule('allow', '#'))), [true])
  assert.deepEqual(reads(await annWith(ofBob, { kafka_acl_scope: 'kafka' })), [true])
  assert.deepEqual(reads(await annWith(ofBob, {}, true)), [true])

  assert.ok(closed.mqtt.admitSubscription('#', 1))
  for (const [topic, isOpen] of [
    ['orders', false],
    ['orders/1', true],
    ['other', true],
  ] as const)
    assert.deepEqual([closed.mqtt.mayReceive(topic, 1), closed.mqtt.mayPublish(topic, 0, false)], [isOpen, isOpen])
  assert.equal((await annWith(ofBob, rule('deny', 'a/b'))).mqtt.admitSubscription('#', 1), false)
})

test('reading and writing a topic does not include changing it, once anything restricts clients', async () => {
  const allowing = (...topics: string[]) => ({
    ...CLOSED,
    acl: [{ permission: 'allow', action: 'all', topics }],
  })
  assert.equal((await annWith([], allowing('#'))).on('orders'), 'read write create describe describeConfigs')
  assert.equal((await annWith([{ operation: 'delete' }], allowing('#'))).on('orders'), 'read write create delete describe describeConfigs')
  assert.equal((await annWith([], allowing('#', '$kafka/manage/orders'))).on('orders'), OPERATIONS.join(' '))
  const ofOthers = { acl: [{ permission: 'deny', action: 'all', users: ['bob'] }] }
  for (const settings of [ofOthers, { protect_kafka_topics: true }])
    assert.equal((await annWith([], settings)).on('orders'), 'read write create describe describeConfigs')
  const holder = await annWith([])
  assert.equal(holder.on('orders'), OPERATIONS.join(' '))
  const { rules } = parsePermissions({ publish: ['orders'], subscribe: ['orders'] })
  const outside = { origin: 'tokens', rules, expiresAtMs: Number.POSITIVE_INFINITY, groups: undefined }
  holder.mqtt.renew({ userName: 'ann', source: 'outside', superuser: false, revision: '', stored: undefined, outside })
  assert.equal(holder.on('orders'), 'read write create describe describeConfigs', "a token's lists restrict too")
})

test('deleting a denial, or the last ACL of a topic that is open by default, widens access', async () => {
  const effectOf = async (left: readonly Partial<AclBinding>[], settings: object, deleted = BASE): Promise<string> =>
    (await deletionEffects(new NodeClock(), (await annWith(left, settings)).security, [deleted])).map(({ message }) => message).join()
  assert.match(await effectOf([], {}), /last Kafka ACL on 'topic:orders'/)
  assert.match(await effectOf([{}], {}, { ...BASE, permission: 'deny' }), /denied/)
  assert.deepEqual([await effectOf([{ name: '*' }], {}), await effectOf([], CLOSED)], ['', ''])
})
