// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { accessEffects } from '#contract/change/access-effects'
import { Access } from '../../../src/broker/security/access.ts'
import { AccessList } from '../../../src/broker/security/access-list.ts'

function configOf(security: object): Config {
  const outcome = loadConfig({ file: { name: 'test.toml', text: '', table: { security } } })
  assert.ok(outcome.kind === 'loaded')
  return outcome.config
}

const rule = (permission: string, topic: string, more: object = {}) => ({ permission, action: 'all', topics: [topic], ...more })
const kindsOf = (before: object, after: object): string[] => accessEffects(configOf(before), configOf(after)).map(({ kind }) => kind)

test('lifting a restriction widens access, and imposing it does not', () => {
  const user = { user_name: 'ann', password: 'secret' }
  for (const [strict, lax] of [
    [{ acl_default: 'deny' }, {}],
    [{ allow_anonymous: false }, { allow_anonymous: true }],
    [{ users: [user] }, { users: [{ ...user, superuser: true }] }],
    [{ acl: [rule('deny', 'a/#')] }, {}],
    [{ acl: [rule('deny', 'a/#')] }, { acl: [rule('deny', 'a/b')] }],
    [{ acl_default: 'deny', acl: [rule('deny', '$kafka/group/#')] }, { acl_default: 'deny' }],
  ] as const)
    assert.deepEqual([kindsOf(strict, lax), kindsOf(lax, strict)], [['access-widens'], []], JSON.stringify(strict))
})

test('a rule behind one that covers it has no effect', () => {
  const acl = [rule('allow', 'a/#', { users: ['ann'] })]
  const added = (more: object): string[] => kindsOf({ acl }, { acl: [...acl, rule('deny', 'a/b', more)] })
  assert.deepEqual([added({ users: ['ann'] }), added({})], [['no-effect'], []])
})

test('every change between two short lists that allows a denied publish is reported', () => {
  const rules = ['allow', 'deny'].flatMap((permission) => [
    ...['#', 'a/+', '+/ann', 'a/%u'].map((topic) => rule(permission, topic)),
    rule(permission, 'a/#', { users: ['ann'] }),
  ])
  const lists = [[], ...rules.flatMap((first) => [[first], ...rules.map((second) => [first, second])])]
  const decisionsOf = ({ security }: Config): boolean[] =>
    ['ann', 'bob', undefined].flatMap((userName) => {
      const access = new Access(new AccessList(security), { clientId: 'c', userName, address: '' }, undefined)
      return ['a', 'a/ann', 'a/bob', 'b/ann', 'c'].map((topic) => access.mayPublish(topic, 0, false))
    })
  for (const fallback of ['allow', 'deny']) {
    const states = lists.map((acl) => configOf({ acl, acl_default: fallback })).map((config) => ({ config, allows: decisionsOf(config) }))
    const missed = states.flatMap((before) =>
      states
        .filter((after) => after.allows.some((isAllowed, at) => isAllowed && !before.allows[at]))
        .filter((after) => accessEffects(before.config, after.config).every(({ kind }) => kind !== 'access-widens'))
        .map((after) => JSON.stringify([before.config.security.acl, after.config.security.acl])),
    )
    assert.deepEqual(missed.slice(0, 3), [])
  }
})
