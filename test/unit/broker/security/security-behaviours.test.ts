// SPDX-License-Identifier: Apache-2.0
// Which former behaviours apply to users and ACLs, and who loses access by adopting the defaults.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { OLDEST_INSTALLATION } from '#base/compatibility/compatibility'
import { loadConfig } from '#base/config/load'
import type { AclBinding } from '#broker'
import { NodeClock } from '#runtime'
import { securityBehaviours } from '../../../../src/broker/security/security-behaviours.ts'
import { securitySettings } from '../../../../src/broker/security/security-settings.ts'

const READ = {
  resourceType: 'topic',
  name: 'orders',
  patternType: 'literal',
  user: 'ann',
  host: '*',
  operation: 'read',
  permission: 'allow',
} as const
const user = (name: string, more: object = {}) => ({ user_name: name, password: 'a password', ...more })
const USERS = [user('ann'), user('bob'), user('root', { superuser: true })]

function keptWith(table: Readonly<Record<string, unknown>>, bindings: readonly Partial<AclBinding>[] = [], hasOtherLogins = false) {
  const outcome = loadConfig({ file: { name: 'config.toml', text: '', table } })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  const { config } = outcome
  const effective = { ...securitySettings(config, 'default', OLDEST_INSTALLATION), bindings: bindings.map((one) => ({ ...READ, ...one })) }
  const state = { clock: new NodeClock(), config, effective, security: { hasOtherLogins }, tenant: 'default', apply: async () => {} }
  return securityBehaviours(state)
}

const messagesOf = async (...input: Parameters<typeof keptWith>) =>
  (await Promise.all(keptWith(...input).map(async ({ effects }) => (await effects?.(true)) ?? []))).flat().map(({ message }) => message)

const SUFFIX = 'in protocols other than Kafka'

it('an explicit choice does not apply', () => {
  assert.deepEqual(keptWith({ security: { kafka_acl_scope: 'kafka', link_authenticators: 'any' } }, [{}]), [])
})

it('the preview names those whom no Kafka ACL, rule or role allows', async () => {
  const acl = [{ permission: 'allow', action: 'publish', topics: ['orders'], users: ['bob'] }]
  assert.deepEqual(await messagesOf({ security: { users: USERS, acl, allow_anonymous: true } }, [{}], true), [
    `topic 'orders': anonymous clients, external users without an ACL of their own can no longer publish or subscribe ${SUFFIX}`,
    `topic 'orders': 'ann' can no longer publish ${SUFFIX}`,
    `topic 'orders': 'bob' can no longer subscribe ${SUFFIX}`,
  ])
})

it('prefixes and the wildcard are checked, and dependence on the address is mentioned', async () => {
  const bindings = [
    { patternType: 'prefixed', name: 'sales.', operation: 'all' },
    { name: '*', user: 'bob', operation: 'all', host: '10.0.0.1' },
  ] as const
  const [caveat, ...losses] = await messagesOf({ security: { users: USERS, allow_anonymous: false } }, bindings)
  assert.match(caveat ?? '', /depend on the address/)
  assert.deepEqual(losses, [
    `topics that begin with 'sales.': 'bob' can no longer publish or subscribe ${SUFFIX}`,
    `topics with one level: 'ann', 'bob' can no longer publish or subscribe ${SUFFIX}`,
  ])
})

it('nobody loses what the default denies already', async () => {
  assert.deepEqual(await messagesOf({ security: { users: USERS, acl_default: 'deny' } }, [{}]), [])
})

it('links are affected only on a WebSocket listener without passwords on which their user is valid', async () => {
  const scram = { transport: 'ws', authenticators: ['scram'] }
  const listener = [
    { ...scram, name: 'closed', port: 1 },
    { ...scram, name: 'unused', port: 2 },
    { ...scram, name: 'plain', port: 3, transport: 'tcp' },
    { name: 'open', port: 4, transport: 'ws' },
  ]
  const table = { listener, security: { users: [user('ann'), user('site', { link: true, listeners: ['closed', 'plain', 'open'] })] } }
  assert.deepEqual(
    keptWith(table).flatMap(({ objects }) => objects),
    ["listener 'closed'"],
  )
  assert.match((await messagesOf(table)).join(), /^the links of 'site' can no longer log in with a password on the listener 'closed'/)
})
