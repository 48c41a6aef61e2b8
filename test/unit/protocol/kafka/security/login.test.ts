// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { describe, test } from 'node:test'
import { BanList } from '#broker'
import { DESCRIBE_ACLS } from '../../../../../src/protocol/kafka/security/acl-api.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../../../src/protocol/kafka/security/sasl.ts'
import { ConnectionRig, READ, type RigClient, settingsOf, WORK } from '../connection/connection-rig.ts'

const SECRET = 'a secret that is long enough for HS256'
const ANN = { user_name: 'ann', password: 'secret' }
const USERS = [ANN, { user_name: 'root', password: 'secret', superuser: true }]
const TOKENS = { security: { users: USERS }, authentication: { jwt: [{ name: 'tokens', secret: SECRET, leeway: '0s' }] } }

async function logIn(client: RigClient, mechanism: string, message: string) {
  assert.equal((await client.call(SASL_HANDSHAKE, { mechanism }))?.error, 0)
  return await client.call(SASL_AUTHENTICATE, { message: Buffer.from(message) })
}

async function loggedIn(rig: ConnectionRig, userName = 'ann'): Promise<RigClient> {
  const client = rig.connect()
  assert.equal((await logIn(client, 'PLAIN', `\0${userName}\0secret`))?.error, 0)
  return client
}

function bearer(sub: string, exp: number): string {
  const content = [{ alg: 'HS256' }, { sub, exp }].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `n,,\u0001auth=Bearer ${content}.${createHmac('sha256', SECRET).update(content).digest('base64url')}\u0001\u0001`
}

