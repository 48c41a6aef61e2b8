// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { closedListeners, DEFAULT_ADMISSION, type ListenerSettings, listenersOf } from '#base/config/listener'
import { exposureErrors, loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'

const load = (text: string) => loadConfig({ file: { name: 'c', text, table: parse(text) } })

function config(text: string): Config {
  const outcome = load(text)
  if (outcome.kind === 'refused') return assert.fail(outcome.problems.map(formatConfigError).join('\n'))
  return outcome.config
}

const listeners = (text: string): readonly ListenerSettings[] => listenersOf(config(text))
const summary = (text: string): readonly string[] =>
  listeners(text).map(({ name, transport, host, port }) => `${name} ${transport} ${host}:${port}`)

function problems(text: string): readonly string[] {
  const outcome = load(text)
  return (outcome.kind === 'refused' ? outcome.problems : exposureErrors(outcome, 'or allow_anonymous = true')).map(formatConfigError)
}

const TLS = '[tls]\ncert = "c.crt"\nkey = "c.key"\n'

describe('the QUIC listener', () => {
  const quic = '[mqtt]\nquic_port = 8883\n'
  const namesake = '[[listener]]\nname = "quic"\ntransport = "tcp"\nport = 1884\n'

  it('may share its port number with TLS, and takes as many connections as fit its memory', () => {
    assert.equal(summary(quic + TLS).at(-1), 'quic quic 127.0.0.1:8883')
    const limits = ['', 'quic_memory_max = "2GiB"', 'connections_max = 7'].map(
      (key) => listeners(`${quic}${key}\n${TLS}`).at(-1)?.connectionsMax,
    )
    assert.deepEqual(limits, [8192, 16_384, 7])
  })

  it('refuses the settings that it cannot honour, only while it is on', () => {
    for (const [text, reason] of [
      ['', 'a certificate in tls.cert'],
      [`${TLS}ca = "ca"\nverify_client = "optional"`, 'no optional client certificates'],
      [`${TLS}[[tls.certificates]]\ncert = "a"\nkey = "b"`, 'by SNI'],
      [`proxy_protocol = true\n${TLS}[security]\nallow_anonymous = true\ntrusted_proxies = ["192.0.2.1"]`, 'no PROXY protocol'],
      [TLS + namesake, 'another name'],
    ]) {
      assert.match(problems(quic + text).join(), new RegExp(`mqtt.quic_port.*${reason}`))
      assert.deepEqual(problems(`[mqtt]\n${text}`), [])
    }
  })
})

describe('listeners', () => {
  it('by default TCP and WebSocket are on, and TLS listeners need a certificate', () => {
    assert.deepEqual(summary(''), ['tcp tcp 127.0.0.1:1883', 'ws ws 127.0.0.1:8083'])
    assert.deepEqual(closedListeners(config('')), ['tls', 'wss'])
    assert.deepEqual(summary('[mqtt]\ntcp_port = 0\nws_port = 0'), [])
  })

  it('with a certificate: all four, each unless its port is 0', () => {
    assert.deepEqual(summary(TLS), ['tcp tcp 127.0.0.1:1883', 'tls tls 127.0.0.1:8883', 'ws ws 127.0.0.1:8083', 'wss wss 127.0.0.1:8084'])
    assert.deepEqual(closedListeners(config(TLS)), [])
    const off = '[mqtt]\ntls_port = 0\nwss_port = 0\n'
    assert.deepEqual(summary(off + TLS), ['tcp tcp 127.0.0.1:1883', 'ws ws 127.0.0.1:8083'])
    assert.deepEqual(closedListeners(config(off)), [])
  })

  it('a non-loopback listener with its own anonymous setting needs no node-wide one', () => {
    const row = '[[listener]]\nname = "one"\ntransport = "tcp"\nbind = "0.0.0.0"\nport = 1000\n'
    assert.equal(problems(row).length, 1)
    assert.deepEqual(problems(`${row}allow_anonymous = true\n`), [])
    assert.deepEqual(problems(`${row}allow_anonymous = false\n`), [])
    assert.equal(problems(`${row}allow_anonymous = true\nidentity = "cn"\n`).length, 1, 'there are no certificates without TLS')
    assert.equal(problems(`${row}allow_anonymous = true\nauthenticators = ["guess"]\n`).length, 1)
  })

  it('additional listeners inherit unset keys from [mqtt] and [tls]', () => {
    const text = `[mqtt]\ntcp_port = 0\nws_port = 0\ntls_port = 0\nwss_port = 0\nws_path = "/w"\nconnections_max = 7\n${TLS}ca = "ca.crt"\nverify_client = "optional"
[[tls.certificates]]\ncert = "d.crt"\nkey = "d.key"
[[listener]]\nname = "one"\ntransport = "wss"\nport = 1000
[[listener]]\nname = "two"\ntransport = "wss"\nbind = "::1"\nport = 2000\npath = "/x"\norigins = ["https://a.example", "null"]\ncert = "e.crt"\nkey = "e.key"\nca = "f.crt"\nverify_client = "required"\nconnections_max = 3
identity = "dn"
allow_anonymous = true
authenticators = ["certificate"]
sources = ["users"]
max_message_rate = 5
max_byte_rate = "2KiB"\n`
    const others = [{ cert: 'd.crt', key: 'd.key' }]
    assert.deepEqual(listeners(text), [
      {
        name: 'one',
        transport: 'wss',
        host: '127.0.0.1',
        port: 1000,
        path: '/w',
        origins: [],
        connectionsMax: 7,
        admission: { ...DEFAULT_ADMISSION, name: 'one' },
        maxMessageRate: 0,
        maxByteRate: 0,
        tls: { pair: { cert: 'c.crt', key: 'c.key' }, others, ca: 'ca.crt', verifyClient: 'optional' },
        hostPath: 'mqtt.bind',
      },
      {
        name: 'two',
        transport: 'wss',
        host: '::1',
        port: 2000,
        path: '/x',
        origins: ['https://a.example', 'null'],
        connectionsMax: 3,
        admission: { name: 'two', allowAnonymous: true, identity: 'dn', authenticators: ['certificate'], sources: ['users'] },
        maxMessageRate: 5,
        maxByteRate: 2048,
        tls: { pair: { cert: 'e.crt', key: 'e.key' }, others, ca: 'f.crt', verifyClient: 'required' },
        hostPath: 'listener[1].bind',
      },
    ])
  })
})

describe('relations between the keys of listeners', () => {
  const row = (lines: string): string => `[[listener]]\nname = "x"\nport = 1000\n${lines}\n`

  it('a non-loopback listener requires an explicit decision on anonymous access', () => {
    const exposed = ['[mqtt]\nbind = "0.0.0.0"', '[mqtt]\nbind = "0.0.0.0"\ntcp_port = 0', row('transport = "ws"\nbind = "::"')]
    for (const text of exposed) {
      assert.match(
        problems(text).join('\n'),
        /^c:\d+: (mqtt|listener\[0\])\.bind = "[^"]+": expected a loopback address .*allow_anonymous = true$/,
      )
      assert.deepEqual(problems(`${text}\n[security]\nallow_anonymous = true`), [])
    }
    assert.deepEqual(problems('[mqtt]\nbind = "0.0.0.0"\ntcp_port = 0\nws_port = 0'), [])
    assert.deepEqual(problems(row('transport = "ws"\nbind = "127.0.0.9"')), [])
  })

  it('certificate and key are required together, and client verification requires a CA', () => {
    const wrong = [
      ['[tls]\ncert = "a"', 'c:1: tls.key = "": expected a private key'],
      ['[tls]\nkey = "a"', 'tls.cert = "": expected a certificate'],
      [`${TLS}verify_client = "required"`, 'tls.ca = "": expected a file, because tls.verify_client is "required"'],
      [row('transport = "tls"'), 'listener[0] = {…}: expected cert and key, both here or both in [tls]'],
      [TLS + row('transport = "tls"\ncert = "a"'), 'listener[0] = {…}: expected cert and key, both here or both in [tls]'],
      [TLS + row('transport = "tls"\nverify_client = "optional"'), 'listener[0] = {…}: expected ca, because verify_client is "optional"'],
    ] as const
    for (const [text, expected] of wrong) {
      const found = problems(text)
      assert.equal(found.length, 1, text)
      assert.ok(found[0]?.includes(expected.replace(/^c:1: /, '')), `${found[0]} does not say ${expected}`)
    }
    config(TLS + row('transport = "tls"\nca = "a"\nverify_client = "optional"'))
  })

  it('keys that would have no effect are rejected', () => {
    assert.match(
      problems(row('transport = "tcp"\npath = "/x"')).join(),
      /neither path nor origins, because "tcp" is not a WebSocket transport/,
    )
    assert.match(problems(TLS + row('transport = "tls"\norigins = ["null"]')).join(), /neither path nor origins/)
    assert.match(problems(row('transport = "ws"\nverify_client = "required"')).join(), /none of cert, key, ca, verify_client and identity/)
  })

  it('ports are unique, including the admin and cluster ports', () => {
    const clash = (text: string): string => problems(text).join()
    assert.match(
      clash('[mqtt]\ntcp_port = 2000\nws_port = 2000'),
      /^c:3: mqtt\.ws_port = 2000: expected a port of its own: mqtt\.tcp_port has 127\.0\.0\.1:2000/,
    )
    assert.match(clash('http_port = 1883'), /^c:1: http_port = 1883: expected a port of its own: mqtt\.tcp_port has /)
    assert.match(clash('http_host = "0.0.0.0"\nhttp_port = 8083'), /^c:2: http_port = 8083: /)
    assert.match(clash(`http_host = "::"\nhttp_port = 1000\n${row('transport = "tcp"\nbind = "::1"')}`), /listener\[0\]\.port = 1000: /)
    assert.match(
      clash('roles = ["meta"]\nmeta_addrs = { 1 = "127.0.0.1:1228" }\nhttp_port = 1228'),
      /http_port = 1228: expected a port of its own: grpc_port has /,
    )
    config('http_port = 1228')
    config('http_port = 1883\n[mqtt]\nbind = "127.0.0.2"')
    config(`http_port = 1000\n${row('transport = "tcp"\nbind = "::1"')}`)
    config('roles = ["meta"]\nmeta_addrs = { 1 = "127.0.0.1:1228" }\nhttp_port = 1883')
    config('[mqtt]\ntcp_port = 0\nws_port = 0')
  })

  it('names are unique', () => {
    assert.match(
      problems(row('transport = "tcp"') + row('transport = "tcp"')).join(),
      /^c:6: listener\[1\]\.name = "x": expected a name that no other/,
    )
    assert.match(problems('[[listener]]\nname = "wss"\ntransport = "tcp"\nport = 1').join(), /those of \[mqtt\] are tcp, tls, ws and wss/)
  })

  it('paths and origins are as browsers and requests write them', () => {
    for (const path of ['mqtt', '/a b', '/a?b', '/a#b', '']) assert.equal(problems(`[mqtt]\nws_path = "${path}"`).length, 1, path)
    for (const origin of ['https://a.example/', 'a.example', 'https://A.example', '**']) {
      assert.equal(problems(row(`transport = "ws"\norigins = ["${origin}"]`)).length, 1, origin)
    }
    config(row('transport = "ws"\norigins = ["http://localhost:3000", "app://x"]\npath = "/a/b-c"'))
  })
})

