// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { type Account, type ClientScope, type ResourceKind, securitySettings } from '#broker'
import { Draft } from '#messaging'
import { HandClock } from '../../hand-clock.ts'
import { FakeShardStore } from '../../messaging/shard-store-fake.ts'
import { configOf, scopeRig } from './scope-rig.ts'

const message = (topic: string, text: string) => ({
  topic,
  qos: 1,
  retain: false,
  publisher: 1,
  expiryMs: 0,
  sequence: -1,
  headers: Buffer.alloc(0),
  payload: Buffer.from(text),
})
const admit = (scope: ClientScope, topic: string, text: string) => scope.admit(scope.target(topic), Draft.of(message(topic, text)))
const isSettled = (promise: Promise<void>): Promise<boolean> => Promise.race([promise.then(() => true), setImmediate(false)])

test('ACL rules apply to clients only, and the size limit to everything that is not acknowledged yet', () => {
  const security = { acl: [{ permission: 'deny', action: 'publish', topics: ['shut'] }] }
  const { open, scopes } = scopeRig(new HandClock(), { security, limits: { payload_bytes_max: '4B' } })
  const verdicts = (scope: ClientScope) => [admit(scope, 'shut', '1'), admit(scope, 'open', '1234'), admit(scope, 'open', '12345')]
  assert.deepEqual(verdicts(open('amqp')), ['denied', 'accept', 'too-large'])
  assert.deepEqual(verdicts(scopes.http), ['accept', 'accept', 'too-large'])
  assert.deepEqual(verdicts(scopes.deferred), ['accept', 'accept', 'accept'])
})

test('a reused draft goes to its own topic after it was a dead letter', () => {
  const [clock, store] = [new HandClock(), new FakeShardStore()]
  const scope = scopeRig(clock, { topic: [{ filter: 'typed', schema: 's', on_invalid: 'dead-letter' }] }, store).open('mqtt')
  const target = scope.target('typed')
  const draft = Draft.of(message('typed', 'bad'))
  assert.equal(scope.admit(target, draft), 'dead-letter')
  scope.publish(target, draft, undefined, 0)
  draft.bytes = Buffer.from('new')
  assert.equal(scope.admit(target, draft), 'accept')
  scope.publish(target, draft, undefined, 0)
  clock.endTurn()
  assert.deepEqual(store.appends[0]?.batch.topics, ['$dlq/schema/s', 'typed'])
})

test('max_qos = 0 leaves QoS 1 to a dead letter, and to a message whose acknowledgement promises storage', () => {
  const topic = [{ filter: 'typed', max_qos: 0, schema: 's', on_invalid: 'dead-letter' }]
  const scope = scopeRig(new HandClock(), { topic }).scopes.deferred
  const target = scope.target('typed')
  const published = (draft: Draft) => {
    scope.admit(target, draft)
    const log = scope.publish(target, draft, undefined, 0)
    return draft.qos === 0 ? { qos: 0, isStored: log !== target.transient } : { qos: draft.qos }
  }
  assert.deepEqual(published(Draft.of({ ...message('typed', 'new'), qos: 2, qosFloor: 0 })), { qos: 0, isStored: false })
  assert.deepEqual(published(Draft.of({ ...message('typed', 'new'), qos: 2 })), { qos: 1 })
  assert.deepEqual(published(Draft.of({ ...message('typed', 'bad'), qosFloor: 0 })), { qos: 1 })
})

test('only operators and connectors are told that a schema dropped their message', async () => {
  const { open, scopes } = scopeRig(new HandClock(), { topic: [{ filter: 'typed', schema: 's', on_invalid: 'drop' }] })
  const all = [open('rocketmq'), scopes.deferred, scopes.http, scopes.connector]
  const outcomes = all.map(
    (scope) => new Promise((resolve) => scope.submit(message('typed', 'bad'), { published: (_, { kind }) => resolve(kind) }, 0)),
  )
  assert.deepEqual(await Promise.all(outcomes), ['appended', 'appended', 'rejected', 'rejected'])
  assert.deepEqual(
    all.map((scope) => scope.precheck(message('typed', 'bad'))),
    [undefined, undefined, 'it is bad', 'it is bad'],
  )
})

test('one missing schema holds back a whole batch of marked messages, whose retry the log would drop as repeats', async () => {
  const [clock, store] = [new HandClock(), new FakeShardStore()]
  const { scopes } = scopeRig(clock, { topic: [{ filter: 'typed', schema: 'missing' }] }, store)
  const outcomes = scopes.connector.submitAll([message('typed', '1'), message('plain', '2')])
  clock.endTurn()
  assert.equal(store.appends.length, 0)
  assert.deepEqual(await outcomes, Array(2).fill({ kind: 'rejected', reason: 'busy', problem: 'it is missing' }))
})

