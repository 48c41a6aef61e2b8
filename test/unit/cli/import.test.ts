// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash, pbkdf2Sync } from 'node:crypto'
import { describe, it } from 'node:test'
import { must } from '#base/assert'
import { parseStoredPassword, verifyPassword } from '#base/password'
import { NodeHashing } from '../../../src/runtime/node-hashing.ts'
import { type Files, run } from './run-import.ts'

describe('import mosquitto', () => {
  const OPEN = 'listener 1883 127.0.0.1\nallow_anonymous true\n'
  const hash = (letter: string): string => `$7$101$${letter.repeat(16)}$${'A'.repeat(86)}==`
  const mosquitto = (conf: string, files: Files = {}, ...options: readonly string[]) =>
    run(['mosquitto', '/m', ...options], { '/m': conf, ...files })

  it('reads includes in order, translates limits, and names the other lines without their values', async () => {
    const conf = `${OPEN}include_dir /d\npersistent_client_expiration 2w\nmax_packet_size 50\nplugin_opt_key hunter2\nmax_qos 1\npid_file /p`
    const files = {
      '/r/d/B.conf': 'max_keepalive 30\ninclude_dir /d',
      '/r/d/a.conf': 'max_keepalive 20\nprotocol websockets',
      '/r/d/c.off': '?',
    }
    const { config, warnings, err } = await mosquitto(conf, files, '--root', '/r')
    assert.deepEqual(
      [config.mqtt.keepAliveMax, config.mqtt.sessionExpiryMax, config.mqtt.maxQos, config.listener[0]?.transport],
      [30_000, 14 * 86_400_000, 1, 'tcp'],
    )
    assert.deepEqual(warnings, ['/m:5', '/m:6', '/m:8', '/r/d/B.conf:2', '/r/d/a.conf:2'])
    assert.doesNotMatch(err, /hunter2/)
  })

  it('turns replay off', async () => {
    assert.equal((await mosquitto(OPEN)).config.security.allowReplay, false)
  })

  it('follows the defaults of Mosquitto 2', async () => {
    for (const [conf, expected] of [
      ['', ['127.0.0.1', 1883, true]],
      ['port 1884', ['0.0.0.0', 1884, false]],
    ] as const) {
      const { listener, security } = (await mosquitto(conf)).config
      assert.deepEqual([listener[0]?.bind, listener[0]?.port, security.allowAnonymous], expected)
    }
  })

  it('translates WebSocket with client certificates and a revocation list', async () => {
    const { config } = await mosquitto(
      `${OPEN}protocol websockets\ncertfile c\nkeyfile k\ncafile a\ncrlfile r\nrequire_certificate true\nuse_subject_as_username true`,
    )
    const tls = { cert: '/c', key: '/k', ca: '/a', crl: '/r', verifyClient: 'required', identity: 'dn', authenticators: ['certificate'] }
    assert.deepEqual(config.listener, [{ name: 'port-1883', transport: 'wss', bind: '127.0.0.1', port: 1883, origins: ['*'], ...tls }])
  })

  it('closes a listener whose restrictions cannot be imported', async () => {
    for (const line of ['mount_point a/', 'psk_hint h', 'require_certificate true', 'certfile c']) {
      const { config, warnings } = await mosquitto(OPEN + line)
      assert.deepEqual([config.listener, config.mqtt.tcpPort, warnings], [[], 0, ['/m:1', '/m:2', '/m:3']], line)
    }
    for (const line of ['auth_plugin x.so', 'clientid_prefixes a']) {
      const { security } = (await mosquitto(`${OPEN}password_file p\n${line}`, { '/p': `ann:${hash('A')}` })).config
      assert.deepEqual([security.allowAnonymous, security.users, security.acl, security.aclDefault], [false, [], [], 'deny'], line)
    }
    assert.equal((await mosquitto('listener 1883\nbind_interface eth1')).config.listener[0]?.bind, '127.0.0.1')
  })

  it('prints nothing if a restriction is missing or malformed', async () => {
    for (const line of [
      'acl_file /none',
      'acl_flie /a',
      'include_dir /none',
      'allow_anonymous no',
      'per_listener_settings true',
      'listener x',
    ])
      assert.deepEqual((await mosquitto(OPEN + line)).errors, ['/m:3'], line)
    assert.deepEqual((await mosquitto(`${OPEN}acl_file a`, { '/a': 'usr ann\ntopic Deny a\ntopic a/#/b' })).errors, [
      '/a:1',
      '/a:2',
      '/a:3',
    ])
  })

  it("translates a bridge's options, and says what changes", async () => {
    const conf = `${OPEN}connection a b\naddress one:1 two\ntopic # both 1 x/ "" # all\ntopic $SYS/# out\ntopic $SYS/# in 0 far/ ""
cleansession true\ntry_private false\nkeepalive_interval 1\nnotification_topic up\nnotifications_local_only true
connection a\naddress h\nremote_clientid id\nbridge_protocol_version mqttv50\nnotifications false\ntopic $aws/things/+/shadow/#`
    const { config, warnings } = await mosquitto(conf)
    const first = {
      topics: ['# both 1 x/ ""', '$SYS/# in 0 far/ ""'],
      version: '3.1.1',
      bridge_bit: false,
      clean_session: true,
      keep_alive: '5s',
    }
    assert.deepEqual(JSON.parse(JSON.stringify(config.connector)), [
      {
        name: 'a',
        settings: {
          type: 'mqtt-bridge',
          ...first,
          state: 'local',
          state_topic: 'up',
          url: 'mqtt://one:1',
          fallback_urls: ['mqtt://two:1883'],
        },
      },
      {
        name: 'a-2',
        settings: { type: 'mqtt-bridge', topics: ['$aws/things/+/shadow/#'], client_id: 'id', version: '5', url: 'mqtt://h:1883' },
      },
    ])
    assert.deepEqual(warnings, ['/m:3', '/m:4', '/m:6', '/m:8'])
    assert.deepEqual((await mosquitto(`${OPEN}connection a\naddress h\ntopic a sideways\ntopic a in 0 +/`)).errors, ['/m:5', '/m:6'])
  })

  it('translates bridge_insecure only where a CA of its own remains to be checked', async () => {
    const bridge = `${OPEN}connection a\naddress h:8883\nremote_clientid id\ntopic a in\nbridge_insecure true\n`
    const own = await mosquitto(`${bridge}bridge_cafile /ca`, { '/ca': '-----BEGIN CERTIFICATE-----' })
    assert.deepEqual([own.config.connector[0]?.settings['server_name'], own.warnings], ['*', []])
    const system = await mosquitto(`${bridge}bridge_tls_use_os_certs true`)
    assert.deepEqual([system.config.connector[0]?.settings['server_name'], system.warnings], [undefined, ['/m:7']])
  })

  it('receives nothing for a topic line whose subscription a later line cancels in Mosquitto', async () => {
    const conf = `${OPEN}connection a\naddress h\nremote_clientid id\ntopic a in\ntopic a both 1 l/\ntopic a out\ntopic b out\ntopic b in`
    const { config, warnings } = await mosquitto(conf)
    assert.deepEqual(
      [config.connector[0]?.settings['topics'], warnings],
      [
        ['a out 1 l/', 'a out', 'b out', 'b in'],
        ['/m:6', '/m:7'],
      ],
    )
    assert.deepEqual((await mosquitto(`${conf}\nbridge_attempt_unsubscribe false`)).warnings, [])
  })

  it('warns of an empty password or ACL file', async () => {
    assert.deepEqual((await mosquitto(`${OPEN}password_file p\nacl_file a`, { '/p': '', '/a': '# none' })).warnings, ['/a', '/p'])
  })

  it('omits users and grants that would give broader access here', async () => {
    const { config, warnings, err } = await mosquitto(`${OPEN}password_file p\nacl_file a\nuse_username_as_clientid true`, {
      '/p': `ann:${hash('A')}\r\nplain:hunter2\ntwice:${hash('A')}\ntwice:${hash('B')}\nａnn:${hash('B')}`,
      '/a': 'user ａnn\ntopic #\npattern $%c/#\npattern own/%c\nuser ann\ntopic deny x/%u\ntopic read "\u00a0\\',
    })
    assert.deepEqual(config.security.users, [{ userName: 'ann', passwordHash: hash('A') }])
    assert.deepEqual(
      config.security.acl.map(({ topics }) => topics),
      [['x/+'], ['"\u00a0\\', '$share/+/"\u00a0\\'], undefined, ['own/%u'], ['$share/+/own/%u']],
    )
    assert.deepEqual(warnings, ['/a:1', '/a:3', '/a:6', '/m:5', '/p:2', '/p:4', '/p:5'])
    assert.doesNotMatch(err, /hunter2/)
  })
})

