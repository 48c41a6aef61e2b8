// SPDX-License-Identifier: Apache-2.0
// Permissions are re-evaluated after a wait, a reload or a reconnect, and no publish or delivery path bypasses the ACL rules.
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { Client } from '../../conformance/harness/client.ts'
import { propertyOf } from '../../conformance/harness/decode.ts'
import { type ConnectFields, encodeAuth, encodeConnect, type Properties } from '../../conformance/harness/wire.ts'
import { ScramClient } from '../../suite/scram-client.ts'
import { eventually } from '../eventually.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const PERSISTENT: ConnectFields = { cleanStart: false, properties: [['sessionExpiry', 600]] }
const METHOD = 'SCRAM-SHA-256'
const [CONTINUE, REAUTHENTICATE] = [0x18, 0x19]
const REFUSED = 0x87

/** Configures users, each with the password "<name>'s own". */
const users = (...names: readonly string[]): string =>
  names.map((name) => `[[security.users]]\nuser_name = "${name}"\npassword = "${name}'s own"\n`).join('')

const rule = (permission: 'allow' | 'deny', action: string, topic: string, more = ''): string =>
  `[[security.acl]]\npermission = "${permission}"\naction = "${action}"\ntopics = ["${topic}"]\n${more}\n`

const start = (context: TestContext, config: string): Promise<ServerProcess> =>
  ServerProcess.start({ directory: temporaryDirectory(context), config, context })

const as = (userName: string, fields: ConnectFields = {}): ConnectFields => ({ userName, password: `${userName}'s own`, ...fields })

async function open(server: ServerProcess, clientId: string, fields: ConnectFields = {}): Promise<Client> {
  const client = await Client.open(server.port, fields.version ?? 5)
  client.send(encodeConnect({ clientId, ...fields }))
  return client
}

async function connect(server: ServerProcess, clientId: string, fields: ConnectFields = {}): Promise<Client> {
  const client = await open(server, clientId, fields)
  assert.equal((await client.next('connack')).reasonCode, 0, `${clientId} was refused`)
  return client
}

/** The reason code that a client is refused with. */
const refusal = async (server: ServerProcess, clientId: string, fields: ConnectFields = {}): Promise<number | undefined> =>
  (await open(server, clientId, fields)).closeReason()

suite('pending messages', () => {
  test('unacknowledged messages of a shared subscription go to another member when the first loses its permission', async (context) => {
    const server = await start(context, users('ann', 'bob'))
    const name = '$share/g/jobs/#'
    const ann = await connect(server, 'ann', as('ann', PERSISTENT))
    await ann.subscribe(name, 1)
    const writer = await connect(server, 'writer', as('bob'))
    await writer.publish('jobs/1', 'secret', { qos: 1 })
    assert.equal((await ann.take('publish')).payload, 'secret')
    await server.reload(`${users('ann', 'bob')}${rule('deny', 'subscribe', 'jobs/#', 'users = ["ann"]')}`)
    assert.equal((await ann.untilClosed()).at(-1)?.type, 'disconnect')
    const bob = await connect(server, 'bob', as('bob'))
    await bob.subscribe(name, 1)
    const back = await connect(server, 'ann', as('ann', PERSISTENT))
    assert.equal((await bob.receive()).payload, 'secret')
    assert.deepEqual(await back.drain(), [])
  })

  test('a shared subscription keeps its backlog while its only member is denied', async (context) => {
    const options = { directory: temporaryDirectory(context), config: '', context }
    const server = await ServerProcess.start(options)
    const member = await connect(server, 'member', PERSISTENT)
    await member.subscribe('$share/g/jobs', 1)
    await member.disconnect()
    const writer = await connect(server, 'writer')
    await writer.publish('jobs', 'before', { qos: 1 })
    await server.reload(rule('deny', 'subscribe', '$share/#'))
    const denied = await connect(server, 'member', PERSISTENT)
    await writer.publish('jobs', 'meanwhile', { qos: 1 })
    assert.deepEqual(await denied.drain(), [])
    await server.kill()
    const restarted = await ServerProcess.start(options)
    const back = await connect(restarted, 'member', PERSISTENT)
    assert.deepEqual([(await back.receive()).payload, (await back.receive()).payload], ['before', 'meanwhile'])
  })

  test('an in-flight message is redelivered if the current subscription still permits its topic', async (context) => {
    const server = await start(context, rule('allow', 'subscribe', 'a/#', 'qos = [2]') + rule('deny', 'subscribe', 'a/#'))
    const reader = await connect(server, 'reader', PERSISTENT)
    assert.deepEqual(await reader.subscribe('a/#', 2), [2])
    const writer = await connect(server, 'writer')
    await writer.publish('a/1', 'kept', { qos: 1 })
    await reader.take('publish')
    reader.destroy()
    const back = await connect(server, 'reader', PERSISTENT)
    assert.equal((await back.receive()).payload, 'kept')
  })
})