describe('logging in', () => {
  test('without users every client is served, and a supplied user name is ignored', async () => {
    const rig = new ConnectionRig()
    assert.ok(await rig.connect().call(WORK, {}))
    assert.equal((await loggedIn(rig)).connection.userName, undefined)
  })

  test('with users no request is served before or during authentication, or after it fails', async () => {
    const rig = new ConnectionRig({ security: { users: USERS } })
    const [without, midway, hasty] = [rig.connect(), rig.connect(), rig.connect()]
    assert.equal(await without.call(WORK, {}), undefined)
    await midway.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    assert.equal(await midway.call(WORK, {}), undefined)
    await hasty.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    await hasty.exchange(Buffer.concat([hasty.frame(SASL_AUTHENTICATE, { message: Buffer.from('\0ann\0wrong') }), hasty.frame(WORK, {})]))
    assert.deepEqual([hasty.isClosed, rig.workCount], [true, 0])
  })

  for (const message of ['\0ann\0wrong', '\0nobody\0secret', 'root\0ann\0secret', 'ann', '']) {
    test(`${JSON.stringify(message)} is refused, also where anonymous clients are let in`, async () => {
      const client = new ConnectionRig({ security: { users: USERS, allow_anonymous: true } }).connect()
      assert.deepEqual([(await logIn(client, 'PLAIN', message))?.error, client.isClosed], [58, true])
    })
  }

  test('a SASL message without a handshake is rejected', async () => {
    const client = new ConnectionRig(TOKENS).connect()
    assert.equal((await client.call(SASL_AUTHENTICATE, { message: Buffer.from('\0ann\0secret') }))?.error, 34)
  })

  test('a remote client without TLS is offered only SCRAM', async () => {
    const rig = new ConnectionRig(TOKENS)
    const answer = await rig.connect('192.0.2.1').call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    assert.deepEqual(answer, { error: 33, mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512'] })
    assert.match(rig.lines.at(-1) ?? '', /kafka.plain_without_tls/)
  })

  test('after five failed logins the correct password is throttled', async () => {
    const rig = new ConnectionRig(TOKENS)
    for (let attempt = 0; attempt < 5; attempt++) await logIn(rig.connect(), 'PLAIN', '\0ann\0wrong')
    assert.match((await logIn(rig.connect(), 'PLAIN', '\0ann\0secret'))?.errorMessage ?? '', /has to wait/)
    await rig.pass(2)
    await loggedIn(rig)
  })

  test('a connection closes when its token expires, unless the same user reauthenticates', async () => {
    const rig = new ConnectionRig(TOKENS)
    const [lazy, renewing, changing] = [rig.connect(), rig.connect(), rig.connect()]
    for (const client of [lazy, renewing, changing])
      assert.equal((await logIn(client, 'OAUTHBEARER', bearer('bob', 10)))?.lifetimeMs, 10_000)
    assert.equal((await logIn(renewing, 'OAUTHBEARER', bearer('bob', 100)))?.error, 0)
    assert.equal((await logIn(changing, 'OAUTHBEARER', bearer('eve', 100)))?.error, 58)
    await rig.pass(11)
    assert.deepEqual([lazy.isClosed, renewing.isClosed, renewing.connection.userName], [true, false, 'bob'])
  })

  for (const [what, users] of [
    ['removed', USERS.slice(1)],
    ['given another password', [{ ...ANN, password: 'other' }]],
  ] as const) {
    test(`a pending request is not answered once its user is ${what}`, async () => {
      const rig = new ConnectionRig({ security: { users: USERS } })
      const client = await loggedIn(rig)
      client.send(client.frame(READ, { count: 0 }))
      await rig.security.reload(settingsOf({ security: { users } }))
      client.connection.reauthorize()
      await rig.settle()
      assert.deepEqual([client.isReleased, client.correlationIds], [true, [1, 2]])
    })
  }

  test('a ban of its client id ends a connection, and keeps the next one out', async () => {
    const rig = new ConnectionRig()
    const client = rig.connect()
    await client.call(WORK, {})
    rig.security.setBans(new BanList([{ kind: 'client-id', value: 'wire-client', reason: '', by: '', createdMs: 0, untilMs: 0 }]))
    client.connection.reauthorize()
    assert.deepEqual([client.isClosed, await rig.connect().call(WORK, {})], [true, undefined])
  })
})

describe('permissions', () => {
  const rule = (permission: string, action: string, topics: readonly string[], more = {}) => ({ permission, action, topics, ...more })
  const rigOf = (...acl: readonly object[]) => new ConnectionRig({ security: { users: USERS, acl } })
  const permissionsOf = async (...acl: readonly object[]) => (await loggedIn(rigOf(...acl))).connection.permissions
  const DENY_REST = rule('deny', 'all', ['#'])

  test('read maps to subscribe, write maps to publish, and managing needs both and its own name', async () => {
    const permissions = await permissionsOf(
      rule('allow', 'subscribe', ['in', 'own', 'both', '$kafka/manage/own', '$kafka/manage/in']),
      rule('allow', 'publish', ['out', 'own', 'both']),
      DENY_REST,
    )
    const of = (topic: string) =>
      [
        permissions.can('describe', 'topic', topic),
        permissions.may('read', 'topic', topic),
        permissions.may('write', 'topic', topic),
        permissions.may('alter', 'topic', topic),
      ]
        .map(Number)
        .join('')
    assert.deepEqual(['in', 'out', 'both', 'own', 'other'].map(of), ['1100', '1010', '1110', '1111', '0000'])
  })

  test('a view needs permission for its whole filter, whatever its name', async () => {
    const permissions = await permissionsOf(rule('deny', 'subscribe', ['sensors/7/#']))
    assert.deepEqual(
      [permissions.can('describe', 'topic', 'view', 'sensors/+/temp'), permissions.may('read', 'topic', 'view', 'sensors/+/temp')],
      [false, false],
    )
    assert.ok(permissions.may('read', 'topic', 'view', 'sensors/8/temp'))
  })

  test('client id rules can deny access but never grant it', async () => {
    const ofId = { client_ids: ['wire-client'] }
    const permissions = await permissionsOf(
      rule('deny', 'all', ['hidden'], ofId),
      rule('allow', 'all', ['by-id'], ofId),
      rule('allow', 'all', ['%c', 'of-%u', 'hidden']),
      DENY_REST,
    )
    assert.deepEqual(
      ['hidden', 'by-id', 'wire-client', 'of-ann'].filter((topic) => permissions.can('describe', 'topic', topic)),
      ['of-ann'],
    )
  })

  test('only rules that name groups, and a denial of all topics, apply to groups', async () => {
    assert.ok((await permissionsOf(rule('deny', 'all', ['billing', '+']))).may('read', 'group', 'billing'))
    assert.ok(!(await permissionsOf(DENY_REST)).may('read', 'group', 'billing'))
    const permissions = await permissionsOf(rule('allow', 'all', ['$kafka/group/%u']), rule('deny', 'all', ['#', '$kafka/group/+']))
    assert.deepEqual(
      ['ann', 'billing', 'ann/x', '#', ''].filter((group) => permissions.may('read', 'group', group)),
      ['ann'],
    )
  })

  test('a rule change invalidates cached decisions', async () => {
    const rig = rigOf()
    const { permissions } = (await loggedIn(rig)).connection
    assert.ok(permissions.may('alter', 'topic', 'orders'))
    await rig.security.reload(settingsOf({ security: { users: USERS, acl: [DENY_REST] } }))
    assert.equal(permissions.can('describe', 'topic', 'orders'), false)
  })

  test('superusers can list the rules that are expressible as Kafka ACLs', async () => {
    const all = { resourceType: 1, name: null, patternType: 1, principal: null, host: null, operation: 1, permission: 1 }
    assert.equal((await (await loggedIn(rigOf())).call(DESCRIBE_ACLS, all))?.error, 54)
    const rig = rigOf(rule('allow', 'subscribe', ['orders', 'a/+', '$kafka/group/billing'], { users: ['ann'] }), DENY_REST)
    assert.equal((await (await loggedIn(rig)).call(DESCRIBE_ACLS, all))?.error, 31)
    const root = await loggedIn(rig, 'root')
    const shown = async (wanted: object) =>
      (await root.call(DESCRIBE_ACLS, { ...all, ...wanted }))?.resources.flatMap(({ resourceType, name, acls }) =>
        acls.map((acl) => [resourceType, name, ...Object.values(acl)].join(' ')),
      )
    assert.deepEqual(await shown({}), ['2 orders User:ann * 3 3', '3 billing User:ann * 3 3', '2 * User:* * 2 2'])
    assert.deepEqual(await shown({ name: 'other', patternType: 2 }), ['2 * User:* * 2 2'])
  })
})
