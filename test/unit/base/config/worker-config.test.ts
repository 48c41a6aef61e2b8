// SPDX-License-Identifier: Apache-2.0
// A worker's derived configuration, and the constraints on [broker] workers.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { type LoadedConfig, loadConfig } from '#base/config/load'
import { planReload } from '#base/config/reload'
import { asMember, workerConfig } from '#base/config/worker-config'

const load = (text: string) => loadConfig({ file: { name: 'c.toml', text, table: parse(text) } })

function loaded(text: string): LoadedConfig {
  const outcome = load(text)
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome
}

function problems(text: string): readonly string[] {
  const outcome = load(text)
  return outcome.kind === 'refused' ? outcome.problems.map(formatConfigError) : []
}

const WORKERS = '[broker]\nworkers = 2\n'
const RATES = '[[listener]]\nname = "plant"\ntransport = "tcp"\nport = 2883\nmax_message_rate = 101\n'

describe('workers in the configuration', () => {
  it('are from 1 to 64, for nodes that serve clients', () => {
    assert.deepEqual(problems('[broker]\nworkers = 0'), ['c.toml:2: broker.workers = 0: expected an integer from 1 to 64'])
    assert.deepEqual(problems(`roles = ["engine"]\nmeta_addrs = { 1 = "127.0.0.1:1228" }\n${WORKERS}`), [
      'c.toml:4: broker.workers = 2: expected 1, or "broker" among the roles: this node serves no clients',
    ])
  })

  it('reserve ports that no other part of the node may use', () => {
    assert.deepEqual(problems(`${WORKERS}[mqtt]\ntcp_port = 1230`), [
      'c.toml:4: mqtt.tcp_port = 1230: expected a port of its own: broker.workers has 127.0.0.1:1230 already',
    ])
  })

  it('get Kafka ports of their own, at a step from the bound and the advertised ones', () => {
    const kafka = (step: number) =>
      `${WORKERS}[kafka]\nport = 9092\nadvertised_address = "[2001:db8::1]:30092"\nworker_port_step = ${step}\n`
    const { port, tlsPort, advertisedAddress } = workerConfig(asMember(loaded(kafka(10)), 'drawn_for_this_test'), 2).config.kafka
    assert.deepEqual([port, tlsPort, advertisedAddress], [9112, 0, '[2001:db8::1]:30112'])
    assert.deepEqual(problems(kafka(20_000)), [
      'c.toml:6: kafka.worker_port_step = 20000: expected at most 17721, so that the ports of all 2 workers are below 65536',
    ])
    assert.deepEqual(problems(`${kafka(10)}[amqp]\nport = 9102`), [
      'c.toml:6: kafka.worker_port_step = 10: expected a port of its own: amqp.port has 127.0.0.1:9102 already',
    ])
  })

  it('join a standalone node over loopback, with a private secret', () => {
    const node = asMember(loaded(WORKERS), 'drawn_for_this_test')
    const { config } = workerConfig(node, 2)
    assert.deepEqual(node.config.metaAddrs, [{ node: 1, address: '127.0.0.1:1228' }])
    assert.deepEqual(config.metaAddrs, node.config.metaAddrs)
    assert.equal(config.cluster.secret, 'drawn_for_this_test')
    assert.deepEqual(config.roles, ['broker'])
    assert.deepEqual([config.grpcPort, config.httpPort, config.broker.workers], [1230, 0, 1])
    assert.equal(config.dataPath, `${node.config.dataPath}/workers/2`)
  })

  it('ask their own node before the others of a cluster, whose secret they share', () => {
    const cluster = `node_id = 2\nmeta_addrs = { 1 = "127.0.0.1:1228", 2 = "127.0.0.1:2228" }\ngrpc_port = 2228\n${WORKERS}[cluster]\nsecret = "secret_of_a_cluster"`
    const node = loaded(cluster)
    assert.equal(asMember(node, 'another_secret_drawn'), node)
    const { config } = workerConfig(node, 1)
    assert.deepEqual(
      config.metaAddrs.map(({ node }) => node),
      [2, 1],
    )
    assert.equal(config.cluster.secret, 'secret_of_a_cluster')
  })

  it('share the rates of a listener', () => {
    assert.equal(workerConfig(loaded(WORKERS + RATES), 1).config.listener[0]?.maxMessageRate, 51)
  })

  it("apply the node's configuration reloads", () => {
    const of = (level: string): LoadedConfig =>
      workerConfig(asMember(loaded(`${WORKERS}[log]\nlevel = "${level}"`), 'drawn_for_this_test'), 1)
    const { outcome, applied, deferred, fixed } = planReload(of('info'), of('debug'))
    assert.ok(outcome.kind === 'loaded')
    assert.equal(outcome.config.log.level, 'debug')
    assert.deepEqual([applied, deferred, fixed], [['log.level'], [], []])
  })
})
