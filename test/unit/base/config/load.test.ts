// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { environmentName } from '#base/config/environment'
import { type ConfigFile, type ConfigLayers, loadConfig } from '#base/config/load'
import { type Config, keysOf, SCHEMA } from '#base/config/schema'

const file = (text: string): ConfigFile => ({ name: 'config.toml', text, table: parse(text) })

function loaded(layers: ConfigLayers): Config {
  const outcome = loadConfig(layers)
  assert.equal(outcome.kind, 'loaded', outcome.kind === 'refused' ? outcome.problems.map(formatConfigError).join('\n') : '')
  return (outcome as { config: Config }).config
}

function refused(layers: ConfigLayers): readonly string[] {
  const outcome = loadConfig(layers)
  assert.equal(outcome.kind, 'refused')
  return outcome.kind === 'refused' ? outcome.problems.map(formatConfigError) : []
}

describe('configuration: layers', () => {
  it('an empty configuration is valid: every key has a default', () => {
    const config = loaded({})
    assert.equal(config.mqtt.tcpPort, 1883)
    assert.equal(config.mqtt.maxPacketSize, 16 * 1024 * 1024)
    assert.equal(config.mqtt.connectTimeout, 15_000)
    assert.equal(config.mqtt.sessionExpiryMax, Number.POSITIVE_INFINITY)
    assert.equal(config.engine.retention.maxAge, 7 * 86_400_000)
    assert.equal(config.mqttOfflineMessage.storeQos0, false)
    assert.deepEqual(config.roles, ['meta', 'broker', 'engine'])
    assert.deepEqual(loaded({ file: file('') }), config)
  })

  it('precedence is defaults, file, environment, then --set, of which the last wins', () => {
    const layers = {
      file: file('node_id = 2\n[mqtt]\nmax_qos = 0\ntcp_port = 1\nreceive_maximum = 7'),
      environment: { ROBUSTMQ_MQTT__MAX_QOS: '1', ROBUSTMQ_MQTT__TCP_PORT: '2', PATH: '/bin' },
      settings: ['mqtt.tcp_port=3', 'mqtt.tcp_port = 4'],
    }
    const config = loaded(layers)
    assert.equal(config.nodeId, 2)
    assert.equal(config.mqtt.receiveMaximum, 7)
    assert.equal(config.mqtt.maxQos, 1)
    assert.equal(config.mqtt.tcpPort, 4)
  })

  it('the environment reaches every key, in the file or not', () => {
    for (const { path, key, names } of keysOf(SCHEMA)) {
      const written = key.format(key.default).replaceAll(/["[\]]/g, '')
      const outcome = loadConfig({ environment: { [environmentName(path)]: written } })
      assert.ok(outcome.kind === 'loaded', path)
      assert.equal(outcome.settings.get(path)?.source.kind, 'environment', path)
      const value = names.reduce<unknown>((inner, name) => (inner as Record<string, unknown>)[name], outcome.config)
      assert.deepEqual(value, key.default, path)
    }
    assert.equal(environmentName('engine.retention.max_age'), 'ROBUSTMQ_ENGINE__RETENTION__MAX_AGE')
  })

  it('variables that Kubernetes sets for a service named robustmq are not configuration', () => {
    loaded({
      environment: {
        ROBUSTMQ_SERVICE_HOST: '10.0.0.1',
        ROBUSTMQ_SERVICE_PORT_MQTT: '1883',
        ROBUSTMQ_PORT: 'tcp://10.0.0.1:1883',
        ROBUSTMQ_PORT_1883_TCP_ADDR: '10.0.0.1',
      },
    })
  })
})

describe('configuration: errors', () => {
  it('all errors are reported, each with location, key, value and expectation', () => {
    const text = 'node_id = 0\n\n[mqtt]\nmax_qos = 3\ntcp_port = "x"\nmax_packet_size = "1Mbit"\n\n[log]\nlevel = "loud"\n'
    const problems = refused({ file: file(text), environment: { ROBUSTMQ_MQTT__CONNECT_TIMEOUT: '10' }, settings: ['mqtt.bind'] })
    assert.deepEqual(problems, [
      'config.toml:1: node_id = 0: expected an integer from 1 to 65535',
      'config.toml:4: mqtt.max_qos = 3: expected an integer from 0 to 2',
      'config.toml:5: mqtt.tcp_port = "x": expected an integer from 0 to 65535',
      'config.toml:6: mqtt.max_packet_size = "1Mbit": expected a size from "1KiB" to "256MiB" (units KiB, MiB, GiB, TiB), or a count of bytes',
      'config.toml:9: log.level = "loud": expected one of "debug", "info", "warn", "error"',
      'ROBUSTMQ_MQTT__CONNECT_TIMEOUT: mqtt.connect_timeout = "10": expected a unit after the number, as in "10s": ms, s, m, h or d',
      '--set: mqtt.bind = "": expected section.key=value',
    ])
  })

  it('an unknown key gets a suggestion with a similar spelling or from another section', () => {
    const problems = refused({
      file: file('tcp_port = 1\n[mqtt]\nmax_qso = 1\n[engine.retention]\nzzz = 1\n[weather]\nsun = true'),
      environment: { ROBUSTMQ_MQTT_MAX_QOS: '1', ROBUSTMQ_DATA_PAHT: '/x' },
      settings: ['engine.stripe=1'],
    })
    assert.deepEqual(problems, [
      'config.toml:1: tcp_port: there is no such key, did you mean mqtt.tcp_port?',
      'config.toml:3: mqtt.max_qso: there is no such key, did you mean mqtt.max_qos?',
      'config.toml:5: engine.retention.zzz: there is no such key',
      'config.toml:6: weather: there is no such key',
      'ROBUSTMQ_DATA_PAHT: data_paht: there is no such key, did you mean ROBUSTMQ_DATA_PATH?',
      'ROBUSTMQ_MQTT_MAX_QOS: mqtt_max_qos: there is no such key, did you mean ROBUSTMQ_MQTT__MAX_QOS?',
      '--set: engine.stripe: there is no such key, did you mean engine.stripes?',
    ])
  })

  it('an error in the file is reported even if a later layer overrides it', () => {
    assert.equal(refused({ file: file('[mqtt]\nmax_qos = 9'), settings: ['mqtt.max_qos=1'] }).length, 1)
  })

  it('a section that is a value, a value that is a section, names of Object.prototype', () => {
    const problems = refused({ file: file('mqtt = 5\n[node_id]\nx = 1\n[__proto__]\nx = 1\n[constructor]\nname = 1') })
    assert.deepEqual(problems, [
      'config.toml:1: mqtt = 5: expected a section, [mqtt]',
      'config.toml:2: node_id = {…}: expected an integer from 1 to 65535',
      'config.toml:4: __proto__: there is no such key',
      'config.toml:6: constructor: there is no such key',
    ])
  })

  it('roles: a name twice, an unknown name, none', () => {
    for (const roles of ['["meta", "meta"]', '["meta", "brocker"]', '[]', '5']) {
      assert.match(refused({ file: file(`roles = ${roles}`) }).join(), /^config.toml:1: roles = .*: expected a list of distinct names/)
    }
    assert.deepEqual(loaded({ settings: ['roles=engine, broker,meta'] }).roles, ['meta', 'broker', 'engine'])
  })
})

describe('configuration: relations between keys', () => {
  it('a non-loopback listener requires an explicit decision on anonymous access', () => {
    const isOpen = (...settings: string[]): boolean => loaded({ settings }).security.allowAnonymous
    assert.ok(!isOpen('mqtt.bind=0.0.0.0') && !isOpen('mqtt.bind=127.0.0.1.example.org'))
    assert.ok(isOpen('mqtt.bind=0.0.0.0', 'security.allow_anonymous=true'))
    assert.ok(isOpen('mqtt.bind=0.0.0.0', 'mqtt.tcp_port=0', 'mqtt.ws_port=0'))
    for (const host of ['localhost', '::1', '127.1.2.3']) assert.ok(isOpen(`mqtt.bind=${host}`))
  })

  it('no log may be smaller than the configured maximum packet size', () => {
    const problems = refused({ settings: ['mqtt.max_packet_size=128MiB'] })
    assert.deepEqual(problems, ['default: engine.memory_bytes = "64MiB": expected at least mqtt.max_packet_size, which is "128MiB"'])
  })

  it('files of released versions with small buffers stay valid: the largest packet was 2MiB', () => {
    loaded({ settings: ['mqtt.write_queue_bytes=2MiB', 'engine.tail_bytes=2MiB', 'engine.memory_bytes=2MiB'] })
    loaded({ settings: ['mqtt.max_packet_size=256MiB', 'engine.memory_bytes=256MiB'] })
  })

  it('a standalone node has all roles, and a cluster member any subset', () => {
    assert.match(refused({ settings: ['roles=meta'] }).join(), /^--set: roles = \["meta"\]: expected all three roles/)
    assert.deepEqual(loaded({ settings: ['roles=meta', 'meta_addrs=1=127.0.0.1:1228,2=127.0.0.1:1229'] }).roles, ['meta'])
    assert.deepEqual(loaded({ settings: ['meta_addrs=1=127.0.0.1:1228'] }).roles, ['meta', 'broker', 'engine'])
    for (const pair of ['meta,broker', 'meta,engine', 'broker,engine'])
      assert.equal(loaded({ settings: [`roles=${pair}`, 'meta_addrs=1=127.0.0.1:1228'] }).roles.join(), pair)
    assert.deepEqual(loaded({ settings: ['roles=broker', 'meta_addrs=1=127.0.0.1:1228'] }).roles, ['broker'], 'it needs no node_id')
  })
})