describe('import emqx', () => {
  const hex = (digest: string, text: string): string => createHash(digest).update(text).digest('hex')
  const HASH = hex('sha256', 'saltpw')
  const HEADER = 'user_id,password_hash,salt,is_superuser\n'
  const csv = (hash: string): string => `${HEADER}zoë,${hash},salt,true\n`
  const emqx = (content: string | Buffer, options = '--salt-position prefix') =>
    run(['emqx', '/u', ...options.split(' ').filter(Boolean)], { '/u': content })

  it('keeps the password for each hash type', async () => {
    const version4 = { auth_mnesia: [{ login: 'a', type: 'username', password: Buffer.from(`salt${HASH}`).toString('base64') }] }
    for (const [content, options] of [
      [csv(HASH.toUpperCase()), '--salt-position prefix'],
      [csv(hex('md5', 'pwsalt')), '--salt-position suffix'],
      [csv(hex('sha1', 'pw')), '--salt-position disable --hash sha'],
      [csv(hex('sha512', 'pwsalt')), '--salt-position suffix'],
      [csv(pbkdf2Sync('pw', 'salt', 9, 48, 'sha256').toString('hex')), '--hash pbkdf2-sha256 --iterations 9'],
      ['user_id,password\na,pw', ''],
      ['user_id,password_hash\na,pw', '--hash plain'],
      [JSON.stringify(version4), ''],
    ] as const) {
      const stored = must(parseStoredPassword((await emqx(content, options)).config.security.users[0]?.passwordHash ?? ''), content)
      const verify = (password: string) => verifyPassword(new NodeHashing(1), Buffer.from(password), stored)
      assert.deepEqual([await verify('pw'), await verify('px')], [true, false], content)
    }
    const bcrypt = `$2b$10$${'a'.repeat(53)}`
    assert.equal((await emqx(csv(bcrypt), '')).config.security.users[0]?.passwordHash, bcrypt)
    assert.equal((await emqx(csv(HASH), '')).code, 2, 'the salt position is not guessed')
  })

  it('denies replay', async () => {
    assert.deepEqual((await emqx(csv(HASH))).config.security.acl, [{ permission: 'deny', action: 'subscribe', topics: ['$replay/#'] }])
  })

  it('reads the same user however the file was saved', async () => {
    const { out, config } = await emqx(csv(HASH))
    assert.deepEqual([config.security.users[0]?.userName, config.security.users[0]?.superuser], ['zoë', true])
    for (const content of [
      `\ufeffsep=;\r\nUsers;;\r\n\r\nSalt;User ID;Note;Password Hash;Superuser;\r\n="salt"; zoë ;"a;""b""\nc";"${HASH}";WAHR;\r\n;;;;;\r\n`,
      csv(HASH).replaceAll(',', '\t'),
      csv(HASH).normalize('NFD'),
      JSON.stringify([{ user_id: 'zoë', password_hash: HASH, salt: 'salt', is_superuser: true }]),
    ])
      assert.equal((await emqx(content)).out, out)
    assert.equal((await emqx(Buffer.from(csv(HASH), 'latin1'), '--salt-position prefix --encoding windows-1252')).out, out)
    const utf16 = Buffer.from(`\ufeff${csv(HASH)}`, 'utf16le')
    assert.equal((await emqx(utf16, '--salt-position prefix --encoding utf-16le')).out, out)
    assert.match((await emqx(utf16)).err, /:1: error: this is not UTF-8 text/)
  })

  it('names every bad row and imports nothing', async () => {
    const rows = [
      `zoë,${HASH},s,0`,
      `8.6E+14,${HASH},s,0`,
      `b,${HASH.slice(2)},s,0`,
      `c,${HASH},s,maybe`,
      `d,${HASH},s`,
      `,${HASH},s,0`,
      '"e,',
    ]
    const { code, errors } = await emqx(csv(HASH) + rows.join('\n'))
    assert.deepEqual([code, errors], [1, rows.map((_, index) => `/u:${index + 3}`)])
    assert.deepEqual((await emqx('[{"user_id":"a","password":"p"},\n{"user_id":"b"}]')).errors, ['/u:2: entry 2'])
  })
})
