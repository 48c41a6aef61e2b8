// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type SecuritySettings, securitySettings } from '#broker'
import { AccessPolicy } from '../../../../src/broker/security/access-policy.ts'
import { shadowingEffects, wideningEffects } from '../../../../src/broker/security/rule-effects.ts'
import { TenantClaims } from '../../../../src/broker/security/tenant-claims.ts'
import { kafkaAccess } from '../../../../src/protocol/kafka/security/access-checker.ts'
import { MQTT_ACCESS } from '../../../../src/protocol/mqtt/access-checker.ts'
import { NodeClock } from '../../../../src/runtime/node-clock.ts'
import { depth } from '../../../depth.ts'
import { configOf } from '../client/scope-rig.ts'

const deps = { clock: new NodeClock(), claims: new TenantClaims(), checkers: [MQTT_ACCESS, kafkaAccess({ byName: () => undefined })] }
const settingsOf = (security: object): SecuritySettings =>
  securitySettings(configOf({ security: { acl_default: 'allow', ...security } }), 'default')
const rule = (permission: string, topic: string, more: object = {}) => ({ permission, action: 'all', topics: [topic], ...more })
const widens = async (before: SecuritySettings, after: SecuritySettings) => (await wideningEffects(deps, before, after)).length > 0

test('lifting a restriction widens access, and imposing it does not', async () => {
  for (const pair of [
    [{ acl_default: 'deny' }, {}],
    [{ acl: [rule('deny', 'a/#')] }, {}],
    [{ acl: [rule('deny', 'a/#')] }, { acl: [rule('deny', 'a/b')] }],
    [{ acl: [rule('deny', '$kafka/group/#')] }, {}],
    [{ acl: [rule('deny', '#', { ip: ['10.0.0.0/8'] })] }, { acl: [rule('deny', '#', { ip: ['10.0.0.0/16'] })] }],
  ]) {
    const [strict, lax] = pair.map(settingsOf) as [SecuritySettings, SecuritySettings]
    assert.deepEqual([await widens(strict, lax), await widens(lax, strict)], [true, false], JSON.stringify(pair))
  }
})

test('a rule behind one that covers it has no effect', async () => {
  const acl = [rule('allow', 'a/#', { users: ['ann'] })]
  const added = async (more: object) => {
    const effects = await shadowingEffects(deps, settingsOf({ acl }), settingsOf({ acl: [...acl, rule('deny', 'a/b', more)] }), String)
    return effects.map(({ kind }) => kind)
  }
  assert.deepEqual([await added({ users: ['ann'] }), await added({})], [['no-effect'], []])
})

test('every change between two short lists that allows a denied publish is reported', async () => {
  const rules = ['allow', 'deny'].flatMap((permission) => [
    ...['#', 'a/+', '+/ann', 'a/%u'].map((topic) => rule(permission, topic)),
    rule(permission, 'a/#', { users: ['ann'] }),
  ])
  const lists = [[], ...rules.flatMap((first) => [[first], ...rules.map((second) => [first, second])])]
  const decisionsOf = (settings: SecuritySettings): boolean[] =>
    ['ann', 'bob', undefined].flatMap((userName) => {
      const access = new AccessPolicy(settings, deps.claims).accessOf({ clientId: 'c', userName, address: '' })
      return ['a', 'a/ann', 'a/bob', 'b/ann', 'c'].map((topic) => access.mayPublish(topic, 0, false))
    })
  const missed: string[] = []
  let count = 0
  for (const fallback of ['allow', 'deny']) {
    const states = lists
      .map((acl) => settingsOf({ acl, acl_default: fallback }))
      .map((settings) => ({ settings, allows: decisionsOf(settings) }))
    for (const before of states)
      for (const after of states.filter(({ allows }) => allows.some((isAllowed, at) => isAllowed && !before.allows[at])))
        if (count++ % depth(7, 1) === 0 && !(await widens(before.settings, after.settings)))
          missed.push(JSON.stringify([before.settings.acl, after.settings.acl]))
  }
  assert.deepEqual(missed.slice(0, 3), [])
})
