// SPDX-License-Identifier: Apache-2.0
// Payloads through the admin API and `ctl` of a real node: exact values, limits, and streams of callers that are deleted.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { RawClient } from '../raw-client.ts'
import { EXECUTABLE, ServerProcess, temporaryDirectory } from '../server-process.ts'

const EXACT = '{"id": 8121069193333309404,"temp":21.0,"far":12E45678}'

interface Page {
  readonly data: readonly { readonly topic: string }[]
  readonly meta: { readonly next?: string }
}

it('the admin API', async (context) => {
  const server = await ServerProcess.start({ context, directory: temporaryDirectory(context), settings: [`admin.password=${PASSWORD}`] })
  const api = await ConnectorApi.login(server.httpPort)
  const url = `http://127.0.0.1:${server.httpPort}`
  const key = `test:${await api.createKey('test', 'admin')}`
  const send = (path: string, body?: string | Buffer, token = key): Promise<Response> =>
    fetch(`${url}/api/v1${path}`, {
      headers: { authorization: `Bearer ${token}`, connection: 'close' },
      ...(body && { method: 'POST', body }),
    })
  const textOf = async (path: string, body?: string | Buffer): Promise<string> => (await send(path, body)).text()
  const { client } = await RawClient.connect(server.port, 'subscriber', { protocolVersion: 5 })
  context.after(() => client.destroy())
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 't', qos: 0 }] })
  await client.next('suback')
  const delivered = async (body: string): Promise<Buffer> => {
    assert.equal(await textOf('/publish', body), '')
    return (await client.next('publish')).payload as Buffer
  }
  const message = (members: string): string => `{"topic":"t","qos":1,"retain":true,"expiry":600,${members}}`

  await context.test('publishes what it shows, in every encoding', async () => {
    for (const bytes of [EXACT, '"quoted"', 'null', '\ufeff{}', '1\0', 'ä\n😀']
      .map((text) => Buffer.from(text))
      .concat(Buffer.of(0xff, 0))) {
      await delivered(message(`"payload":"${bytes.toString('hex')}","payloadEncoding":"hex"`))
      for (const form of ['auto', 'json', 'hex', 'base64'])
        assert.deepEqual(await delivered(await textOf(`/retained/t?payload=${form}`)), bytes)
    }
  })

  await context.test('keeps the digits of numbers, also in searches and in ctl', async () => {
    assert.equal(String(await delivered(message(`"payload": ${EXACT} `))), EXACT)
    for (const query of ['', '&order=newest']) assert.ok((await textOf(`/messages?topic=t&limit=1&payload=json${query}`)).includes(EXACT))
    for (const words of [
      ['retained', 'show', 't'],
      ['retained', 'list', '--output', 'json'],
    ]) {
      const ctl = await ServerProcess.run(['ctl', ...words, '--payload', 'json', '--url', url], EXECUTABLE, { ROBUSTMQ_TOKEN: key })
      assert.equal(await ctl.exited, 0, ctl.stderr)
      assert.match(ctl.stdout, /8121069193333309404.*21\.0.*12E45678/s)
    }
  })

  await context.test('publishes a large payload, and refuses its truncated excerpt', async () => {
    const bytes = Buffer.alloc(9 * 1024 * 1024 + 1, 'abcdefg')
    assert.ok(bytes.equals(await delivered(message(`"payload":"\\n${bytes.toString('base64')}","payloadEncoding":"base64"`))))
    assert.match(await textOf('/publish', await textOf('/retained/t')), /65536 bytes: it was truncated/)
  })

  await context.test('names the cause of a refusal', async () => {
    for (const [members, cause] of [
      ['"payload":"a,b!","payloadEncoding":"base64"', /expected base64/],
      ['"payload":"YQ==YQ==","payloadEncoding":"base64"', /expected base64/],
      ['"payload":"abc","payloadEncoding":"hex"', /expected hex/],
      ['"payload":"\\ud83d"', /valid Unicode/],
      ['"payload":"\xe4"', /UTF-8/],
      ['"payload":"\\"', /unexpected end/],
      ['"offset":9007199254740993', /would be rounded/],
      ['"properties":{"contentType":"\\u0000"}', /U\+0000/],
      [`"payload":${'['.repeat(100)}`, /100 levels/],
      [`"properties":[${'0,'.repeat(10_000)}0]`, /10000 JSON values/],
    ] as const)
      assert.match(await textOf('/publish', Buffer.from(message(members), 'latin1')), cause)
  })

  await context.test('ends a page of large messages early, and continues without a gap', async () => {
    const topics = Array.from({ length: 400 }, (_, at) => `page/${1000 + at}`)
    for (const [at, topic] of topics.entries()) {
      client.send({ cmd: 'publish', topic, payload: Buffer.alloc(65_536, 'a'), qos: 1, messageId: at + 1, retain: true, dup: false })
      await client.next('puback')
    }
    const read = async (path: string): Promise<Page> => (await api.ask('GET', `${path}&topic=page/%23&limit=1000`)) as Page
    assert.equal((await read('/messages?from=newest')).data.length, 256)
    const ctl = await ServerProcess.run(['ctl', 'messages', 'list', 'page/#', '--output', 'json', '--url', url], EXECUTABLE, {
      ROBUSTMQ_TOKEN: key,
    })
    assert.equal(await ctl.exited, 0, ctl.stderr)
    assert.equal(JSON.parse(ctl.stdout)[0].payload, 'a'.repeat(65_536))
    for (const path of ['/retained?payload=text', '/messages?from=earliest']) {
      const seen: string[] = []
      for (let page = await read(path); page.data.length > 0; page = await read(`${path}&after=${page.meta.next}`)) {
        assert.ok(page.data.length < topics.length)
        seen.push(...page.data.map(({ topic }) => topic))
        if (page.meta.next === undefined) break
      }
      assert.deepEqual(seen.sort(), topics)
    }
  })

  await context.test('sends nothing more to a deleted API key or operator', async () => {
    const login = { username: 'guest', password: PASSWORD }
    await api.ask('POST', '/operators', { ...login, role: 'operator' })
    const { token } = (await api.ask('POST', '/login', login)) as { readonly token: string }
    for (const [path, credentials] of [
      ['/operators/guest', token],
      ['/api-keys/test', key],
    ] as const) {
      const stream = await send('/events', undefined, credentials)
      assert.equal(stream.status, 200)
      await api.ask('DELETE', path)
      await (await RawClient.connect(server.port, path)).client.disconnect()
      assert.ok(!(await stream.text()).includes(path))
    }
  })
})
