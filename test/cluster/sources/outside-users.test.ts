// SPDX-License-Identifier: Apache-2.0
// External authentication on a real node: per-listener sources, token expiry, runtime changes and redaction of secrets.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Client } from '../../conformance/harness/client.ts'
import type { ConnectFields } from '../../conformance/harness/wire.ts'
import { eventually } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const EXECUTABLE = fileURLToPath(new URL('../../../roles/robustmq.cjs', import.meta.url))
const SECRET = 'the secret of the issuer'
const BEARER = 'Bearer only-for-the-service'

function tokenOf(claims: object, secret = SECRET): string {
  const [head, body] = [{ alg: 'HS256' }, { exp: Date.now() / 1000 + 3600, mqtt: {}, ...claims }].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  )
  return `${head}.${body}.${createHmac('sha256', secret).update(`${head}.${body}`).digest('base64url')}`
}

async function connect(port: number, clientId: string, fields: ConnectFields): Promise<{ client: Client; code: number }> {
  const client = await Client.open(port, fields.version ?? 5)
  return { client, code: (await client.connect({ clientId, ...fields })).reasonCode }
}

/** Starts an authentication service that hangs while `isSilent`. Resolves with its address. */
async function service(context: TestContext): Promise<{ url: string; isSilent: boolean; authorization: unknown }> {
  const state = { url: '', isSilent: false, authorization: undefined as unknown }
  const server = createServer((request, response) => {
    state.authorization = request.headers.authorization
    request.resume()
    if (!state.isSilent) response.end(JSON.stringify({ result: 'allow', publish: ['will/#', 'later'] }))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => {
    server.close()
    server.closeAllConnections()
  })
  state.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  return state
}

suite('external authentication', () => {
  test('a client that cannot be authenticated within connect_timeout gets Server Unavailable', async (context) => {
    const slow = await service(context)
    slow.isSilent = true
    const config = `[mqtt]\nconnect_timeout = "1s"\n[[authentication.http]]\nname = "slow"\nurl = "${slow.url}"\ntimeout = "1m"\n`
    const server = await ServerProcess.start({ directory: temporaryDirectory(context), config, context })
    const codes = ([4, 5] as const).map(async (version) => (await connect(server.port, `v${version}`, { version, userName: 'a' })).code)
    assert.deepEqual(await Promise.all(codes), [3, 0x88])
  })

  test('each listener uses its own sources, and a hung source blocks no other', async (context) => {
    const staff = await service(context)
    const port = await freePort()
    const config = (secret: string): string => `
[[security.users]]
user_name = "root"
password = "root's own"
superuser = true
[security]
acl_default = "deny"
[[authentication.http]]
name = "staff"
url = "${staff.url}"
authorization = "${BEARER}"
timeout = "5s"
connections = 1
[[authentication.jwt]]
name = "devices"
secret = "${secret}"
leeway = "0s"
rights_claim = "mqtt"
[authentication]
sources = ["users", "staff"]
[[listener]]
name = "devices"
transport = "tcp"
port = ${port}
sources = ["devices"]
`
    const settings = ["admin.password=the admin's own"]
    const server = await ServerProcess.start({ directory: temporaryDirectory(context), config: config(SECRET), settings, context })
    const root = await connect(server.port, 'root', { userName: 'root', password: "root's own" })
    assert.equal(root.code, 0)
    await root.client.subscribe('#', 1)

    // The will and the delayed message come due after the connection's permissions are gone.
    const ann = await connect(server.port, 'ann', { userName: 'ann', password: 'any', will: { topic: 'will/ann', payload: 'gone' } })
    assert.deepEqual([ann.code, staff.authorization], [0, BEARER])
    assert.deepEqual(
      [await ann.client.publish('other', '', { qos: 1 }), await ann.client.publish('$delayed/1/later', 'late', { qos: 1 })],
      [0x87, 0],
    )
    ann.client.destroy()
    assert.deepEqual([(await root.client.receive()).payload, (await root.client.receive()).payload].sort(), ['gone', 'late'])

    staff.isSilent = true
    const hung = Array.from({ length: 8 }, (_, at) => connect(server.port, `hung${at}`, { userName: `eve${at}`, password: 'any' }))
    const expirySeconds = Math.ceil(Date.now() / 1000) + 4
    const rights = { publish: ['of/%u'] }
    const [brief, persistent, refused, wrongWay] = await Promise.all([
      connect(port, 'brief', { password: tokenOf({ sub: 'meter', exp: expirySeconds, mqtt: rights }) }),
      connect(port, 'lasting', { userName: 'x', password: tokenOf({ sub: 'meter' }), version: 4 }),
      connect(port, 'root2', { userName: 'root', password: "root's own" }),
      connect(server.port, 'root3', { userName: 'root', password: "root's own" }),
    ])
    assert.deepEqual([brief.code, persistent.code, refused.code, wrongWay.code], [0, 0, 0x86, 0])
    assert.deepEqual(
      [await brief.client.publish('of/meter', '', { qos: 1 }), await brief.client.publish('of/x', '', { qos: 1 })],
      [0, 0x87],
    )
    assert.equal(await brief.client.closeReason(), 0xa0, 'a client goes with its token')
    assert.ok(Date.now() / 1000 >= expirySeconds)
    for (const { code } of await Promise.all(hung)) assert.equal(code, 0x88)
    await eventually(() =>
      assert.equal(server.stderr.match(/password could not be checked/g)?.length, 2, 'one line of the source, one for all clients'),
    )

    await server.reload(config('another secret of the issuer'))
    await persistent.client.untilClosed()
    assert.equal((await connect(port, 'old', { password: tokenOf({ sub: 'meter' }) })).code, 0x86)
    assert.equal((await connect(port, 'new', { password: tokenOf({ sub: 'meter' }, 'another secret of the issuer') })).code, 0)

    const api = async (path: string, init: RequestInit): Promise<string> =>
      (await fetch(`http://127.0.0.1:${server.httpPort}/api/v1${path}`, init)).text()
    const json = { 'content-type': 'application/json' }
    const login = await api('/login', {
      method: 'POST',
      headers: json,
      body: JSON.stringify({ username: 'admin', password: "the admin's own" }),
    })
    const shown = await api('/config', { headers: { authorization: `Bearer ${(JSON.parse(login) as { token: string }).token}` } })
    assert.match(shown, /authentication\.jwt\[0\]\.secret/)
    assert.doesNotMatch(shown + server.stderr + server.stdout, /secret of the issuer|only-for-the-service/)
  })

  test('--print-config redacts secrets, also in error messages', () => {
    const row = { name: 'a', url: 'postgresql://u:hidden@h/d', query: 'SELECT * FROM t WHERE name = %u' }
    const run = (rows: object): string => {
      const { stdout, stderr } = spawnSync(process.execPath, [
        EXECUTABLE,
        '--print-config',
        '--set',
        `authentication.sql=${JSON.stringify(rows)}`,
      ])
      return `${stdout}${stderr}`
    }
    assert.match(run([row]), /\[\[authentication\.sql\]\]/)
    for (const rows of [
      [row],
      [{ ...row, query: "SELECT 1 WHERE name = '%u'" }],
      [{ ...row, url: 'hidden' }],
      [row, row],
      [{ ...row, urll: 'hidden' }],
    ])
      assert.doesNotMatch(run(rows), /hidden/)
  })
})
