// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { WebRequest } from '#base/port/backends'
import { NodeBackends } from '#runtime'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { configOf, failure, openArchives, openStore, storeOf } from './open-archives.ts'

const S3 = { type: 's3', url: 'http://s3.example', bucket: 'plant', access_key: '${env:KEY}', secret_key: 'hunter2' }

function backendsThat(send: (request: WebRequest) => Promise<number>): NodeBackends {
  const backends = new NodeBackends()
  backends.web = () => ({ send: async (request) => ({ status: await send(request), headers: {}, body: Buffer.alloc(0) }), close: () => {} })
  return backends
}

test('a reload adds, changes and removes archives', async (context) => {
  const [first, second] = [temporaryDirectory(context), temporaryDirectory(context)]
  const archives = openArchives(context, { type: 'directory', path: first })
  const store = storeOf(archives)
  const defaults = { packBytes: 16 << 20, packAgeMs: 3_600_000, maxAgeMs: Infinity, deleteAfterMs: 900_000, snapshotIntervalMs: 3_600_000 }
  assert.deepEqual(archives.all(), [{ name: 'cold', store, ...defaults, flushBytes: 8 << 20, flushIntervalMs: 5 }])
  await store.put('a', [])
  archives.reload(
    configOf([
      { type: 'directory', path: second, pack_age: '1s' },
      { ...S3, name: 'far' },
    ]),
  )
  await store.put('b', [])
  assert.ok(existsSync(join(second, 'b')))
  assert.equal(archives.get('cold')?.packAgeMs, 1000)
  assert.deepEqual(archives.describe('far'), { type: 's3', place: 's3://plant/ at http://s3.example' })
  assert.equal(archives.conflictOf({ filter: '#', archive: 'cold' }), undefined)
  archives.reload(configOf([{ ...S3, name: 'far' }]))
  assert.equal(archives.get('cold'), undefined)
  assert.match(archives.conflictOf({ filter: '#', archive: 'cold' }) ?? '', /this node has "far"/)
  await failure(store.list(''), 'unreachable', /closed/)
})

test('secrets are read by the first call, and again after the server has refused them', async (context) => {
  const token = join(temporaryDirectory(context), 'token')
  const table = { ...S3, session_token: `\${file:${token}}` }
  const backends = backendsThat(async ({ headers }) => (headers['x-amz-security-token'] === 'new' ? 204 : 403))
  await failure(openStore(context, table, { backends }).remove(['a']), 'configInvalid', /without the variable KEY/)
  const store = openStore(context, table, { backends, environment: { KEY: 'AKIA1' } })
  await failure(store.remove(['a']), 'configInvalid', /token: ENOENT/)
  writeFileSync(token, 'old\n')
  await failure(store.remove(['a']), 'configInvalid', /403/)
  writeFileSync(token, 'new\n')
  await store.remove(['a'])
})

test('a call that is refused with a revoked key is repeated with its replacement', async (context) => {
  const token = join(temporaryDirectory(context), 'token')
  const tokens = { valid: '', sent: [] as unknown[] }
  const backends = backendsThat(async ({ headers }) => {
    tokens.sent.push(headers['x-amz-security-token'])
    return tokens.sent.at(-1) === tokens.valid ? 204 : 403
  })
  const store = openStore(context, { ...S3, session_token: `\${file:${token}}` }, { backends, environment: { KEY: 'AKIA1' } })
  for (const valid of ['old', 'new']) {
    tokens.valid = valid
    writeFileSync(token, valid)
    await store.remove(['a'])
  }
  assert.deepEqual(tokens.sent, ['old', 'old', 'new'])
})

test('client library errors are reported without the password, or a cause that contains it', async (context) => {
  const backends = Object.assign(new NodeBackends(), {
    redis: ({ url }: { readonly url: string }) => Promise.reject(new Error(`no way to ${url}`)),
  })
  const url = 'redis://ann:hunter%402@redis.example'
  for (const table of [{ url }, { url: '${env:URL}' }, { url: 'redis://ann@redis.example', password: 'hunter@2' }]) {
    const archives = openArchives(context, { type: 'redis', ...table }, { backends, environment: { URL: url } })
    const error = (await storeOf(archives)
      .list('')
      .catch((thrown: unknown) => thrown)) as Error
    assert.match(error.message, /no way to redis:\/\/ann:…@redis.example/)
    assert.equal(error.cause, undefined)
    assert.doesNotMatch(JSON.stringify(archives.describe('cold')), /hunter/)
  }
})

test('the queue of calls to an archive is bounded, and stopping cancels them', async (context) => {
  const archives = openArchives(context, S3, { backends: backendsThat(() => new Promise(() => {})), environment: { KEY: 'AKIA1' } })
  const waiting = Array.from({ length: 1024 }, () => failure(storeOf(archives).list(''), 'unreachable', /closed/))
  await failure(storeOf(archives).list(''), 'unreachable', /1024 calls wait/)
  await archives.stop()
  await Promise.all(waiting)
})

test('an archive at Amazon is logged as untested, once', (context) => {
  const lines: string[] = []
  const logger = { log: (_level: string, message: string) => void lines.push(message), scope: () => logger }
  const amazon = { name: 'far', type: 's3', region: 'eu-central-1', bucket: 'plant', access_key: 'a', secret_key: 'b' }
  const archives = openArchives(context, { ...amazon, name: 'near', url: 'http://store.invalid' }, { logger })
  assert.equal(lines.length, 0)
  archives.reload(configOf([amazon]))
  archives.reload(configOf([amazon]))
  assert.equal(lines.filter((line) => line.includes('not with Amazon S3')).length, 1)
})
