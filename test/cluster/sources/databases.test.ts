// SPDX-License-Identifier: Apache-2.0
// Authentication against external databases and LDAP directories.

import assert from 'node:assert/strict'
import { createHash, pbkdf2Sync } from 'node:crypto'
import { once } from 'node:events'
import { suite, test } from 'node:test'
import { createServer as createTlsServer } from 'node:tls'
import { hash as hashByArgon2 } from '@node-rs/argon2'
import { hash as hashByBcrypt } from '@node-rs/bcrypt'
import { createConnection } from 'mysql2/promise'
import pg from 'pg'
import { createClient } from 'redis'
import { type Json, newSecurity } from '../../unit/broker/security/source-fixture.ts'
import { eventually } from '../eventually.ts'
import { freePort } from '../free-ports.ts'
import { PASSWORD, startLdap, startMariadb, startPostgresql, startRedis } from './user-servers.ts'

const digest = (text: string, encoding: 'hex' | 'base64' = 'hex'): string => createHash('sha256').update(text).digest(encoding)
const secret = encodeURIComponent(PASSWORD)
const QUERY = 'SELECT name AS user_name, password_hash, salt, superuser, publish FROM mqtt_users WHERE name = %u'
/** SQL injection attempts. */
const INJECTIONS = ["x' OR '1'='1", "ann' --", "ann\\' OR 1=1 #", '%u', '$1', '?']

