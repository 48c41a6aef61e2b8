// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { SqlConnection } from '#base/port/backends'
import { NodeBackends } from '#runtime'
import { assertHolds, networkSuite, noise, packStoreSuite } from '../../suite/pack-store.ts'
import { failure, openArchives, openStore, storeOf, type Table } from '../../unit/storage/open-archives.ts'
import { PASSWORD, startMariadb, startPostgresql } from '../sources/user-servers.ts'

const BYTES = noise(1, 2 * 1024 * 1024)

function connectAs(context: TestContext, url: string): Promise<SqlConnection> {
  const lifetime = new AbortController()
  context.after(() => lifetime.abort())
  return new NodeBackends().sql({ url, authority: undefined }, lifetime.signal)
}

async function assertLoginIsNamed(context: TestContext, table: Table): Promise<void> {
  const message = await failure(openStore(context, { ...table, password: 'hunter2' }).list(''), 'configInvalid', /password/)
  assert.doesNotMatch(message, /hunter2/)
  await failure(openStore(context, { ...table, url: `${table['url']}_none` }).list(''), 'configInvalid', /_none/)
}

test('an archive in PostgreSQL', async (context) => {
  const server = await startPostgresql(context)
  if (server === undefined) return
  const tableAt = (port: number) => ({ type: 'postgresql', url: `postgresql://robustmq@127.0.0.1:${port}/postgres`, password: PASSWORD })
  const table = tableAt(server.port)
  const admin = await connectAs(context, table.url.replace('@', `:${encodeURIComponent(PASSWORD)}@`))
  await packStoreSuite(context, table)
  await networkSuite(context, server.port, tableAt, /commit\0/)
  await context.test('a wrong login or database is reported', () => assertLoginIsNamed(context, table))

  await context.test('a server without fsync causes a warning, and writes wait for a read-only server', async () => {
    const archives = openArchives(context, { ...table, table: 'public.order', url: `${table.url}?options=-c synchronous_commit=off` })
    await storeOf(archives).put('a', [BYTES])
    assert.match(archives.warnings().join(), /archive 'cold'.*synchronous_commit = off/)
    const readOnly = openStore(context, { ...table, table: 'order', url: `${table.url}?options=-c default_transaction_read_only=on` })
    await failure(readOnly.put('b', [BYTES]), 'unreachable', /read-only/)
    await assertHolds(readOnly, 'a', BYTES)
  })

  await context.test('a standby that commits do not wait for causes a warning', async () => {
    const warnings = async (): Promise<string> => {
      const archives = openArchives(context, table)
      await storeOf(archives).put('standby', [Buffer.of(1)])
      return archives.warnings().join()
    }
    assert.doesNotMatch(await warnings(), /replicas/)
    await admin.query("select pg_create_physical_replication_slot('standby')")
    assert.match(await warnings(), /without waiting for its replicas.*synchronous_standby_names/)
  })

  await context.test('a write that is rolled back as a deadlock victim is retried', async () => {
    const once = "if new.chunk = 1 and nextval('attempts') = 1 then raise deadlock_detected; end if; return new;"
    await admin.query('create sequence attempts')
    await admin.query(`create function victim() returns trigger language plpgsql as $$ begin ${once} end $$`)
    await admin.query('create trigger victim before insert on robustmq_archive for each row execute function victim()')
    const store = openStore(context, table)
    await store.put('victim', [BYTES])
    await assertHolds(store, 'victim', BYTES)
    assert.deepEqual(await admin.query('select last_value::integer from attempts'), [{ last_value: 2 }])
  })
})

test('an archive in MariaDB', async (context) => {
  const server = await startMariadb(context, ['--innodb-flush-log-at-trx-commit=2'])
  if (server === undefined) return
  const tableAt = (port: number) => ({ type: 'mariadb', url: `mariadb://robustmq@127.0.0.1:${port}/users`, password: PASSWORD })
  const table = tableAt(server.port)
  const admin = await connectAs(context, `mysql://root@127.0.0.1:${server.port}/users`)
  await packStoreSuite(context, table)
  await networkSuite(context, server.port, tableAt, /.commit$/)
  await context.test('a wrong login or database is reported in MariaDB', () => assertLoginIsNamed(context, table))

  await context.test('a warning clears with its cause, and a replica never reports an object as missing', async () => {
    const archives = openArchives(context, table)
    const store = storeOf(archives)
    await store.put('a', [BYTES])
    assert.match(archives.warnings().join(), /innodb_flush_log_at_trx_commit = 2/)
    await admin.query('set global innodb_flush_log_at_trx_commit = 1, global read_only = 1')
    await failure(store.put('b', [BYTES]), 'unreachable', /read-only/)
    await failure(store.read('b', [{ offset: 0, length: 1 }]), 'unreachable', /replica/)
    await assertHolds(store, 'a', BYTES)
    await admin.query('set global read_only = 0')
    await store.put('b', [BYTES])
    assert.deepEqual(archives.warnings(), [])
    await admin.query('set global max_allowed_packet = 1048576')
    await failure(openStore(context, table).put('c', [BYTES]), 'configInvalid', /max_allowed_packet/)
  })
})