suite('identity', () => {
  const properties = (data: Buffer): Properties => [
    ['authenticationMethod', METHOD],
    ['authenticationData', data],
  ]

  async function challenge(client: Client): Promise<Buffer> {
    const packet = await client.next('auth')
    assert.equal(packet.reasonCode, CONTINUE)
    return propertyOf(packet, 'authenticationData') as Buffer
  }

  test('a demoted superuser does not regain the role through an authentication that began earlier', async (context) => {
    const config = (superuser: boolean): string => `${users('root')}superuser = ${superuser}\n${rule('deny', 'publish', 'closed')}`
    const server = await start(context, config(true))
    const scram = new ScramClient(METHOD, 'root', "root's own")
    const client = await open(server, 'c', { properties: properties(scram.first()) })
    client.send(encodeAuth(CONTINUE, properties(scram.final(await challenge(client)))))
    await client.next('connack')
    assert.equal(await client.publish('closed', '', { qos: 1 }), 0)
    const again = new ScramClient(METHOD, 'root', "root's own")
    client.send(encodeAuth(REAUTHENTICATE, properties(again.first())))
    const asked = await challenge(client)
    await server.reload(config(false))
    assert.equal(await client.publish('closed', '', { qos: 1 }), REFUSED)
    client.send(encodeAuth(CONTINUE, properties(again.final(asked))))
    assert.equal((await client.next('auth')).reasonCode, 0)
    assert.equal(await client.publish('closed', '', { qos: 1 }), REFUSED)
  })

  test('a password change during an authentication exchange invalidates the old password', async (context) => {
    const server = await start(context, users('ann'))
    const scram = new ScramClient(METHOD, 'ann', "ann's own")
    const client = await open(server, 'c', { properties: properties(scram.first()) })
    const asked = await challenge(client)
    await server.reload(users('ann').replace("ann's own", 'another'))
    client.send(encodeAuth(CONTINUE, properties(scram.final(asked))))
    assert.equal(await client.closeReason(), 0x86)
  })

  /** Five attempts may be verified, plus one for each backoff that expires meanwhile on a busy machine. */
  function assertBounded(reasons: readonly (number | undefined)[]): void {
    assert.ok(
      reasons.every((reason) => reason === 0x86 || reason === 0x9f),
      JSON.stringify(reasons),
    )
    assert.ok(reasons.filter((reason) => reason === 0x86).length < 10, JSON.stringify(reasons))
  }

  test('login_attempts_max also limits concurrent attempts, both passwords and open exchanges', async (context) => {
    const server = await start(context, users('ann', 'bob'))
    const clients = await Promise.all(Array.from({ length: 40 }, (_, at) => open(server, `c${at}`, as('ann', { password: `guess ${at}` }))))
    const reasons = await Promise.all(clients.map((client) => client.closeReason()))
    assertBounded(reasons)

    const guesses = Array.from({ length: 40 }, (_, at) => new ScramClient(METHOD, 'bob', `guess ${at}`))
    const held = await Promise.all(guesses.map((scram, at) => open(server, `s${at}`, { properties: properties(scram.first()) })))
    const asked = await Promise.all(held.map(challenge))
    for (const [at, client] of held.entries())
      client.send(encodeAuth(CONTINUE, properties((guesses[at] as ScramClient).final(asked[at] as Buffer))))
    const answers = await Promise.all(held.map((client) => client.closeReason()))
    assertBounded(answers)
  })

  test('forty clients of one user that connect at once are all accepted', async (context) => {
    const server = await start(context, users('ann'))
    await Promise.all(Array.from({ length: 40 }, (_, at) => connect(server, `c${at}`, as('ann'))))
  })

  test("failed logins with another client's id do not get that client banned", async (context) => {
    const server = await start(context, `[security]\nlogin_attempts_max = 0\n[security.flapping]\nenable = true\n${users('ann', 'bob')}`)
    for (let at = 0; at < 20; at++) assert.equal(await refusal(server, 'meter', as('ann', { password: 'wrong' })), 0x86)
    await connect(server, 'meter', as('ann'))
  })

  test('user names are compared after Unicode normalization', async (context) => {
    const [composed, decomposed] = ['J\u00fcrgen', 'Ju\u0308rgen']
    for (const [configured, given] of [
      [composed, decomposed],
      [decomposed, composed],
    ] as const) {
      const config = `${users(configured)}${rule('allow', 'publish', 'a', `users = ["${configured}"]`)}${rule('deny', 'publish', 'a')}`
      const server = await start(context, config)
      const client = await connect(server, 'c', { userName: given, password: `${given}'s own` })
      assert.equal(await client.publish('a', '', { qos: 1 }), 0)
    }
  })
})

