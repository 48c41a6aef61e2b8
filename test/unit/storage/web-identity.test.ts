// SPDX-License-Identifier: Apache-2.0
// Archives and the S3 sink with a web identity, against a local server that plays STS and S3.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { checkS3Credentials } from '#base/s3-credentials'
import { NodeClock } from '#runtime'
import { schemaOf } from '../../../src/connector/definition/definition.ts'
import { S3_SINK } from '../../../src/connector/sink/files/s3-sink.ts'
import { until } from '../../cluster/eventually.ts'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { openSink, recordAt } from '../../cluster/sinks/open-sink.ts'
import { failure, openStore } from './open-archives.ts'

const ROLE = 'arn:aws:iam::123456789012:role/plant'
const MINUTE_MS = 60_000

type Reply = readonly [status: number, body: string]

const error = (status: number, code: string, message = ''): Reply => [
  status,
  `<Error><Code>${code}</Code><Message>${message}</Message></Error>`,
]

class MockCloud {
  nowMs = Date.now()
  stsFailure: Reply | undefined
  isRevoked = (_key: string): boolean => false
  readonly exchanges: Record<string, string>[] = []
  /** The access key and session token of each accepted upload. */
  readonly uploads: string[] = []
  #issued = 0

  reply({ method, headers }: IncomingMessage, body: string): Reply {
    if (method === 'POST') return this.#exchange(body)
    const key = /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1] ?? ''
    if (this.isRevoked(key)) return error(403, 'AccessDenied', `for ${headers['x-amz-security-token']}`)
    this.uploads.push(`${key} ${headers['x-amz-security-token']}`)
    return [200, '']
  }

  #exchange(body: string): Reply {
    this.exchanges.push(Object.fromEntries(new URLSearchParams(body)))
    if (this.stsFailure !== undefined) return this.stsFailure
    const n = ++this.#issued
    const key = `<AccessKeyId>ASIA${n}</AccessKeyId><SecretAccessKey>secret-${n}</SecretAccessKey><SessionToken>session-${n}</SessionToken>`
    return [200, `<Credentials>${key}<Expiration>${new Date(this.nowMs + 60 * MINUTE_MS).toISOString()}</Expiration></Credentials>`]
  }
}

async function setUp(context: TestContext) {
  const cloud = new MockCloud()
  const server = createServer((request, response) => {
    void text(request).then((received) => {
      const [status, body] = cloud.reply(request, received)
      response.writeHead(status, { etag: '"1"' }).end(body)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const tokenFile = join(temporaryDirectory(context), 'token')
  writeFileSync(tokenFile, 'first+token\n', { mode: 0o444 })
  const clock = new NodeClock()
  clock.realtime = () => cloud.nowMs
  const identity = { web_identity_token_file: '${env:AWS_WEB_IDENTITY_TOKEN_FILE}', role_arn: '${env:AWS_ROLE_ARN}', sts_url: url }
  const environment = { AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile, AWS_ROLE_ARN: ROLE }
  const store = openStore(context, { type: 's3', url, bucket: 'plant', ...identity }, { clock, environment })
  return { cloud, url, tokenFile, put: () => store.put('pack', [Buffer.from('x')]) }
}

test('requests share one exchange, and renewal uses the rotated token and outlasts an STS outage', async (context) => {
  const { cloud, tokenFile, put } = await setUp(context)
  await Promise.all([put(), put(), put()])
  assert.deepEqual(cloud.exchanges, [
    {
      Action: 'AssumeRoleWithWebIdentity',
      Version: '2011-06-15',
      RoleSessionName: 'robustmq',
      RoleArn: ROLE,
      WebIdentityToken: 'first+token',
    },
  ])
  assert.deepEqual(cloud.uploads, Array(3).fill('ASIA1 session-1'))

  rmSync(tokenFile)
  writeFileSync(tokenFile, 'second')
  cloud.stsFailure = error(503, 'ServiceUnavailable')
  cloud.nowMs += 31 * MINUTE_MS
  await put()
  assert.equal(cloud.uploads.at(-1), 'ASIA1 session-1')
  await until(() => cloud.exchanges[1]?.['WebIdentityToken'] === 'second')

  cloud.nowMs += 30 * MINUTE_MS
  await failure(put(), 'unreachable', /STS issued no credentials \(503 ServiceUnavailable\)/)
  cloud.stsFailure = undefined
  await put()
  cloud.isRevoked = (key) => key === 'ASIA2'
  await put()
  assert.deepEqual(cloud.uploads.slice(-2), ['ASIA2 session-2', 'ASIA3 session-3'])
  cloud.isRevoked = () => true
  await failure(put(), 'configInvalid', /AccessDenied for …/)
})

test('errors name their cause, and not the token', async (context) => {
  const { cloud, tokenFile, put } = await setUp(context)
  cloud.stsFailure = error(400, 'InvalidIdentityToken', 'bad first+token')
  await failure(put(), 'configInvalid', /trust policy \(400 InvalidIdentityToken bad …\)/)
  cloud.stsFailure = [200, '<html></html>']
  await failure(put(), 'configInvalid', /check sts_url/)
  rmSync(tokenFile)
  await failure(put(), 'configInvalid', /web_identity_token_file: .*ENOENT/)
  assert.deepEqual(cloud.uploads, [])
})

test('the sink reads a read-only token through the secrets directory, and from nowhere else', async (context) => {
  const { cloud, url, tokenFile } = await setUp(context)
  const dataPath = temporaryDirectory(context)
  mkdirSync(join(dataPath, 'secrets'))
  symlinkSync(tokenFile, join(dataPath, 'secrets/aws'))
  const settings = { url: `${url}/plant`, sts_url: url, role_arn: ROLE, web_identity_token_file: 'aws' }
  const sink = await openSink(context, S3_SINK, settings, dataPath)
  assert.deepEqual(await sink.write([recordAt(1)]), { kind: 'done' })
  assert.deepEqual([cloud.exchanges[0]?.['WebIdentityToken'], cloud.uploads], ['first+token', ['ASIA1 session-1']])
  assert.throws(() => S3_SINK.schema.parse({ ...settings, web_identity_token_file: tokenFile }), /mount or link the token there/)
})

test('settings give either a key or a complete web identity', () => {
  const blamed = (keys: string, url?: string) => checkS3Credentials((key) => keys.includes(key), url).map(({ path }) => path)
  assert.deepEqual(blamed('role_arn'), ['access_key', 'secret_key', 'role_arn'])
  assert.deepEqual(blamed('web_identity_token_file access_key'), ['access_key', 'role_arn'])
  assert.deepEqual(blamed('web_identity_token_file role_arn'), [])
  assert.deepEqual(blamed('web_identity_token_file role_arn', 'https://minio.example'), ['sts_url'])
  const connector = { type: 's3', filter: '#', url: 'https://minio.example/plant', access_key: 'AKIA1' }
  assert.deepEqual(
    schemaOf(connector)
      ?.safeParse(connector)
      .error?.issues.map(({ path }) => path),
    [['secret_key']],
  )
})
