// SPDX-License-Identifier: Apache-2.0
// S3 behaviour that the test server does not reproduce, and request addressing.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { AwsV4Signer } from 'aws4fetch'
import type { WebRequest, WebResponse } from '#base/port/backends'
import { regionOfHost, signS3 } from '#base/s3-signature'
import { flawByListing } from '#contract/client/object-flaw'
import type { Archive, PackStore } from '#contract/client/pack-store'
import { CryptoRandom, NodeBackends, NodeClock, NodeHashing } from '#runtime'
import { patientArchives } from '#storage'
import { Authority, withoutOpenssl } from '../../cluster/certificates.ts'
import { FaultProxy } from '../../cluster/fault-proxy.ts'
import { freePort, temporaryDirectory } from '../../cluster/server-process.ts'
import { failure, openStore, type Table } from './open-archives.ts'

const TABLE = { type: 's3', region: 'eu-west-1', bucket: 'plant', access_key: 'AKIA1', secret_key: 'hunter2' }
const FIRST = [{ offset: 0, length: 1 }]

const answer = (status: number, body = '', headers = {}): WebResponse => ({ status, headers, body: Buffer.from(body) })
const error = (status: number, code: string, more = '', headers = {}) =>
  answer(status, `<Error><Code>${code}</Code>${more}</Error>`, headers)
const page = (keys: readonly string[], more = '') =>
  answer(
    200,
    `<ListBucketResult>${more}${keys.map((key) => `<Contents><Key>${key}</Key><Size>1</Size></Contents>`).join('')}</ListBucketResult>`,
  )

/** No request leaves the process. The last answer is repeated. */
function scripted(context: TestContext, answers: readonly WebResponse[], table: Table = {}) {
  const requests: WebRequest[] = []
  const backends = new NodeBackends()
  const send = async (request: WebRequest): Promise<WebResponse> =>
    answers[Math.min(requests.push(request), answers.length) - 1] as WebResponse
  backends.web = () => ({ send, close: () => {} })
  return { requests, store: openStore(context, { ...TABLE, ...table }, { backends }) }
}

test('signatures match an independent implementation', async () => {
  const key = { accessKey: 'AKIA1', secretKey: 'se/cr+et', sessionToken: 'to/ken==', region: 'eu-west-1' }
  for (const path of ['/b/a.pack', "/b/d=1/ä (x)!'*+y", '/?prefix=a%2F%20%2A&list-type=2&continuation-token=1%2B%3D&a-b=']) {
    const url = new URL(`https://s3.example:9000${path}`)
    const ours = signS3(new NodeHashing(1), Date.UTC(2026, 0, 31, 9, 30), key, { method: 'GET', url, headers: { range: 'bytes=0-9' } })
    const keys = { accessKeyId: key.accessKey, secretAccessKey: key.secretKey, sessionToken: key.sessionToken, region: key.region }
    const request = { method: 'GET', url: url.href, headers: { range: 'bytes=0-9' }, allHeaders: true, datetime: '20260131T093000Z' }
    assert.equal(ours['authorization'], await new AwsV4Signer({ ...request, ...keys, service: 's3' }).authHeader(), path)
  }
})

test('the region is derived from the host name', () => {
  const regions = {
    'b.s3.eu-central-1.amazonaws.com': 'eu-central-1',
    's3-us-gov-west-1.amazonaws.com': 'us-gov-west-1',
    's3-fips.dualstack.us-east-2.amazonaws.com': 'us-east-2',
    's3.cn-north-1.amazonaws.com.cn': 'cn-north-1',
    'my-data-1.s3.amazonaws.com': 'us-east-1',
    's3-external-1.amazonaws.com': 'us-east-1',
    's3.us-west-004.backblazeb2.com': 'us-west-004',
    'a1.r2.cloudflarestorage.com': 'auto',
    minio: 'us-east-1',
  }
  for (const [host, region] of Object.entries(regions)) assert.equal(regionOfHost(host), region, host)
})

test('buckets use virtual-hosted or path-style addressing, and an upload carries both digests', async (context) => {
  const cases: readonly (readonly [Table, string])[] = [
    [{}, 'https://plant.s3.eu-west-1.amazonaws.com/a'],
    [{ url: 'https://plant.s3.eu-west-1.amazonaws.com' }, 'https://plant.s3.eu-west-1.amazonaws.com/a'],
    [{ bucket: 'plant.example' }, 'https://s3.eu-west-1.amazonaws.com/plant.example/a'],
    [{ url: 'http://minio.example:9000/', prefix: 'mq/' }, 'http://minio.example:9000/plant/mq/a'],
    [{ url: 'https://ceph.example', addressing: 'virtual' }, 'https://plant.ceph.example/a'],
  ]
  for (const [table, url] of cases) {
    const { store, requests } = scripted(context, [answer(200, '', { etag: '"1"' })], table)
    await store.put('a', [Buffer.from('pa'), Buffer.from('ck')])
    assert.equal(requests[0]?.url.href, url)
    assert.equal(requests[0].headers['content-md5'], createHash('md5').update('pack').digest('base64'))
    assert.equal(requests[0].headers['x-amz-content-sha256'], createHash('sha256').update('pack').digest('hex'))
  }
})