suite('ACL rules', () => {
  test('a deny rule applies to a client id with a slash, and # includes system topics', async (context) => {
    const server = await start(
      context,
      `${rule('deny', 'publish', 'locked/%c/#')}${rule('deny', 'subscribe', '#', 'client_ids = ["reader"]')}`,
    )
    const client = await connect(server, 'line/7')
    assert.equal(await client.publish('locked/line/7/x', '', { qos: 1 }), REFUSED)
    assert.equal(await client.publish('locked/line/8', '', { qos: 1 }), 0)
    const reader = await connect(server, 'reader')
    assert.deepEqual(await reader.subscribe([{ filter: '$SYS/events/#', options: 0 }]), [REFUSED])
  })

  test('rules on $share/, $exclusive/ and $delayed/ govern the use of those prefixes', async (context) => {
    const config = [rule('deny', 'all', '$share/#'), rule('deny', 'all', '$exclusive/#'), rule('deny', 'all', '$delayed/#')]
    const server = await start(context, config.join(''))
    const client = await connect(server, 'c')
    const filters = ['$share/g/a', '$exclusive/a', 'a'].map((filter) => ({ filter, options: 1 }))
    assert.deepEqual(await client.subscribe(filters), [REFUSED, REFUSED, 1])
    assert.deepEqual([await client.publish('$delayed/1/a', '', { qos: 1 }), await client.publish('a', '', { qos: 1 })], [REFUSED, 0])
  })

  test('an exclusive subscription ends when its permission is revoked', async (context) => {
    const server = await start(context, '')
    const client = await connect(server, 'c', PERSISTENT)
    assert.deepEqual(await client.subscribe('$exclusive/a', 1), [1])
    await server.reload(rule('deny', 'subscribe', '$exclusive/#', 'client_ids = ["c"]'))
    assert.equal(await client.closeReason(), REFUSED)
    const back = await connect(server, 'c', PERSISTENT)
    const other = await connect(server, 'other')
    assert.deepEqual(await other.subscribe('$exclusive/a', 1), [1])
    await other.publish('a', 'for one', { qos: 1 })
    assert.deepEqual(await back.drain(), [])
  })
})

