// SPDX-License-Identifier: Apache-2.0
// AWS's providers against a local server that plays instance metadata, the Pod Identity agent and S3. The endpoints are set before any
// test runs and never unset, so that no request can reach a real metadata service.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { devNull } from 'node:os'
import { join } from 'node:path'
import { after, beforeEach, type TestContext, test } from 'node:test'
import { AllowedHosts } from '#base/allowed-hosts'
import type { Ports } from '#base/port/ports'
import { NodeBackends, NodeSources } from '#runtime'
import { tenantPorts, tenantTimers } from '../../../roles/wiring/tenant-ports.ts'
import { readDefinition } from '../../../src/connector/definition/definition.ts'
import { S3_SINK } from '../../../src/connector/sink/files/s3-sink.ts'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { openSink, recordAt } from '../../cluster/sinks/open-sink.ts'
import { failure, openStore, type Table } from './open-archives.ts'

const SSE = 'x-amz-server-side-encryption'

type Reply = readonly [status: number, body: string]

class MockCloud {
  failure: Reply | undefined
  revoked = ''
  /** The token with which each key was fetched. */
  readonly fetches: unknown[] = []
  readonly uploads: string[] = []

  reply({ url: path = '', headers }: IncomingMessage): Reply {
    if (path.startsWith('/plant/')) {
      const key = /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1]
      if (key === this.revoked) return [400, '<Error><Code>ExpiredToken</Code></Error>']
      this.uploads.push([key, headers['x-amz-security-token'], headers[SSE]].join(' ').trim())
      return [200, '']
    }
    if (path === '/latest/api/token') return [200, 'imds-token']
    if (path.endsWith('/security-credentials/')) return [200, 'plant-role']
    const n = this.fetches.push(headers['x-aws-ec2-metadata-token'] ?? headers.authorization)
    const key = { AccessKeyId: `ASIA${n}`, SecretAccessKey: 'secret', Token: `session-${n}`, Expiration: new Date(Date.now() + 3_600_000) }
    return this.failure ?? [200, JSON.stringify(key)]
  }
}

let cloud = new MockCloud()
const server = createServer((request, response) => {
  const [status, body] = cloud.reply(request)
  response.writeHead(status, { etag: '"1"', [SSE]: 'AES256' }).end(body)
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
Object.assign(process.env, {
  AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
  AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/v1/credentials`,
  AWS_CONFIG_FILE: devNull,
  AWS_SHARED_CREDENTIALS_FILE: devNull,
})
after(() => server.close().closeAllConnections())
beforeEach(() => {
  cloud = new MockCloud()
})

function uploader(context: TestContext, table: Table): () => Promise<void> {
  const store = openStore(context, { type: 's3', url, bucket: 'plant', ...table })
  return () => store.put('pack', [Buffer.from('x')])
}

test('uploads share one key of the instance role, until S3 rejects it', async (context) => {
  const put = uploader(context, { node_role: 'instance' })
  await Promise.all([put(), put()])
  cloud.revoked = 'ASIA1'
  await put()
  assert.deepEqual(cloud.fetches, ['imds-token', 'imds-token'])
  assert.deepEqual(cloud.uploads, ['ASIA1 session-1', 'ASIA1 session-1', 'ASIA2 session-2'])
})

test('a sink encrypts with Pod Identity, and follows the rotated token', async (context) => {
  const tokenFile = join(temporaryDirectory(context), 'token')
  process.env['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'] = tokenFile
  context.after(() => delete process.env['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'])
  const sink = await openSink(context, S3_SINK, { url: `${url}/plant`, node_role: 'container', encryption: 'sse-s3' })
  for (const token of ['first', 'second']) {
    writeFileSync(tokenFile, token)
    assert.deepEqual(await sink.write([recordAt(1)]), { kind: 'done' })
    cloud.revoked = 'ASIA1'
  }
  assert.deepEqual(cloud.fetches, ['first', 'second'])
  assert.deepEqual(cloud.uploads, ['ASIA1 session-1 AES256', 'ASIA2 session-2 AES256'])
})

test('failures name their cause without the response, and are retried', async (context) => {
  for (const [node_role, reply, reason] of [
    ['instance', [404, ''], /has no IAM role/],
    ['instance', [200, '{"SecretAccessKey":hunter2}'], /not JSON$/],
    ['container', [200, '{"SecretAccessKey":hunter2}'], /not JSON$/],
    ['container', [400, '{"Code":"AccessDenied"}'], /400 \(AccessDenied\)/],
  ] as const) {
    const sink = await openSink(context, S3_SINK, { url: `${url}/plant`, node_role })
    cloud.failure = reply
    const outcome = await sink.write([recordAt(1)])
    assert.match(outcome.kind === 'retry' ? outcome.reason : outcome.kind, reason)
    cloud.failure = undefined
    assert.deepEqual(await sink.write([recordAt(1)]), { kind: 'done' })
  }
})

test('the role is used only on request', async (context) => {
  assert.throws(() => uploader(context, {}), /unless node_role/)
  assert.throws(() => uploader(context, { node_role: 'instance', access_key: 'AKIA1' }), /together with node_role/)
  process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
  context.after(() => delete process.env['AWS_EC2_METADATA_DISABLED'])
  await failure(uploader(context, { node_role: 'instance' })(), 'configInvalid', /AWS_EC2_METADATA_DISABLED/)
  assert.deepEqual(cloud.fetches, [])
})

test("a connector gets the role only below a granted URL, and a tenant's never", async () => {
  const stores = { disk: { open: () => assert.fail() }, environment: { CONNECTOR_ROLE_URLS: `${url}/other/, ${url}/plant` } }
  const define = (path: string, more = {}) =>
    readDefinition(
      'c',
      { type: 's3', filter: '#', url: url + path, node_role: 'instance' },
      { ...stores, allowedHosts: undefined, ...more },
    )
  for (const path of ['/plant', '/plant/a/', '/other']) await define(path)
  for (const path of ['/plants', '/plant/../cold', '/plant/..%2Fcold']) await assert.rejects(define(path), /CONNECTOR_ROLE_URLS/)
  await assert.rejects(define('/plant', { environment: {} }), /lists no URL/)
  await assert.rejects(define('/plant', { allowedHosts: () => new AllowedHosts(['127.0.0.1']) }), /cannot use the node's role/)
  const node = { backends: new NodeBackends(), sources: new NodeSources(), clock: {} } as unknown as Ports
  const { backends } = tenantPorts(
    { ports: node, timers: tenantTimers(node.clock) },
    'acme',
    () => false,
    () => ['127.0.0.1'],
  )
  assert.throws(() => backends?.nodeRole('instance'), /a tenant cannot/)
})