test('each refusal names its cause, and none passes for a missing object', async (context) => {
  const cases = [
    [error(503, 'SlowDown'), 'unreachable', /fewer requests/],
    [answer(429), 'unreachable', /fewer requests/],
    [answer(503), 'unreachable', /overloaded/],
    [error(400, 'BadDigest'), 'unreachable', /BadDigest/],
    [error(400, 'ClientDisconnect'), 'unreachable', /this time/],
    [error(400, 'CrcMismatch'), 'unreachable', /this time/],
    [error(400, 'KMS.ThrottlingException'), 'unreachable', /fewer requests/],
    [error(400, 'XMinioAdminBucketQuotaExceeded'), 'unreachable', /is full/],
    [error(507, 'XMinioStorageFull'), 'unreachable', /is full/],
    [error(401, 'Unauthorized'), 'configInvalid', /access_key/],
    [error(301, 'PermanentRedirect', '', { 'x-amz-bucket-region': 'us-west-2' }), 'configInvalid', /set region = "us-west-2"/],
    [error(400, 'AuthorizationHeaderMalformed', '<Region>us-west-2</Region>'), 'configInvalid', /set region = "us-west-2"/],
    [error(307, 'TemporaryRedirect', '<Endpoint>other.example</Endpoint>'), 'unreachable', /redirects to other.example/],
    [error(403, 'RequestTimeTooSkewed', '<ServerTime>2001-01-01T00:00:00Z</ServerTime>'), 'configInvalid', /clocks.*2001-01-01/],
    [error(400, 'ExpiredToken', '<Message>of hunter2</Message>'), 'configInvalid', /session_token has expired.*of …/],
    [answer(404, '<html>nginx</html>'), 'configInvalid', /not an S3 response/],
    [answer(200, '<html>log in</html>'), 'configInvalid', /not an S3 response/],
  ] as const
  const calls = cases.flatMap(([refusal, code, message]) => {
    const { store } = scripted(context, [refusal])
    return [store.put('a', []), store.read('a', FIRST), store.list('')].map((call) => failure(call, code, message))
  })
  await Promise.all(calls)
})

test("a single 503 is tolerated, and so is Google's 404 for deleting a missing object", async (context) => {
  const { store, requests } = scripted(context, [error(503, 'SlowDown'), error(404, 'NoSuchKey')])
  await store.remove(['a'])
  assert.equal(requests.length, 2)
})

test('a server that ignores ranges is not queried once per range, and a wrong range is rejected', async (context) => {
  const { store, requests } = scripted(context, [answer(200, '0123456789', { etag: '"1"' })])
  const ranges = Array.from({ length: 9 }, (_, offset) => ({ offset, length: 2 }))
  assert.equal((await store.read('a', ranges)).join(), '01,12,23,34,45,56,67,78,89')
  assert.ok(requests.length < ranges.length)
  await failure(store.read('a', [{ offset: 9, length: 2 }]), 'dataDamaged')
  const wrong = scripted(context, [answer(206, '01', { 'content-range': 'bytes 0-1/10' })])
  await failure(wrong.store.read('a', [{ offset: 4, length: 2 }]), 'unreachable', /another range/)
})

test('a large read resumes after each interruption', async (context) => {
  const piece = 256 * 1024
  const texts = [...'abcde'].map((letter) => letter.repeat(piece))
  const answers = texts.flatMap((text, at) => [
    answer(500),
    answer(206, text, { 'content-range': `bytes ${at * piece}-${(at + 1) * piece - 1}/*` }),
  ])
  const { store } = scripted(context, answers)
  assert.ok((await store.read('a', [{ offset: 0, length: 5 * piece }])).join() === texts.join(''))
})