test('a throttled publisher stays paused for an alarm that was raised meanwhile, and a consumer is not paused', async () => {
  const clock = new HandClock()
  const { open, alarms } = scopeRig(clock, { limits: { client_message_rate: 10 } })
  const publisher = open('mqtt')
  assert.deepEqual([publisher.charge(15, 0), publisher.throttleMs], ['rate', 500])
  const resumed = publisher.resumed()
  alarms.disk.raise()
  clock.pass(500)
  assert.deepEqual([await isSettled(resumed), publisher.pause, open('mqtt').charge(0, 4)], [false, 'disk', 'none'])
  alarms.disk.clear()
  assert.deepEqual([await isSettled(resumed), publisher.pause], [true, 'none'])
})

test('the MQTT rate applies to MQTT alone, and the lower of two rates wins', () => {
  const { open, scopes } = scopeRig(new HandClock(), { mqtt: { max_message_rate: 10 } })
  const throttles = () =>
    [open('mqtt'), open('kafka'), scopes.http].map((scope) => {
      scope.charge(40, 0)
      return scope.throttleMs
    })
  assert.deepEqual(throttles(), [3000, 0, 0])
  scopes.reload(configOf({ mqtt: { max_message_rate: 10 }, limits: { client_message_rate: 20 } }))
  assert.deepEqual(throttles(), [3000, 1000, 0])
})

test('closing a scope under backpressure ends its wait and leaves no timer', async () => {
  const clock = new HandClock()
  const scope = scopeRig(clock).open('mqtt', { relieved: false })
  assert.equal(scope.charge(1, 1), 'backlog')
  const resumed = scope.resumed()
  scope.close()
  clock.pass(10)
  assert.deepEqual([await isSettled(resumed), clock.timerCount], [true, 0])
})

test('a client is reauthorized when its latest token expires', () => {
  const clock = new HandClock()
  const { open, security } = scopeRig(clock)
  const tokenFor = (ms: number): Account => ({
    userName: 'eve',
    source: 'outside',
    superuser: false,
    revision: '',
    stored: undefined,
    outside: { origin: 'jwt', rules: [], expiresAtMs: clock.realtime() + ms },
  })
  const calls: number[] = []
  const reauthorize = (): void => {
    calls.push(clock.monotonic())
    scope.close()
  }
  const scope = open('amqp', { reauthorize }, tokenFor(2000))
  scope.renew(security.accessOf(scope.principal, tokenFor(5000)))
  for (let second = 0; second < 8; second++) {
    clock.pass(1000)
    clock.endTurn()
  }
  assert.deepEqual(calls, [5000])
})

test('a permission is cached by action, name and qualifier until the rules change', async () => {
  const { open, security } = scopeRig(new HandClock())
  const asked: string[] = []
  const kind: ResourceKind<string> = { decide: (access, ...words) => asked.push(words.join(' ')) > 0 && access.maySubscribe('q', 1) }
  const scope = open('amqp')
  for (const [action, vhost] of [
    ['read', 'a'],
    ['read', 'b'],
    ['write', 'a'],
    ['read', 'a'],
  ] as const)
    assert.ok(scope.may(action, kind, 'q', vhost))
  assert.deepEqual(asked, ['read q a', 'read q b', 'write q a'])
  await security.reload(securitySettings(configOf({ security: { acl_default: 'deny' } }), 'default'))
  assert.equal(scope.may('read', kind, 'q', 'a'), false)
})

test('a flapping client does not get others with the same label banned', () => {
  const { scopes, security } = scopeRig(new HandClock(), {
    security: { flapping: { enable: true, max_connects: 1, protocols: ['kafka'] } },
  })
  const connect = (protocol: string, address: string) =>
    scopes.open(protocol, security.accessOf({ clientId: 'rdkafka', isIdLabel: true, userName: undefined, address }, undefined), {
      reauthorize: () => {},
    }).kind
  assert.deepEqual(
    ['10.0.0.1', '10.0.0.1', '10.0.0.2'].map((address) => connect('kafka', address)),
    ['opened', 'flapping', 'opened'],
  )
  assert.deepEqual([connect('amqp', '10.0.0.1'), connect('amqp', '10.0.0.1')], ['opened', 'opened'])
})

test('a rule that misses an open protocol is logged once', () => {
  const { scopes, lines } = scopeRig(new HandClock(), { mqtt: { max_message_rate: 10 } })
  scopes.warnOfMissedRules(['mqtt'])
  assert.deepEqual([...lines], [])
  scopes.warnOfMissedRules(['mqtt', 'kafka'])
  scopes.warnOfMissedRules(['mqtt', 'kafka'])
  assert.deepEqual(lines, ['a configured rule does not apply to an open protocol'])
})
