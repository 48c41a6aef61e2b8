// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { kafkaListenersOf } from '#base/config/kafka-listener'
import { exposureErrors, type LoadedConfig, loadConfig } from '#base/config/load'
import { isRuntimeKey } from '#base/config/runtime-keys'
import { tenantConfig } from '#base/config/tenant-config'
import { workerConfig } from '#base/config/worker-config'

/** Each row overrides the listener "external" on port 9094. */
const load = (rows: readonly object[], ...settings: readonly string[]) =>
  loadConfig({
    settings,
    environment: { ROBUSTMQ_KAFKA__LISTENER: JSON.stringify(rows.map((row) => ({ name: 'external', port: 9094, ...row }))) },
  })

function loaded(...given: Parameters<typeof load>): LoadedConfig {
  const outcome = load(...given)
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome
}

const TLS = { transport: 'tls', cert: 'a', key: 'b' }

describe('[[kafka.listener]]', () => {
  test('inherits the keys that it does not set', () => {
    const own = { name: 'own', port: 9095, bind: '::1', connections_max: 5, proxy_protocol: false }
    const { config } = loaded([{}, own], 'mqtt.bind=0.0.0.0', 'kafka.connections_max=7', 'kafka.proxy_protocol=true')
    assert.deepEqual(
      kafkaListenersOf(config).map(({ host, connectionsMax, proxy }) => [host, connectionsMax, proxy?.protocolKey]),
      [
        ['0.0.0.0', 7, 'kafka.proxy_protocol'],
        ['::1', 5, undefined],
      ],
    )
  })

  test('a worker shifts the port and the advertised port', () => {
    const rows = [{ advertised_address: 'a:19094' }, { name: 'other', port: 9095, advertised_address: 'b' }]
    const { config } = workerConfig(loaded(rows, 'broker.workers=2', 'kafka.worker_port_step=10'), 2)
    assert.deepEqual(
      kafkaListenersOf(config).map(({ port, advertised }) => `${port} ${advertised.host}:${advertised.port}`),
      ['9114 a:19114', '9115 b:9115'],
    )
  })

  test('a tenant admits neither its anonymous clients nor its certificates', () => {
    const { config } = loaded([{ ...TLS, allow_anonymous: true, identity: 'cn' }])
    const [listener] = kafkaListenersOf(tenantConfig(config, 'acme'))
    assert.deepEqual([listener?.admission.allowAnonymous, listener?.admission.identity], [false, 'none'])
  })

  test('needs users or its own allow_anonymous where other machines reach it', () => {
    const exposed = (row: object, ...settings: readonly string[]) => exposureErrors(loaded([row], ...settings), '').map(({ path }) => path)
    assert.deepEqual(exposed({}), [])
    assert.deepEqual(exposed({}, 'kafka.bind=0.0.0.0'), ['kafka.bind'])
    assert.deepEqual(exposed({ bind: '0.0.0.0' }), ['kafka.listener[0].bind'])
    assert.deepEqual(exposed({ proxy_protocol: true }), ['kafka.listener[0].proxy_protocol'])
    assert.deepEqual(exposed({ bind: '0.0.0.0', allow_anonymous: true }), [])
  })

  test('cannot be set for the whole cluster', () => assert.equal(isRuntimeKey('kafka.listener'), false))

  for (const [what, path, rows, ...settings] of [
    ['a repeated name', 'kafka.listener[1].name', [{}, { port: 9095 }]],
    ['the name of kafka.port', 'kafka.listener[0].name', [{ name: 'kafka' }], 'kafka.port=9092'],
    ['the name of a [[listener]]', 'kafka.listener[0].name', [{}], 'listener=[{"name":"external","transport":"tcp","port":1884}]'],
    ['a repeated port', 'kafka.listener[1].port', [{}, { name: 'other' }]],
    ['the port of MQTT', 'kafka.listener[0].port', [{ port: 1883 }]],
    ['the port of a worker', 'kafka.worker_port_step', [{}], 'kafka.port=9092', 'broker.workers=2', 'kafka.worker_port_step=1'],
    [
      'a worker port above 65535',
      'kafka.worker_port_step',
      [{ advertised_address: 'a:65530' }],
      'broker.workers=2',
      'kafka.worker_port_step=10',
    ],
    [
      'a repeated address',
      'kafka.listener[0].advertised_address',
      [{ advertised_address: 'a:9092' }],
      'kafka.port=9092',
      'kafka.advertised_address=a',
    ],
    ['an unused address', 'kafka.advertised_address', [{}], 'kafka.advertised_address=a'],
    ['TLS without a certificate', 'kafka.listener[0]', [{ transport: 'tls' }]],
    ['a certificate without TLS', 'kafka.listener[0].transport', [{ cert: 'a', key: 'b' }]],
    ['verification without TLS', 'kafka.listener[0]', [{ verify_client: 'required' }]],
    ['verification without a CA', 'kafka.listener[0]', [{ ...TLS, verify_client: 'required' }]],
    ['an unknown source', 'kafka.listener[0].sources', [{ sources: ['ldap'] }]],
    ['the PROXY protocol without proxies', 'security.trusted_proxies', [{ proxy_protocol: true }], 'security.trusted_proxies='],
  ] as const) {
    test(`refuses ${what}`, () => {
      const outcome = load(rows, ...settings)
      assert.deepEqual(outcome.kind === 'refused' && outcome.problems.map((problem) => problem.path), [path])
    })
  }
})