test('listing continues through pages without archive objects', async (context) => {
  const more = '<IsTruncated>true</IsTruncated><NextContinuationToken>t+1=</NextContinuationToken>'
  const { store, requests } = scripted(context, [page([], more), page(['mq/a', 'mq/b/', 'mq/b/Foreign'], more), page(['mq/c'])], {
    prefix: 'mq',
  })
  assert.deepEqual(await store.list('', 'a'), [{ name: 'c', bytes: 1 }])
  assert.equal(requests[0]?.url.searchParams.get('start-after'), 'mq/a')
  assert.equal(requests[1]?.url.searchParams.get('continuation-token'), 't+1=')
})

test('a bucket that throttles for long is unreachable after three attempts', async (context) => {
  const proxy = await FaultProxy.open(context, await freePort())
  proxy.inject({ kind: 'answer', status: 503, code: 'SlowDown' })
  await failure(
    openStore(context, { ...TABLE, url: `http://127.0.0.1:${proxy.port}` }).put('a', [Buffer.alloc(1e6)]),
    'unreachable',
    /SlowDown/,
  )
  assert.equal(proxy.hits, 3)
})

test('a server with a private certificate is trusted only through the ca setting', { skip: withoutOpenssl }, async (context) => {
  const authority = new Authority(temporaryDirectory(context))
  const { cert, key } = authority.issue('s3')
  const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (_, response) => response.end(page([]).body))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close())
  const table = { ...TABLE, url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` }
  await failure(openStore(context, table).list(''), 'configInvalid', /certificate/)
  assert.deepEqual(await openStore(context, { ...table, ca: authority.cert }).list(''), [])
})

test('uploads ask for encryption in signed headers, and reads do not', async (context) => {
  const sse = 'x-amz-server-side-encryption'
  const table = { encryption: 'SSE-KMS', kms_key_id: 'alias/plant', bucket_key: 'false' }
  const answers = [answer(200, '', { etag: '"no-md5"', [sse]: 'aws:kms' }), answer(206, 'x', { 'content-range': 'bytes 0-0/1' })]
  const { requests, store } = scripted(context, answers, table)
  await store.put('a', [Buffer.from('x')])
  await store.read('a', FIRST)
  assert.deepEqual(
    requests.map(({ headers }) => Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith(sse)))),
    [{ [sse]: 'aws:kms', [`${sse}-aws-kms-key-id`]: 'alias/plant', [`${sse}-bucket-key-enabled`]: 'false' }, {}],
  )
  assert.match(requests[0]?.headers['authorization'] ?? '', /encryption;.*kms-key-id;.*bucket-key-enabled,/)
})

test('encryption that is incomplete, ignored or denied is an error', async (context) => {
  const put = (response: WebResponse) => scripted(context, [response], { encryption: 'sse-s3' }).store.put('a', [Buffer.from('x')])
  await failure(put(answer(200, '', { etag: '"1"' })), 'configInvalid', /stored a without confirming AES256/)
  await failure(put(error(400, 'KMS.DisabledException')), 'configInvalid', /KMS key must be enabled/)
  await failure(put(error(403, 'AccessDenied', '<Message>may not kms:Decrypt</Message>')), 'configInvalid', /kms:GenerateDataKey/)
  assert.throws(() => scripted(context, [], { kms_key_id: 'alias/plant' }), /kms_key_id.*sse-kms/s)
})

test('a storage class that cannot be read shows in listings and in errors', async (context) => {
  const row = (key: string, name: string) => `<Contents><Key>${key}</Key><Size>1</Size><StorageClass>${name}</StorageClass></Contents>`
  const listing = page([], row('a', 'GLACIER') + row('b', 'DEEP_ARCHIVE') + row('c', 'GLACIER_IR'))
  const { store } = scripted(context, [listing, error(403, 'InvalidObjectState')])
  const listed = await store.list('')
  const flaws = await Promise.all(listed.map((object) => flawByListing(store, object, object)))
  assert.deepEqual(flaws, ['cold', 'cold', undefined])
})

test('a restore waits for a server that throttles, but not for an address that has never responded', async (context) => {
  const said: string[] = []
  const patient = (store: PackStore) => {
    const archives = { all: () => [{ name: 'cold', store } as Archive], get: () => undefined }
    const ports = { clock: new NodeClock(), random: new CryptoRandom() }
    return patientArchives(ports, archives, (line) => said.push(line)).get('cold')?.store ?? assert.fail()
  }
  const throttled = scripted(context, [...Array(4).fill(error(503, 'SlowDown')), page(['a'])])
  assert.deepEqual(await patient(throttled.store).list(''), [{ name: 'a', bytes: 1 }])
  assert.match(said.join(), /asks for fewer requests .*; trying again for up to 10 minutes$/)
  await failure(patient(openStore(context, { ...TABLE, url: `http://127.0.0.1:${await freePort()}` })).list(''), 'unreachable')
})