describe('listeners behind proxies', () => {
  const row = (lines: string): string => `[[listener]]\nname = "x"\nport = 1000\n${lines}\n`
  const OPEN = '[security]\nallow_anonymous = true\n'

  it('a [[listener]] follows [mqtt] unless it says otherwise', () => {
    const keyOf = (lines: string) =>
      listeners(`${OPEN}[mqtt]\nproxy_protocol = true\n${row(`transport = "tcp"\n${lines}`)}`).at(-1)?.proxy?.protocolKey
    assert.deepEqual(['', 'proxy_protocol = true', 'proxy_protocol = false'].map(keyOf), [
      'mqtt.proxy_protocol',
      'listener[0].proxy_protocol',
      undefined,
    ])
  })

  it('refuses settings that cannot work, or that admit anonymous remote clients by default', () => {
    for (const [text, expected] of [
      ['[mqtt]\nproxy_protocol = true', /mqtt.proxy_protocol = true: .*allow_anonymous = true$/],
      ['[kafka]\nport = 9092\nproxy_protocol = true', /kafka.proxy_protocol = true: .*allow_anonymous = true$/],
      [row('transport = "ws"\nforwarded_for = true'), /listener\[0\].forwarded_for = true: .*allow_anonymous = true$/],
      [row('transport = "tcp"\nforwarded_for = true'), /proxy_protocol instead of forwarded_for/],
      [`${OPEN}trusted_proxies = ["lb.example"]`, /security.trusted_proxies.*CIDR/],
      [`${OPEN}trusted_proxies = []\n[admin]\nforwarded_for = true`, /security.trusted_proxies.*at least one/],
      ['[admin]\ntls = true', /admin.tls = true: .*tls.cert/],
    ] as const)
      assert.match(problems(text).join('\n'), expected)
  })
})
