// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import pg from 'pg'
import { POSTGRESQL_SINK } from '../../../src/connector/sink/postgresql/postgresql-sink.ts'
import { PASSWORD, startPostgresql } from '../sources/user-servers.ts'
import { TcpGate } from '../tcp-gate.ts'
import { openSink, recordAt, writeWithRetry } from './open-sink.ts'

test('messages reach PostgreSQL once each, and its errors are actionable', async (context) => {
  const server = await startPostgresql(context)
  if (server === undefined) return
  const url = `postgresql://robustmq:${encodeURIComponent(PASSWORD)}@127.0.0.1:${server.port}/postgres`
  const ask = async (sql: string): Promise<readonly Readonly<Record<string, unknown>>[]> => {
    const client = new pg.Client(url)
    await client.connect()
    try {
      return (await client.query(sql)).rows
    } finally {
      await client.end()
    }
  }
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)
  const place = 'place bigserial, id text primary key'

  await part('values of every type arrive unchanged and in order, and retries are idempotent', async (at) => {
    await ask(`create table kinds (${place}, at timestamptz, temp float8, ok bool, whole jsonb, note text)`)
    const sql =
      'insert into kinds (id, at, temp, ok, whole, note) values (${id}, ${time}, ${payload.temp}, ${payload.ok}, ${payload}, ${payload.note}) on conflict do nothing'
    const sink = await openSink(at, POSTGRESQL_SINK, { url, sql })
    const notes = ["it's; drop table kinds", '{"a", NULL}', 'back\\slash', '', undefined]
    const records = notes.map((note, position) => recordAt(position, { temp: position / 2, ok: position > 1, note }))
    for (const some of [records, records, records.slice(2)]) assert.deepEqual(await sink.write(some), { kind: 'done', refused: [] })
    const rows = await ask("select id, at = '2026-01-31T09:30:00Z' as at, temp, ok, whole, note from kinds order by place")
    assert.deepEqual(
      rows,
      records.map(({ id, json }, position) => ({
        id,
        at: true,
        temp: position / 2,
        ok: position > 1,
        whole: JSON.parse(JSON.stringify(json)),
        note: notes[position] ?? null,
      })),
    )
  })

  await part('the default table is created, and stores every kind of payload once', async (at) => {
    const sink = await openSink(at, POSTGRESQL_SINK, { url })
    assert.deepEqual(await sink.reach?.(), { kind: 'done' })
    const records = [{ temp: 21.5 }, 'warm', Buffer.from([0, 255]), Buffer.from('a\0b')].map((payload, position) =>
      recordAt(position, payload),
    )
    for (const some of [records, records, records.slice(1)]) assert.deepEqual(await sink.write(some), { kind: 'done', refused: [] })
    assert.deepEqual(await ask("select payload, encode(payload_bytes, 'hex') as bytes from mqtt_messages order by id"), [
      { payload: '{"temp":21.5}', bytes: null },
      { payload: 'warm', bytes: null },
      { payload: null, bytes: '00ff' },
      { payload: null, bytes: '610062' },
    ])
    await ask('drop table mqtt_messages')
    assert.deepEqual(await sink.write(records), { kind: 'done', refused: [] })
    assert.equal((await ask('select count(*)::int as n from mqtt_messages'))[0]?.['n'], 4)
  })

  await part('configuration errors are detected before any message is sent', async (at) => {
    const reach = async (settings: Readonly<Record<string, unknown>>): Promise<string> => {
      const outcome = await (await openSink(at, POSTGRESQL_SINK, { url, ...settings })).reach?.()
      return outcome?.kind === 'blocked' ? outcome.reason : String(outcome?.kind)
    }
    assert.match(await reach({ url: url.replace('robustmq:', 'nobody:') }), /password authentication failed for user "nobody"/)
    assert.match(await reach({ url: `${url}x` }), /database "postgresx" does not exist/)
    assert.match(await reach({ sql: 'insert into none values (${id})' }), /relation "none" does not exist/)
    assert.equal(await reach({ sql: 'select pg_notify(${topic}, ${id})' }), 'done')
    await ask("create role guest login password 'guest'")
    await ask('revoke create on schema public from public')
    const guest = url.replace(/robustmq:[^@]*@/, 'guest:guest@')
    assert.match(
      await reach({ url: guest, table: 'kept' }),
      /permission denied for schema public\. Create the table yourself: create table /,
    )
    await ask('create table kept (like mqtt_messages)')
    await ask('grant insert on kept to guest')
    assert.equal(await reach({ url: guest, table: 'kept' }), 'done')
  })

  await part('rejected records are identified, and the others are stored', async (at) => {
    await ask(`create table rooms (${place}, temp int not null, note varchar(5), check (temp < 100))`)
    const sql = 'insert into rooms (id, temp, note) values (${id}, ${payload.temp}, ${payload.note}) on conflict do nothing'
    const sink = await openSink(at, POSTGRESQL_SINK, { url, sql })
    const payloads = [{ temp: 1 }, { temp: 'warm' }, { temp: 3 }, {}, { temp: 200 }, { temp: 6 }]
    const outcome = await sink.write(payloads.map((payload, position) => recordAt(position, payload)))
    assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index).sort(), [1, 3, 4], JSON.stringify(outcome))
    assert.deepEqual(
      (await ask('select temp from rooms order by place')).map(({ temp }) => temp),
      [1, 3, 6],
    )
    const tooLong = await sink.write([recordAt(7), recordAt(8, { temp: 8, note: 'too long' })])
    assert.deepEqual(tooLong.kind === 'done' && tooLong.refused?.map(({ index }) => index), [1])
  })

  await part('an unknown error code makes the batch suspect, and a procedure may commit by itself', async (at) => {
    await ask('create table called (n int)')
    await ask(`create procedure store(n int) language plpgsql as
      $$ begin if n = 2 then raise exception 'odd' using errcode = 'ZZ123'; end if; insert into called values (n); commit; end $$`)
    const sink = await openSink(at, POSTGRESQL_SINK, { url, sql: 'call store(${payload.temp})' })
    assert.deepEqual(await sink.write([recordAt(2)]), { kind: 'suspect', reason: 'odd' })
    assert.deepEqual(await sink.write([recordAt(1)]), { kind: 'done', refused: [] })
    assert.deepEqual(await ask('select n from called'), [{ n: 1 }])
  })

  await part('statements that take no lists of values work, too', async (at) => {
    await ask(`create table others (${place}, at timestamptz default now(), list int[], bytes bytea)`)
    const write = async (sql: string, payload: unknown): Promise<string> => {
      const sink = await openSink(at, POSTGRESQL_SINK, { url, sql })
      return (await sink.write([1, 2].map((position) => recordAt(position, payload)))).kind
    }
    assert.equal(await write('insert into others (id, at) values (${id}, default) on conflict do nothing', 1), 'done')
    assert.equal(await write("insert into others (id, list) values (${id} || 'l', ${payload.list})", { list: '{1,2}' }), 'done')
    assert.equal(await write("insert into others (id, bytes) values (${id} || 'b', ${payload})", Buffer.from([0, 255])), 'done')
    assert.equal(await write('update others set at = null where id = ${id}', 1), 'done')
    const rows = await ask("select at is null as is_set, list, encode(bytes, 'hex') as bytes from others order by place")
    assert.deepEqual(
      rows.map((row) => Object.values(row)),
      [
        [true, null, null],
        [true, null, null],
        [false, [1, 2], null],
        [false, [1, 2], null],
        [false, null, '00ff'],
        [false, null, '00ff'],
      ],
    )
  })

  await part('a connection that breaks during a statement causes a retry rather than a crash', async (at) => {
    await ask(`create table waiting (${place})`)
    const gate = await TcpGate.open(at, server.port)
    const sql = 'insert into waiting (id) values (${id}) on conflict do nothing'
    const sink = await openSink(at, POSTGRESQL_SINK, { url: url.replace(`:${server.port}/`, `:${gate.port}/`), sql })
    assert.equal((await sink.write([recordAt(0)])).kind, 'done')
    gate.close()
    const broken = sink.write([recordAt(1)])
    // A round trip on another connection ensures that the statement has been sent.
    await ask('select 1')
    gate.cut()
    gate.reopen()
    assert.equal((await broken).kind, 'retry')
    assert.equal((await writeWithRetry(sink, [recordAt(1)])).kind, 'done')
    assert.equal((await ask('select id from waiting')).length, 2)
  })

  await part('records are delivered after a server outage', async (at) => {
    const sql = 'insert into rooms (id, temp) values (${id}, ${payload.temp}) on conflict do nothing'
    const sink = await openSink(at, POSTGRESQL_SINK, { url, sql })
    const missing = await openSink(at, POSTGRESQL_SINK, { url, sql: sql.replace('rooms', 'none') })
    assert.equal((await missing.write([recordAt(30), recordAt(31)])).kind, 'blocked')
    assert.equal((await sink.write([recordAt(30), recordAt(31)])).kind, 'done')
    // SIGKILL would leave PostgreSQL's backend processes serving.
    server.process.kill('SIGQUIT')
    await once(server.process, 'exit')
    assert.equal((await sink.write([recordAt(32), recordAt(33)])).kind, 'retry')
    const later = writeWithRetry(sink, [recordAt(32), recordAt(33)])
    await server.restart()
    assert.equal((await later).kind, 'done')
    assert.equal((await ask('select count(*)::int as n from rooms where temp > 29'))[0]?.['n'], 4)
  })
})
