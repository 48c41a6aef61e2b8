// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeBackends } from '#runtime'
import { assertHolds, networkSuite, noise, packStoreSuite } from '../../suite/pack-store.ts'
import { failure, openArchives, openStore, storeOf } from '../../unit/storage/open-archives.ts'
import { PASSWORD, startRedis } from '../sources/user-servers.ts'

const BYTES = noise(1, 3 * 1024 * 1024)

test('an archive in Redis', async (context) => {
  const server = await startRedis(context, ['--appendonly', 'yes', '--appendfsync', 'no', '--auto-aof-rewrite-percentage', '0'])
  if (server === undefined) return
  const tableAt = (port: number) => ({ type: 'redis', url: `redis://:${encodeURIComponent(PASSWORD)}@127.0.0.1:${port}/2` })
  const table = tableAt(server.port)
  const lifetime = new AbortController()
  context.after(() => lifetime.abort())
  const admin = await new NodeBackends().redis({ url: table.url, authority: undefined }, lifetime.signal)
  const run = (command: string): Promise<unknown> => admin.send(command.split(' '))
  await packStoreSuite(context, table)
  await networkSuite(context, server.port, tableAt, /\r\nEXEC\r\n/)

  await context.test('a server that defers fsync causes a warning', async () => {
    const archives = openArchives(context, table)
    await storeOf(archives).put('a', [BYTES])
    assert.match(archives.warnings().join(), /appendfsync no/)
    await run('CONFIG SET appendfsync always')
    await storeOf(archives).put('a', [BYTES])
    assert.deepEqual(archives.warnings(), [])
  })

  await context.test('a full server stores no partial object, and still serves reads and deletes', async () => {
    const store = openStore(context, { ...table, prefix: 'full' })
    await store.put('a', [BYTES])
    await run('CONFIG SET maxmemory 1')
    await failure(store.put('b', [BYTES]), 'unreachable', /memory of the server is full/)
    await assertHolds(store, 'a', BYTES)
    await store.remove(['a'])
    assert.deepEqual(await run('KEYS full*'), [])
    await run('CONFIG SET maxmemory 0')
  })

  await context.test('a wrong password is reported, and a user needs INFO but not CONFIG', async () => {
    assert.doesNotMatch(
      await failure(openStore(context, { ...table, password: 'hunter2' }).list(''), 'configInvalid', /password/),
      /hunter2/,
    )
    await run('ACL SETUSER mq on >p%/@#d ~robustmq:* +@read +@write +@transaction +@connection +eval')
    const store = openStore(context, { type: 'redis', url: `redis://mq@127.0.0.1:${server.port}/2`, password: 'p%/@#d' })
    await failure(store.put('b', [BYTES]), 'configInvalid', /allow this user the command INFO/)
    await run('ACL SETUSER mq +info')
    await store.put('b', [BYTES])
    await store.remove(['b'])
  })

  await context.test('a server configured as a cache is read but never written', async () => {
    const store = openStore(context, table)
    await run('CONFIG SET maxmemory-policy allkeys-lru')
    await failure(store.put('c', [BYTES]), 'configInvalid', /set "maxmemory-policy noeviction" in/)
    await run('CONFIG SET maxmemory-policy noeviction appendonly no')
    await failure(store.put('c', [BYTES]), 'configInvalid', /set "appendonly yes" in/)
    await assertHolds(store, 'a', BYTES)
  })
})
