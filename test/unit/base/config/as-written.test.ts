// SPDX-License-Identifier: Apache-2.0
// Common spellings of keys and values are accepted if unambiguous, and rejected otherwise.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { environmentName } from '#base/config/environment'
import { type ConfigLayers, loadConfig } from '#base/config/load'
import { type Config, keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import { nearest } from '#base/config/text/nearest'
import { canonicalName } from '#base/config/text/normalize'
import { renderEffective } from '#base/config/text/render'

const file = (text: string) => ({ name: 'c.toml', text, table: parse(text) })

function loaded(layers: ConfigLayers | string): Config {
  const outcome = loadConfig(typeof layers === 'string' ? { file: file(layers) } : layers)
  assert.ok(outcome.kind === 'loaded', outcome.kind === 'refused' ? outcome.problems.map(formatConfigError).join('\n') : '')
  return outcome.config
}

function refused(layers: ConfigLayers | string): string {
  const outcome = loadConfig(typeof layers === 'string' ? { file: file(layers) } : layers)
  assert.ok(outcome.kind === 'refused', 'it is refused')
  return outcome.problems.map(formatConfigError).join('\n')
}

const PATHS = [...keysOf(SCHEMA), ...tablesOf(SCHEMA)].map(({ path }) => path)

describe('names of keys', () => {
  it('no two keys differ in letter case, "-" and "_" only', () => {
    assert.equal(new Set(PATHS.map(canonicalName)).size, PATHS.length)
    for (const { path, tables } of tablesOf(SCHEMA)) {
      const names = Object.keys(tables.columns)
      assert.equal(new Set(names.map(canonicalName)).size, names.length, path)
    }
  })

  it('may be in camelCase, with dashes or in capitals, in every layer', () => {
    const { mqtt, mqttOfflineMessage, topic } = loaded({
      file: file('[MQTT]\nmaxQos = 1\n[mqttOfflineMessage]\nstore-qos0 = true\n[[Topic]]\nfilter = "a"\nstoreQoS0 = true'),
      environment: { ROBUSTMQ_MQTT__TCPPORT: '1234' },
      settings: ['mqtt.wsPort=1235'],
    })
    assert.deepEqual([mqtt.maxQos, mqtt.tcpPort, mqtt.wsPort, mqttOfflineMessage.storeQos0], [1, 1234, 1235, true])
    assert.deepEqual(topic, [{ filter: 'a', storeQos0: true }])
    assert.match(
      refused('[[Topic]]\n[[Topic]]\nfilter = ""'),
      /^c\.toml:1: topic\[0\]\.filter is missing.*\nc\.toml:3: topic\[1\]\.filter = "": /,
    )
  })
})

describe('values', () => {
  for (const [text, of, expected] of [
    ['log.level = "INFO"', (config: Config) => config.log.level, 'info'],
    ['log.level = "warning"', (config: Config) => config.log.level, 'warn'],
    ['engine.default_storage = "EngineRocksDB"', (config: Config) => config.engine.defaultStorage, 'rocksdb'],
    ['engine.default_storage = "EngineMemory"', (config: Config) => config.engine.defaultStorage, 'memory'],
    ['engine.default_storage = "Segment"', (config: Config) => config.engine.defaultStorage, 'segment'],
    ['mqtt.shared_policy = "RoundRobin"', (config: Config) => config.mqtt.sharedPolicy, 'round_robin'],
    ['roles = "Meta, broker, engine"', (config: Config) => config.roles, ['meta', 'broker', 'engine']],
    ['mqtt.tcp_port = "1999"', (config: Config) => config.mqtt.tcpPort, 1999],
    ['mqtt.retain_available = "False"', (config: Config) => config.mqtt.retainAvailable, false],
    ['mqtt.retain_available = "off"', (config: Config) => config.mqtt.retainAvailable, false],
    ['mqtt.retain_available = 0', (config: Config) => config.mqtt.retainAvailable, false],
    ['engine.retention.max_bytes = "10 GB"', (config: Config) => config.engine.retention.maxBytes, 10 * 2 ** 30],
    ['engine.retention.max_bytes = 1048576', (config: Config) => config.engine.retention.maxBytes, 2 ** 20],
    ['limits.memory_high = "Auto"', (config: Config) => config.limits.memoryHigh, Number.POSITIVE_INFINITY],
    ['engine.retention.max_age = "7 Days"', (config: Config) => config.engine.retention.maxAge, 604_800_000],
    ['mqtt.session_expiry_max = "Never"', (config: Config) => config.mqtt.sessionExpiryMax, Number.POSITIVE_INFINITY],
    ['mqtt.session_expiry_max = 3600', (config: Config) => config.mqtt.sessionExpiryMax, 3_600_000],
    ['mqtt.keep_alive_max = "90"', (config: Config) => config.mqtt.keepAliveMax, 90_000],
    ['mqtt.sys_interval = 0', (config: Config) => config.mqtt.sysInterval, 0],
  ] as const)
    it(text, () => assert.deepEqual(of(loaded(text)), expected))

  it('a single value becomes a one-element list, but a string is never split at commas', () => {
    const rule = 'permission = "deny"\naction = "All"\n'
    const { acl } = loaded(`[[security.acl]]\n${rule}topics = "a/#"\nqos = 1`).security
    assert.deepEqual(acl, [{ permission: 'deny', action: 'all', topics: ['a/#'], qos: [1] }])
    assert.match(refused(`[[security.acl]]\n${rule}topics = "a, b"`), /topics = "a, b": expected a list of strings/)
  })

  it('composed and decomposed Unicode spell the same user name', () => {
    const user = (name: string): string => `[[security.users]]\nuser_name = "${name}"\npassword = "x"\n`
    const [one, other] = [user('J\u00fcrgen'), user('Ju\u0308rgen')]
    loaded(other)
    assert.match(refused(one + other), /users\[1\]\.user_name = .* a name that security\.users\[0\] does not have already/)
  })

  it("retention on a view's name is refused", () => {
    const tables = (section: string, filter: string): string =>
      `[[${section}.topic]]\nname = "doors"\nfilter = "doors/+"\n[[topic]]\nfilter = "${filter}"\nmax_age = "1h"\n`
    for (const section of ['kafka', 'rocketmq']) {
      assert.match(refused(tables(section, 'doors')), /topic\[0\]\.filter = "doors": expected "doors\/\+"/)
      loaded(tables(section, 'doors/+'))
    }
  })

  it('a number without a unit is refused where seconds are not the only reading', () => {
    assert.match(refused('engine.retention.max_age = 7'), /max_age = 7: expected a unit after the number, as in "7s"/)
    assert.match(refused('meta.heartbeat_interval = "100"'), /heartbeat_interval = "100": expected a unit/)
  })

  it('quotes left around a value by a shell or env file are stripped', () => {
    const environment = { ROBUSTMQ_DATA_PATH: '"/data"', ROBUSTMQ_ROLES: '["meta", "broker", "engine"]', ROBUSTMQ_NODE_ID: "'7'" }
    const { dataPath, roles, nodeId } = loaded({ environment })
    assert.deepEqual([dataPath, roles, nodeId], ['/data', ['meta', 'broker', 'engine'], 7])
  })

  it('quotes around a secret are kept, as in the released version, since other nodes may use them too', () => {
    const { cluster } = loaded({ environment: { ROBUSTMQ_CLUSTER__SECRET: '"0123456789abcdef"' } })
    assert.equal(cluster.secret, '"0123456789abcdef"')
  })

  it('an address must not contain a port or brackets', () => {
    assert.match(refused('mqtt.bind = "127.0.0.1:1883"'), /expected an address without a port: the port is a separate key/)
    assert.match(refused('mqtt.bind = "[::1]"'), /expected no brackets: "::1"/)
    assert.match(refused('mqtt.bind = "*"'), /"0\.0\.0\.0" binds all/)
    assert.match(refused('mqtt.bind = "127.0.0.256"'), /expected an IP address or a host name/)
  })
})

describe('secrets', () => {
  it('the redaction placeholder is rejected as a secret, with an explanation', () => {
    const text = '[cluster]\nsecret = "0123456789abcdef"\n[[security.users]]\nuser_name = "ann"\npassword = "hunter2"\n'
    const outcome = loadConfig({ file: file(text) })
    assert.ok(outcome.kind === 'loaded')
    const printed = refused(renderEffective(outcome.settings))
    const words = 'expected the secret itself: "…" is only the mask in a printed configuration'
    assert.match(printed, new RegExp(`cluster\\.secret = "…": ${words}`))
    assert.match(printed, new RegExp(`security\\.users\\[0\\]\\.password = "…": ${words}`))
  })
})

describe('the environment of Kubernetes and Docker', () => {
  it('variables of Services and linked containers are not configuration, whatever these are named', () => {
    const { httpPort, clusterName } = loaded({
      environment: {
        ROBUSTMQ_MQTT_SERVICE_HOST: '10.0.0.1',
        ROBUSTMQ_MQTT_SERVICE_PORT: '1883',
        ROBUSTMQ_MQTT_SERVICE_PORT_MQTT_TLS: '8883',
        ROBUSTMQ_MQTT_PORT: 'tcp://10.0.0.1:1883',
        ROBUSTMQ_MQTT_PORT_1883_TCP: 'tcp://10.0.0.1:1883',
        ROBUSTMQ_MQTT_PORT_1883_TCP_PROTO: 'tcp',
        ROBUSTMQ_MQTT_PORT_1883_TCP_PORT: '1883',
        ROBUSTMQ_MQTT_PORT_1883_TCP_ADDR: '10.0.0.1',
        ROBUSTMQ_HTTP_PORT: 'tcp://10.0.0.1:80',
        ROBUSTMQ_CLUSTER_NAME: '/web/robustmq-cluster',
        ROBUSTMQ_ENV_NODE_VERSION: '24',
      },
    })
    assert.deepEqual([httpPort, clusterName], [58080, 'robustmq'])
  })

  it('our own variables are read beside them, and a misspelled one is refused', () => {
    assert.equal(loaded({ environment: { ROBUSTMQ_HTTP_PORT: '1234' } }).httpPort, 1234)
    assert.match(
      refused({ environment: { ROBUSTMQ_MQTT__TCP_PROT: '1' } }),
      /^ROBUSTMQ_MQTT__TCP_PROT: .* did you mean ROBUSTMQ_MQTT__TCP_PORT\?$/,
    )
  })
})

describe('keys of other brokers', () => {
  for (const [written, meant] of [
    ['port', 'mqtt.tcp_port'],
    ['mqtt.port', 'mqtt.tcp_port'],
    ['mqtt.max_connections', 'mqtt.connections_max'],
    ['max_connections', 'mqtt.connections_max'],
    ['mqtt.max_subscriptions', 'mqtt.subscriptions_max'],
    ['password_file', 'security.users'],
    ['security.password_file', 'security.users'],
    ['acl_file', 'security.acl'],
    ['allow_anonymous', 'security.allow_anonymous'],
    ['persistence_location', 'data_path'],
    ['log_level', 'log.level'],
    ['tls.certfile', 'tls.cert'],
    ['message_size_limit', 'mqtt.max_packet_size'],
    ['max_inflight_messages', 'mqtt.inflight_max'],
    ['host', 'mqtt.bind'],
    ['mqtt.max_qso', 'mqtt.max_qos'],
  ] as const)
    it(`${written} gets the suggestion ${meant}`, () => assert.equal(nearest(written, PATHS), meant))

  it('the suggestion for an environment variable is a variable name', () =>
    assert.match(
      refused({ environment: { ROBUSTMQ_PASSWORD_FILE: 'x' } }),
      new RegExp(`did you mean ${environmentName('security.users')}\\?$`),
    ))
})