suite('session ownership', () => {
  const EXPIRY: Properties = [['sessionExpiry', 600]]
  const FOREIGN = 0x85

  test('neither another user nor an anonymous client can take over a connection or session', async (context) => {
    const config = `[security]\nallow_anonymous = true\n${users('ann', 'bob')}`
    const server = await start(context, config)
    const ann = await connect(server, 'meter', as('ann', PERSISTENT))
    await ann.subscribe('a', 1)
    const strangers = [{}, as('bob'), as('bob', PERSISTENT), { cleanStart: false, properties: EXPIRY }]
    for (const fields of strangers) assert.equal(await refusal(server, 'meter', fields), FOREIGN)
    assert.equal(await refusal(server, 'meter', { version: 4 }), 2)
    const writer = await connect(server, 'writer', as('bob'))
    await writer.publish('a', 'while connected', { qos: 1 })
    assert.equal((await ann.receive()).payload, 'while connected')
    ann.destroy()
    for (const fields of strangers) assert.equal(await refusal(server, 'meter', fields), FOREIGN)
    await writer.publish('a', 'while away', { qos: 1 })
    const back = await open(server, 'meter', as('ann', PERSISTENT))
    assert.equal((await back.next('connack')).sessionPresent, true)
    assert.equal((await back.receive()).payload, 'while away')
    await eventually(() => assert.match(server.stderr, /session of another user.*security\.bind_sessions/))
  })

  test("ownership survives a crash, and another user's clean start does not trigger the will", async (context) => {
    const directory = temporaryDirectory(context)
    const first = await ServerProcess.start({ directory, config: users('ann', 'bob'), context })
    const watcher = await connect(first, 'watcher', as('bob', PERSISTENT))
    await watcher.subscribe('wills/#', 1)
    const will = { topic: 'wills/meter', qos: 1, payload: 'gone', properties: [['willDelay', 500]] satisfies Properties }
    await connect(first, 'meter', as('ann', { ...PERSISTENT, will }))
    await first.kill()
    const server = await ServerProcess.start({ directory, config: users('ann', 'bob'), context })
    assert.equal(await refusal(server, 'meter', as('bob')), FOREIGN)
    const back = await connect(server, 'watcher', as('bob', PERSISTENT))
    assert.deepEqual(await back.drain(), [])
    const own = await open(server, 'meter', as('ann', PERSISTENT))
    assert.equal((await own.next('connack')).sessionPresent, true)
  })

  test('a client id is free once its session ends, its user is renamed, or ownership is not enforced', async (context) => {
    const server = await start(context, users('ann', 'bob'))
    const fleeting = await connect(server, 'fleeting', as('ann'))
    await fleeting.disconnect()
    await connect(server, 'fleeting', as('bob'))
    const own = await connect(server, 'renamed', as('ann', PERSISTENT))
    await own.subscribe('a', 1)
    await own.disconnect()
    await server.reload(users('anna', 'bob'))
    const renamed = await open(server, 'renamed', as('anna', PERSISTENT))
    assert.equal((await renamed.next('connack')).sessionPresent, true)
    assert.equal(await refusal(server, 'renamed', as('bob')), FOREIGN)
    await server.reload(`[security]\nbind_sessions = false\n${users('anna', 'bob')}`)
    await connect(server, 'renamed', as('bob'))
    assert.equal(await renamed.closeReason(), 0x8e)
  })

  test('a session created before any user existed belongs to the first user who resumes it', async (context) => {
    const server = await start(context, '')
    const before = await connect(server, 'meter', PERSISTENT)
    await before.disconnect()
    await server.reload(users('ann', 'bob'))
    const ann = await open(server, 'meter', as('ann', PERSISTENT))
    assert.equal((await ann.next('connack')).sessionPresent, true)
    assert.equal(await refusal(server, 'meter', as('bob')), FOREIGN)
  })

  test('a superuser can take over any session without changing its owner', async (context) => {
    const server = await start(context, `${users('ann', 'root')}superuser = true\n`)
    const ann = await connect(server, 'meter', as('ann', PERSISTENT))
    const root = await open(server, 'meter', as('root', PERSISTENT))
    assert.equal((await root.next('connack')).sessionPresent, true)
    assert.equal(await ann.closeReason(), 0x8e)
    await connect(server, 'meter', as('ann', PERSISTENT))
    assert.equal(await root.closeReason(), 0x8e)
    const cleaner = await connect(server, 'meter', as('root'))
    await cleaner.disconnect()
    const anew = await open(server, 'meter', as('ann', PERSISTENT))
    assert.equal((await anew.next('connack')).sessionPresent, false)
  })

  test("a deleted user's exclusive subscription no longer blocks the filter", async (context) => {
    const server = await start(context, users('ann', 'bob', 'cid'))
    const ann = await connect(server, 'a', as('ann', PERSISTENT))
    assert.deepEqual(await ann.subscribe('$exclusive/a', 1), [1])
    const bob = await connect(server, 'b', as('bob'))
    assert.deepEqual(await bob.subscribe('$exclusive/a', 1), [0x97])
    await server.reload(users('bob', 'cid'))
    assert.equal(await ann.closeReason(), REFUSED)
    assert.deepEqual(await bob.subscribe('$exclusive/a', 1), [1])
    const heir = await open(server, 'a', as('cid', PERSISTENT))
    assert.equal((await heir.next('connack')).sessionPresent, true)
    await bob.publish('a', 'for bob', { qos: 1 })
    assert.equal((await bob.receive()).payload, 'for bob')
    assert.deepEqual(await heir.drain(), [])
  })
})