suite('databases', () => {
  test('PostgreSQL: self-describing hashes, permissions, and no injection through user names', async (context) => {
    const server = await startPostgresql(context)
    if (server === undefined) return
    const url = `postgresql://robustmq:${secret}@127.0.0.1:${server.port}/postgres`
    const client = new pg.Client(url)
    await client.connect()
    await client.query('CREATE TABLE mqtt_users (name text, password_hash text, salt text, superuser boolean, publish text)')
    const salt = Buffer.from('some salt bytes')
    const derived = pbkdf2Sync('right', salt, 1000, 64, 'sha512').toString('base64')
    const hashes: Readonly<Record<string, string>> = {
      bcrypt: (await hashByBcrypt('right', 4)).replace('$2b$', '$2y$'),
      argon2: await hashByArgon2('right', { memoryCost: 1024, timeCost: 2 }),
      mosquitto: `$7$1000$${salt.toString('base64')}$${derived}`,
      plugin: `PBKDF2$sha512$1000$${salt.toString('base64')}$${derived}`,
      django: `pbkdf2_sha256$1000$pepper$${pbkdf2Sync('right', 'pepper', 1000, 32, 'sha256').toString('base64')}`,
      plain: 'right',
      costly: '$2b$31$abcdefghijklmnopqrstuuMq1Qx5n6w0Z8yq7u3X0JY5r3m9K2b4i',
    }
    for (const [name, hash] of Object.entries(hashes)) {
      await client.query('INSERT INTO mqtt_users VALUES ($1, $2, NULL, $3, $4)', [
        name,
        hash,
        name === 'argon2',
        name === 'bcrypt' ? '["a/#"]' : null,
      ])
    }
    await client.query("INSERT INTO mqtt_users VALUES ('twin', 'x'), ('twin', 'x'), ('none', NULL)")
    const { kind, access, lines, pass } = newSecurity(context, { sql: [{ name: 'database', url, query: `${QUERY};` }] })
    for (const name of ['bcrypt', 'argon2', 'mosquitto', 'plugin', 'django']) {
      assert.deepEqual([name, await kind('right', name), await kind('wrong', name)], [name, 'accepted', 'refused'])
    }
    assert.deepEqual([await kind('right', 'plain'), await kind('right', 'costly'), await kind('x', 'twin')], ['failed', 'failed', 'failed'])
    assert.match(lines.join('\n'), /password_format/)
    for (const name of ['none', 'nobody', 'BCRYPT', '', 'a\0b', ...INJECTIONS]) assert.equal(await kind('right', name), 'refused', name)
    const [some, all] = [await access('right', 'bcrypt'), await access('right', 'argon2')]
    assert.deepEqual([some.mayPublish('a/b', 0, false), some.mayPublish('b', 0, false), all.maySubscribe('$SYS/#', 0)], [true, false, true])
    const unlisted = await access('right', 'django')
    assert.deepEqual([some.maySubscribe('a/b', 0), unlisted.mayPublish('a/b', 0, false)], [false, false], 'no list grants nothing')
    await client.query('ALTER TABLE mqtt_users RENAME TO other_users')
    pass(60_000)
    assert.equal(await kind('right', 'bcrypt'), 'failed')
    await client.end()
    server.process.kill('SIGKILL')
    await once(server.process, 'exit')
    assert.equal(await kind('right', 'bcrypt'), 'failed')
    assert.equal(lines.join('\n').includes(PASSWORD) || lines.join('\n').includes(secret), false)
  })

  test('MariaDB: hashes with a separate salt, and user names that differ only in case', async (context) => {
    const server = await startMariadb(context)
    if (server === undefined) return
    const url = `mysql://robustmq:${secret}@127.0.0.1:${server.port}/users`
    const client = await createConnection(url)
    await client.query(
      'CREATE TABLE mqtt_users (name varchar(99) PRIMARY KEY, password_hash varchar(200), salt varchar(99), superuser bit, publish text)',
    )
    const derived = pbkdf2Sync('rightpepper', 'pepper', 1000, 32, 'sha256').toString('hex')
    const rows = [
      ['before', digest('pepperright')],
      ['after', digest('rightpepper', 'base64')],
      ['derived', derived],
      ['none', digest('right')],
      ['plain', 'right'],
    ]
    for (const [name = '', hash = ''] of rows) await client.execute("INSERT INTO mqtt_users VALUES (?, ?, 'pepper', 1, NULL)", [name, hash])
    const formats: readonly Json[] = [
      { user: 'before', password_format: 'salt-sha256' },
      { user: 'after', password_format: 'sha256-salt' },
      { user: 'derived', password_format: 'pbkdf2-sha256', iterations: 1000, password: 'rightpepper' },
      { user: 'none', password_format: 'sha256' },
      { user: 'plain', password_format: 'plain' },
    ]
    for (const { user, password = 'right', ...format } of formats) {
      const { access, kind } = newSecurity(context, { sql: [{ name: 'database', url, query: QUERY, ...format }] })
      assert.deepEqual([user, (await access(String(password), String(user))).account?.superuser], [user, true])
      assert.deepEqual(
        [await kind('wrong', String(user)), await kind(String(password), String(user).toUpperCase())],
        ['refused', 'refused'],
      )
      if (user === 'plain') for (const name of INJECTIONS) assert.equal(await kind('right', name), 'refused', name)
    }
    await client.end()
  })

  test('Redis: a hash for each user', async (context) => {
    const server = await startRedis(context)
    if (server === undefined) return
    const url = `redis://:${secret}@127.0.0.1:${server.port}/1`
    const client = createClient({ url })
    await client.connect()
    await client.hSet('mqtt_user:ann', { password_hash: digest('pepperright'), salt: 'pepper', is_superuser: '1' })
    await client.set('mqtt_user:text', 'right')
    const redis = { name: 'redis', url, key: 'mqtt_user:%u', password_format: 'salt-sha256' }
    const { access, kind, lines } = newSecurity(context, { redis: [redis] })
    assert.equal((await access('right')).account?.superuser, true)
    assert.deepEqual([await kind('wrong'), await kind('right', 'bob'), await kind('right', 'text')], ['refused', 'refused', 'failed'])
    assert.equal(await client.sendCommand(['CLIENT', 'KILL', 'TYPE', 'normal']), 1)
    assert.equal(await kind('right'), 'accepted', 'an idle disconnect costs no login')
    await client.close()
    server.process.kill('SIGSTOP')
    const slow = newSecurity(context, { redis: [{ ...redis, timeout: '300ms' }] })
    assert.equal(await slow.kind('right'), 'failed')
    server.process.kill('SIGCONT')
    // On a busy machine even a running server may need more than these 300 ms.
    await eventually(async () => assert.equal(await slow.kind('right'), 'accepted', 'it is asked again once it answers'))
    assert.equal(lines.join('\n').includes(PASSWORD), false)
  })

  test('LDAP: a bind authenticates, and user names cannot alter the filter', async (context) => {
    const person = (name: string, place = 'people'): string =>
      `dn: uid=${name},ou=${place},dc=example\nobjectClass: inetOrgPerson\nuid: ${name}\ncn: ${name}\nsn: x\nuserPassword: right\n\n`
    const units = ['people', 'others'].map((name) => `dn: ou=${name},dc=example\nobjectClass: organizationalUnit\nou: ${name}\n\n`)
    const finder =
      'dn: cn=finder,dc=example\nobjectClass: organizationalRole\nobjectClass: simpleSecurityObject\ncn: finder\nuserPassword: finding\n\n'
    const top = 'dn: dc=example\nobjectClass: dcObject\nobjectClass: organization\ndc: example\no: example\n\n'
    const server = await startLdap(context, top + units.join('') + finder + person('ann') + person('a(b)*') + person('eve', 'others'))
    if (server === undefined) return
    const ldap = {
      name: 'directory',
      url: `ldap://127.0.0.1:${server.port}`,
      base: 'ou=people,dc=example',
      bind_dn: 'cn=finder,dc=example',
    }
    const { kind } = newSecurity(context, { ldap: [{ ...ldap, bind_password: 'finding', filter: '(objectClass=inetOrgPerson)' }] })
    assert.deepEqual([await kind('right'), await kind('right', 'a(b)*')], ['accepted', 'accepted'])
    assert.deepEqual([await kind('wrong'), await kind('')], ['refused', 'refused'])
    for (const name of ['*', 'an*', 'ann)(uid=*', 'ANN', 'eve', 'nobody']) assert.equal(await kind('right', name), 'refused', name)
    const wrong = newSecurity(context, { ldap: [{ ...ldap, bind_password: 'lost' }] })
    assert.equal(await wrong.kind('right'), 'failed')
    assert.equal(wrong.lines.join('\n').includes('lost'), false)
  })
})

test('Redis and LDAP name their server in the TLS handshake', async (context) => {
  const names: string[] = []
  const server = createTlsServer({
    SNICallback: (name, done) => {
      names.push(name)
      done(new Error('no certificate'))
    },
  })
  const port = await freePort()
  await new Promise<void>((resolve) => server.listen(port, 'localhost', resolve))
  context.after(() => server.close())
  const redis = [{ name: 'redis', url: `rediss://localhost:${port}`, key: '%u' }]
  const ldap = [{ name: 'ldap', url: `ldaps://localhost:${port}`, base: 'dc=example' }]
  for (const sources of [{ redis }, { ldap }]) assert.equal(await newSecurity(context, sources).kind('right'), 'failed')
  assert.deepEqual(names, ['localhost', 'localhost'])
})
