// SPDX-License-Identifier: Apache-2.0
// Where a user of RabbitMQ would expect something else, the broker says so when it happens.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { ServerProcess } from '../server-process.ts'
import { connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'

test('notices for users of RabbitMQ', async (context) => {
  const password = `admin.password=${PASSWORD}`
  const node = await startAmqpNode(context, { settings: [password] })
  const api = await ConnectorApi.login(node.process.httpPort)
  const channel = await openChannel(await connectAmqp(node))
  const logged = (pattern: RegExp) => until(() => pattern.test(node.process.stderr))
  const ctl = async (line: string) => {
    const run = await ServerProcess.run(['ctl', ...line.split(' '), '--set', `http_port=${api.port}`, '--set', password])
    assert.equal(await run.exited, 0, run.stderr)
    return run
  }
  const sendAs = async (role: string, path: string, init: RequestInit = {}) => {
    const authorization = `Basic ${btoa(`${role}-key:${await api.createKey(`${role}-key`, role)}`)}`
    return await fetch(`http://127.0.0.1:${api.port}/api/v1${path}`, {
      ...init,
      headers: { authorization, 'content-type': 'application/json' },
    })
  }
  const answer = async (...request: Parameters<ConnectorApi['ask']>) => JSON.stringify(await api.ask(...request))

  await context.test('an argument that has no effect', async () => {
    assert.match(
      (await ctl('queues create short max-length=5')).stderr,
      /warning: .*'max-length' has no effect; did you mean 'x-max-length'/,
    )
    assert.doesNotMatch(await answer('POST', '/amqp/queues', { name: 'right', arguments: { 'x-max-length': 5 } }), /effects/)
    const exchange = { name: 'e', type: 'topic', arguments: { 'x-alternate-exchange': 'a', owner: 'me' } }
    assert.match(await answer('POST', '/amqp/exchanges', exchange), /'owner' has no effect".*mean 'alternate-exchange'/)
    assert.match(await answer('POST', '/amqp/definitions', { queues: [{ name: 'i', arguments: { 'x-expire': 1 } }] }), /mean 'x-expires'/)
    await channel.assertQueue('transient', { durable: false, arguments: { messageTtl: 5 } })
    await logged(/misspelled argument.*transient.*x-message-ttl/)
  })

  await context.test('a dead-letter or alternate exchange that does not exist', async () => {
    const warningOf = async (line: string) => (await ctl(line)).stderr
    assert.match(await warningOf('queues create typo x-dead-letter-exchange=daed'), /warning: .*exchange 'daed' .* not exist.*discarded/)
    const exchange = { name: 'first', type: 'direct', arguments: { 'alternate-exchange': 'none' } }
    assert.match(await answer('POST', '/amqp/exchanges', exchange), /alternate exchange 'none' .* not exist/)
    const policy = { pattern: '^nothing', definition: { 'dead-letter-exchange': 'daed', 'alternate-exchange': 'first' } }
    assert.deepEqual((await answer('PUT', '/amqp/policies/typo', policy)).match(/'\w+'(?= in vhost '\/' does not exist)/g), ["'daed'"])
    assert.doesNotMatch(await answer('POST', '/amqp/queues', { name: 'retry', arguments: { 'x-dead-letter-exchange': '' } }), /effects/)
  })

  await context.test('an import reads a priority in any notation', async () => {
    const policies = ['1.0', '2e1'].map((text) => `{"name":"${text}","pattern":"^p","priority":${text},"definition":{"max-length":5}}`)
    const response = await sendAs('admin', '/amqp/definitions', { method: 'POST', body: `{"policies":[${policies}]}` })
    assert.equal(response.status, 200, await response.text())
    assert.match(await answer('GET', '/amqp/policies/1.0'), /"priority":1,/)
    assert.match(await answer('GET', '/amqp/policies/2e1'), /"priority":20,/)
  })

  await context.test('a message that is requeued beyond the default delivery limit', async () => {
    await channel.assertQueue('poison', { arguments: { 'x-queue-type': 'quorum' } })
    channel.sendToQueue('poison', Buffer.from('x'))
    for (let count = 0; count < 21; count++) channel.nack(await until(() => channel.get('poison')))
    await logged(/keeps being requeued.*delivery-limit.*poison.*21/)
    await until(() => channel.get('poison', { noAck: true }))
  })

  await context.test('the first and the last permission of a user', async () => {
    await api.ask('POST', '/users', { username: 'ann', password: 'secret', allowAnonymous: true })
    assert.match(await answer('PUT', '/amqp/topic-permissions/ann/e?dryRun=true', { write: '', read: '' }), /becomes restricted/)
    assert.match((await ctl('permissions put ann a b c')).stderr, /'ann' becomes restricted.*MQTT/)
    assert.match((await ctl('permissions delete ann')).stderr, /stays restricted.*permissions lift/)
  })

  await context.test('an export has the hashes from RabbitMQ on request, and names the other users', async () => {
    const hash = Buffer.concat([Buffer.from('salt'), createHash('sha256').update('saltpw').digest()]).toString('base64')
    const bob = { name: 'bob', tags: [], password_hash: hash, hashing_algorithm: 'rabbit_password_hashing_sha256' }
    await api.ask('POST', '/amqp/definitions', { users: [bob] })
    const plain = await answer('GET', '/amqp/definitions?users=true')
    assert.ok(!plain.includes(hash) && plain.includes('--password-hashes'), plain)
    const { stdout, stderr } = await ctl('definitions export --password-hashes')
    assert.deepEqual(JSON.parse(stdout).users, [{ name: 'ann', tags: [] }, bob])
    assert.match(stderr, /no password is exported for 1 user \('ann'\)/)
    assert.equal((await sendAs('operator', '/amqp/definitions?passwordHashes=true')).status, 403)
  })

  await context.test('a non-durable queue that has survived a restart', async () => {
    await node.process.kill()
    await node.restart()
    await logged(/non-durable queues.*survive restarts.*'transient'/)
  })
})
