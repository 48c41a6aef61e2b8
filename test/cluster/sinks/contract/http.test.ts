// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { S3_SINK } from '../../../../src/connector/sink/files/s3-sink.ts'
import { HTTP_SINK } from '../../../../src/connector/sink/http/http-sink.ts'
import { temporaryDirectory } from '../../server-process.ts'
import { openSink, recordAt } from '../open-sink.ts'
import { type Arrived, CONTENT_TYPES } from './messages.ts'
import type { DevicePayload } from './payloads.ts'
import { behindRateLimiter } from './rate-limiter.ts'
import { destinationsOf, type Envelope, enveloped, messageIn, parseDigits } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

async function listen(context: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close().closeAllConnections())
  return (server.address() as AddressInfo).port
}

const BODIES = {
  'arrays of messages': {
    settings: { array: true },
    poisonStatus: 500,
    expected: enveloped,
    read: (body: Buffer) => parseDigits<Envelope[]>(body.toString()).map(messageIn),
    route: /^`http` and/,
  },
  'bare payloads': {
    settings: { body: '${payload}' },
    poisonStatus: 422,
    expected: ({ bytes }: DevicePayload) => bytes,
    read: (payload: Buffer, type?: string) => [{ payload, contentType: CONTENT_TYPES.find((known) => known === type) }],
    route: /bare payload/,
  },
}

for (const [title, { settings, poisonStatus, expected, read, route }] of Object.entries(BODIES))
  test(`the HTTP sink keeps the contract with ${title}`, async (context) => {
    const received: { readonly path: string | undefined; readonly body: Buffer; readonly type: string | undefined }[] = []
    const server = createServer((request, response) => {
      const answer = (body: Buffer): void => {
        if (body.includes('poison')) response.statusCode = poisonStatus
        else received.push({ path: request.url, body, type: request.headers['content-type'] })
        response.end()
      }
      buffer(request).then(answer, () => response.destroy())
    })
    const { destination, messages } = destinationsOf(({ name, port }) => ({
      settings: { url: `http://127.0.0.1:${port}/${name}`, ...settings },
      read: async () =>
        received.filter(({ path }) => path === `/${name}`).flatMap(({ body, type }): readonly Arrived[] => read(body, type)),
    }))
    await sinkContract(context, {
      type: HTTP_SINK,
      port: await listen(context, server),
      destination,
      messages: (options) => ({ ...messages(options), route }),
      expected,
      deduplicates: false,
      shortTimeout: { timeout: '1s' },
      columns: { omitted: 'a webhook has no schema' },
      poison: (options) => ({ ...destination(options), payload: 'poison', reason: new RegExp(String(poisonStatus)) }),
      throttled: behindRateLimiter(context, destination),
      falseSuccess: { omitted: 'a webhook may acknowledge with any body' },
    })
  })

test('a private certificate is accepted only with ca, and only for its host name', async (context) => {
  const directory = temporaryDirectory(context)
  const command = 'req -x509 -newkey ed25519 -nodes -keyout key.pem -out cert.pem -subj /CN=sink -addext subjectAltName=IP:127.0.0.1'
  execFileSync('openssl', command.split(' '), { cwd: directory, stdio: 'ignore' })
  const [key, ca] = ['key.pem', 'cert.pem'].map((name) => readFileSync(join(directory, name), 'utf8'))
  const port = await listen(
    context,
    createTlsServer({ key, cert: ca }, (_request, response) => response.writeHead(200, { etag: '"1"' }).end()),
  )
  for (const [type, login] of [
    [HTTP_SINK, {}],
    [S3_SINK, { access_key: 'a', secret_key: 'b' }],
  ] as const) {
    const kindAt = async (host: string, trust: object): Promise<string> =>
      (await (await openSink(context, type, { url: `https://${host}:${port}/in`, ...login, ...trust })).write([recordAt(1)])).kind
    assert.deepEqual(
      [await kindAt('127.0.0.1', { ca }), await kindAt('127.0.0.1', {}), await kindAt('localhost', { ca })],
      ['done', 'blocked', 'blocked'],
    )
  }
})
