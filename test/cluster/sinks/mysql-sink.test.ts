// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { chmodSync, readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { createConnection, type RowDataPacket } from 'mysql2/promise'
import { MYSQL_SINK } from '../../../src/connector/sink/mysql/mysql-sink.ts'
import { Authority } from '../certificates.ts'
import { temporaryDirectory } from '../server-process.ts'
import { PASSWORD, startMariadb } from '../sources/user-servers.ts'
import { openSink, recordAt, refusedOf, writeWithRetry } from './open-sink.ts'

const urlOf = (port: number, password = PASSWORD, database = 'users'): string =>
  `mysql://robustmq:${encodeURIComponent(password)}@127.0.0.1:${port}/${database}`

test('messages reach MariaDB once each, and its errors are actionable', async (context) => {
  const directory = temporaryDirectory(context)
  const authority = new Authority(directory)
  const { cert, key } = authority.issue('server')
  chmodSync(directory, 0o755)
  chmodSync(key, 0o644)
  const server = await startMariadb(context, ['--max-allowed-packet=1M', `--ssl-cert=${cert}`, `--ssl-key=${key}`])
  if (server === undefined) return
  const url = urlOf(server.port)
  const ask = async (sql: string): Promise<RowDataPacket[]> => {
    const connection = await createConnection(url)
    try {
      return (await connection.query<RowDataPacket[]>(sql))[0]
    } finally {
      await connection.end()
    }
  }
  const rowSql = 'insert into rooms (id, at, temp, note) values (${id}, ${time}, ${payload.temp}, ${payload.note})'
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)

  await part('the table is created, retries are idempotent, and binary data is preserved', async (at) => {
    const sink = await openSink(at, MYSQL_SINK, { url })
    const records = [recordAt(1), recordAt(2, "it's; drop table mqtt_messages"), recordAt(3, Buffer.from([0, 255]))]
    for (const some of [records, records, records.slice(2)]) assert.deepEqual(await sink.write(some), { kind: 'done', refused: [] })
    const rows = await ask(
      'select id, topic, cast(time as char) as time, payload, hex(payload_bytes) as bytes from mqtt_messages order by id',
    )
    assert.deepEqual(
      rows.map((row) => ({ ...row })),
      [
        { id: '7a7a7a7a-3-1', topic: 'plant/1', time: '2026-01-31 09:30:00.000', payload: '{"temp":1}', bytes: null },
        { id: '7a7a7a7a-3-2', topic: 'plant/2', time: '2026-01-31 09:30:00.000', payload: "it's; drop table mqtt_messages", bytes: null },
        { id: '7a7a7a7a-3-3', topic: 'plant/0', time: '2026-01-31 09:30:00.000', payload: null, bytes: '00FF' },
      ],
    )
    await ask('drop table mqtt_messages')
    assert.equal((await sink.write(records)).kind, 'done')
  })

  await part('rejected records are identified, and the others are stored', async (at) => {
    await ask(
      'create table rooms (id varchar(40) primary key, at timestamp(3) null, temp int not null, note varchar(5), check (temp < 100))',
    )
    const sink = await openSink(at, MYSQL_SINK, { url, sql: rowSql })
    const records = [
      recordAt(1),
      recordAt(2, { temp: 2, note: 'too long' }),
      recordAt(3, {}),
      recordAt(4, { temp: 'warm' }),
      recordAt(5, { temp: 200 }),
      recordAt(6),
    ]
    // The runtime splits the batch until the invalid records are isolated.
    assert.equal((await sink.write(records)).kind, 'refused')
    assert.equal((await ask('select count(*) as n from rooms'))[0]?.['n'], 0)
    assert.deepEqual(await refusedOf(sink, records), [1, 2, 3, 4])
    // Without `on duplicate key`, the server reports the repeated ids as duplicates.
    assert.deepEqual(await refusedOf(sink, [records[0]!, records[5]!, recordAt(7)]), [])
    assert.deepEqual(
      (await ask('select temp from rooms order by temp')).map(({ temp }) => temp),
      [1, 6, 7],
    )
    assert.equal(
      (await ask("select count(*) as n from rooms where unix_timestamp(at) = unix_timestamp('2026-01-31 09:30:00')"))[0]?.['n'],
      3,
    )
  })

  await part('a single-record statement identifies the rejected records', async (at) => {
    await ask('create table counts (id varchar(40) primary key, n int not null)')
    const sink = await openSink(at, MYSQL_SINK, { url, sql: 'insert into counts select ${id}, ${payload.temp}' })
    const outcome = await sink.write([recordAt(1), recordAt(2, { temp: 'warm' }), recordAt(3)])
    assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [1])
    assert.equal((await ask('select count(*) as n from counts'))[0]?.['n'], 2)
  })

  await part('an unknown error code makes the batch suspect', async (at) => {
    await ask("create procedure store(n int) signal sqlstate 'ZZ123' set message_text = 'odd', mysql_errno = 30001")
    const sink = await openSink(at, MYSQL_SINK, { url, sql: 'call store(${payload.temp})' })
    assert.deepEqual(await sink.write([recordAt(1)]), { kind: 'suspect', reason: 'odd' })
  })

  await part('a payload over the packet limit is refused without failing the batch', async (at) => {
    const sink = await openSink(at, MYSQL_SINK, { url })
    const records = [recordAt(20), recordAt(21, 'x'.repeat(1_200_000))]
    assert.equal((await sink.write(records)).kind, 'refused')
    assert.equal((await sink.write([records[1]!])).kind, 'refused')
    assert.equal((await sink.write([records[0]!])).kind, 'done')
  })

  await part('wrong logins, databases, tables and permissions are configuration errors', async (at) => {
    const wrong = [
      { url: urlOf(server.port, 'wrong') },
      { url: urlOf(server.port, PASSWORD, 'none') },
      { url, sql: 'insert into none values (${id})' },
      { url, sql: 'insert into rooms (nothing) values (${id})' },
      { url, sql: 'insert rooms' },
      // The server's certificate is untrusted.
      { url, tls: true },
    ]
    for (const settings of wrong) {
      const sink = await openSink(at, MYSQL_SINK, settings)
      for (const outcome of [await sink.reach?.(), await sink.write([recordAt(1), recordAt(2)])])
        assert.equal(outcome?.kind, 'blocked', JSON.stringify([settings, outcome]))
    }
  })

  const root = await createConnection(`mysql://root@127.0.0.1:${server.port}`)
  root.on('error', () => undefined)

  await part('a TLS connection trusts the configured CA', async (at) => {
    await ask('create table ways (id varchar(40))')
    await root.query("alter user robustmq@'127.0.0.1' require ssl")
    const sink = await openSink(at, MYSQL_SINK, {
      url: url.replace('127.0.0.1', 'localhost'),
      ca: readFileSync(authority.cert, 'utf8'),
      sql: 'insert into ways values (${id})',
    })
    assert.equal((await (await openSink(at, MYSQL_SINK, { url })).write([recordAt(1)])).kind, 'blocked')
    assert.equal((await sink.write([recordAt(1)])).kind, 'done')
    await root.query("alter user robustmq@'127.0.0.1' require none")
  })

  await part('writes to a read-only or unavailable server are retried', async (at) => {
    const sink = await openSink(at, MYSQL_SINK, { url, sql: rowSql })
    await root.query('set global read_only = 1')
    assert.equal((await sink.write([recordAt(30)])).kind, 'retry')
    await root.query('set global read_only = 0')
    assert.equal((await sink.write([recordAt(30)])).kind, 'done')
    server.process.kill('SIGKILL')
    assert.equal((await sink.write([recordAt(31), recordAt(32)])).kind, 'retry')
    const later = writeWithRetry(sink, [recordAt(31), recordAt(32)])
    await server.restart()
    assert.equal((await later).kind, 'done')
    assert.equal((await ask('select count(*) as n from rooms where temp > 29'))[0]?.['n'], 3)
  })
})
