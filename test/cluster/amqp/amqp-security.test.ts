// SPDX-License-Identifier: Apache-2.0
// Authentication, virtual hosts and permissions of AMQP clients.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { type ConfirmChannel, connect, credentials } from 'amqplib'
import { SignJWT } from 'jose'
import { Authority, readPair, withoutOpenssl } from '../certificates.ts'
import { until } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'
import { FrameClient } from './frame-client.ts'

const SECRET = 'the secret of the issuer, long enough'
const BODY = Buffer.from('body')
const BASE = `
[amqp]
virtual_hosts = ["shop", "closed"]
[[security.users]]
user_name = "billing"
password = "pw"
[[authentication.jwt]]
expiry_required = false
name = "tokens"
leeway = "0s"
secret = "${SECRET}"
`
const MANUAL = readFileSync(new URL('../../../../docs/protocols/amqp-permissions.md', import.meta.url), 'utf8')
const MANUAL_RULES = /## ACL rules.*?```toml\n(.*?)```/s.exec(MANUAL)?.[1]

const deny = (topic: string): string => `[[security.acl]]\npermission = "deny"\naction = "all"\ntopics = ["${topic}"]\n`
const tokenOf = (user: string, lifetime: string): Promise<string> =>
  new SignJWT({ sub: user }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime(lifetime).sign(Buffer.from(SECRET))

test('a node with users', { skip: withoutOpenssl }, async (context) => {
  const authority = new Authority(temporaryDirectory(context))
  const { cert, key } = authority.issue('server')
  const tlsPort = await freePort()
  const tls = [`tls.cert=${cert}`, `tls.key=${key}`, `tls.ca=${authority.cert}`, 'tls.verify_client=optional', 'tls.identity=cn']
  const node = await startAmqpNode(context, {
    config: BASE + deny('$amqp/closed') + MANUAL_RULES,
    settings: [...tls, `amqp.tls_port=${tlsPort}`, 'mqtt.tls_port=0', 'mqtt.wss_port=0'],
  })
  const login = (user: string, password: string, vhost = 'shop') =>
    connectAmqp({ url: `amqp://${user}:${password}@127.0.0.1:${node.amqpPort}/${vhost}` })
  const billing = await login('billing', 'pw')

  await context.test('accepts AMQPLAIN and EXTERNAL, and refuses wrong logins and virtual hosts', async () => {
    await (await connect(node.url, { credentials: credentials.amqplain('billing', 'pw') })).close()
    const external = { ca: readFileSync(authority.cert), credentials: credentials.external() }
    const certified = await connect(`amqps://127.0.0.1:${tlsPort}/shop`, { ...external, ...readPair(authority.issue('billing')) })
    await (await certified.createChannel()).assertQueue('billing.tls')
    await certified.close()
    await assert.rejects(connect(`amqps://127.0.0.1:${tlsPort}`, external), /EXTERNAL is not provided/)
    await assert.rejects(connect(node.url), /403.*wrong user name or password/)
    await assert.rejects(connect(node.url, { credentials: credentials.amqplain('billing', 'no') }), /403/)
    for (const vhost of ['unknown', 'closed']) await assert.rejects(login('billing', 'pw', vhost), /ConnectionClose|530/)
    await node.process.untilWritten('vhost unknown not found')
  })

  await context.test("applies the manual's rules", async () => {
    const channel = await openChannel(billing)
    await channel.assertExchange('billing', 'fanout')
    await channel.assertQueue('billing.eu.new', { deadLetterExchange: 'billing' })
    const { queue } = await channel.assertQueue('', { exclusive: true })
    await channel.bindQueue(queue, 'billing', '')
    channel.publish('billing', '', BODY, { userId: 'billing' })
    await channel.waitForConfirms()
    assert.notEqual(await channel.get(queue), false)
    const refusals: Readonly<Record<string, (channel: ConfirmChannel) => unknown>> = {
      "configure access to queue 'billingx'": (other) => other.assertQueue('billingx'),
      "configure access to queue 'billing/x'": (other) => other.deleteQueue('billing/x'),
      "configure access to exchange 'orders'": (other) => other.deleteExchange('orders'),
      "read access to queue 'a'": (other) => other.get('a'),
      "read access to queue 'b'": (other) => other.consume('b', () => {}),
      "read access to queue 'c'": (other) => other.purgeQueue('c'),
      "read access to queue 'd'": (other) => other.checkQueue('d'),
      "write access to queue 'e'": (other) => other.bindQueue('e', 'billing', ''),
      "read access to exchange 'amq.direct'": (other) => other.bindQueue(queue, 'amq.direct', ''),
      "write access to exchange 'amq.default'": (other) => other.sendToQueue(queue, BODY),
      "write access to exchange 'f'": (other) => other.assertQueue('billing.f', { deadLetterExchange: 'f' }),
      "write access to exchange 'g'": (other) => other.assertExchange('billing.g', 'direct', { alternateExchange: 'g' }),
      "user_id property set to 'root'": (other) => other.publish('billing', '', BODY, { userId: 'root' }),
    }
    for (const [text, attempt] of Object.entries(refusals)) {
      const other = await openChannel(billing)
      const [[error]] = await Promise.all([once(other, 'error'), Promise.allSettled([attempt(other)])])
      assert.match(error.message, new RegExp(text))
    }
  })

  await context.test('a new rule cancels consumers and stops publishers', async () => {
    const channel = await openChannel(billing)
    const events: unknown[] = []
    await channel.consume('billing.eu.new', (message) => events.push(message))
    await node.process.reload(BASE + deny('$amqp/shop/queue/billing.eu.new') + deny('$amqp/shop/exchange/billing') + MANUAL_RULES)
    await until(() => events.includes(null))
    channel.publish('billing', '', BODY)
    assert.equal((await once(channel, 'error'))[0].code, 403)
    await assert.rejects((await openChannel(billing)).deleteQueue('billing.eu.new'), /403/)
  })

  await context.test('a token ends its connection unless update-secret renews it', async () => {
    const token = await tokenOf('app', '4s')
    const [renewed, expiring] = [await login('app', token), await login('app', token)]
    await renewed.updateSecret(Buffer.from(await tokenOf('app', '1h')), 'refresh')
    assert.match((await once(expiring, 'close'))[0].message, /320.*expired/)
    await openChannel(renewed)
    renewed.updateSecret(Buffer.from(await tokenOf('other', '1h')), 'refresh').catch(() => {})
    assert.equal((await once(renewed, 'error'))[0].code, 530)
  })

  await context.test('update-secret also replaces a token that never expires', async () => {
    const connection = await login('app', await new SignJWT({ sub: 'app' }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET)))
    await connection.updateSecret(Buffer.from(await tokenOf('app', '1h')), 'refresh')
    const refused = once(connection, 'error').then(([{ code }]) => code)
    const updated = connection.updateSecret(Buffer.from(await tokenOf('other', '1h')), 'refresh').catch(() => refused)
    assert.equal(await Promise.race([refused, updated]), 530)
  })
})

test('behind a proxy, the real address decides whether a password needs TLS', async (context) => {
  const settings = ['amqp.proxy_protocol=true', 'amqp.plain_without_tls=false']
  const exposed = await ServerProcess.spawn({
    context,
    directory: temporaryDirectory(context),
    settings: [...settings, `amqp.port=${await freePort()}`],
  })
  assert.notEqual(await exposed.exited, 0)
  assert.match(exposed.stderr, /amqp\.proxy_protocol.*security\.allow_anonymous/s)

  const node = await startAmqpNode(context, { settings: [...settings, 'security.allow_anonymous=true'] })
  const openFrom = (address: string) => FrameClient.open(context, node.amqpPort, { proxyHeader: `PROXY TCP4 ${address} 127.0.0.1 1 2\r\n` })
  await openFrom('127.0.0.2')
  await assert.rejects(openFrom('192.0.2.7'), /was closed/)
  await node.process.untilWritten('amqp.plain_without_tls')
  assert.match(node.process.stderr, /192\.0\.2\.7/)
})
