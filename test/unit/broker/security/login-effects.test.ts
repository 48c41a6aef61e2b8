// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { securitySettings } from '#broker'
import { AccessPolicy } from '../../../../src/broker/security/access-policy.ts'
import { loginsOf } from '../../../../src/broker/security/listener-logins.ts'
import { loginEffects, privilegeEffects } from '../../../../src/broker/security/login-effects.ts'
import { TenantClaims } from '../../../../src/broker/security/tenant-claims.ts'
import { NodeClock } from '../../../../src/runtime/node-clock.ts'
import { configOf } from '../client/scope-rig.ts'

const USER = { user_name: 'ann', password: 'secret' }

function stateOf(security: object) {
  const config = configOf({ security })
  const policy = new AccessPolicy(securitySettings(config, 'default'), new TenantClaims())
  return { policy, logins: loginsOf(config, policy) }
}

const kindsOf = (effects: readonly { kind: string }[]): string[] => [...new Set(effects.map(({ kind }) => kind))]

test('admitting anonymous clients widens access, and refusing them does not', () => {
  const closed = stateOf({ users: [USER], allow_anonymous: false }).logins
  const open = stateOf({ users: [USER], allow_anonymous: true }).logins
  assert.deepEqual(kindsOf(loginEffects(closed, open)), ['access-widens'])
  assert.deepEqual(loginEffects(open, closed), [])
})

test('promoting a user to superuser widens access, and demoting one does not', async () => {
  const plain = stateOf({ users: [USER] }).policy
  const promoted = stateOf({ users: [{ ...USER, superuser: true }] }).policy
  assert.deepEqual(kindsOf(await privilegeEffects(new NodeClock(), plain, promoted)), ['access-widens'])
  assert.deepEqual(await privilegeEffects(new NodeClock(), promoted, plain), [])
})
