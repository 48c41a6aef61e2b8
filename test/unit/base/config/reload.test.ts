// SPDX-License-Identifier: Apache-2.0
// Configuration reloads: changes that apply, that need a restart, and that conflict with unchanged settings.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { type LoadedConfig, loadConfig } from '#base/config/load'
import { planReload } from '#base/config/reload'

function load(text: string): LoadedConfig {
  const outcome = loadConfig({ file: { name: 'config.toml', text, table: parse(text) } })
  assert.ok(outcome.kind === 'loaded', outcome.kind === 'refused' ? outcome.problems.map(formatConfigError).join('\n') : '')
  return outcome
}

describe('a reload', () => {
  it('of the same configuration changes nothing, however it is written', () => {
    const plan = planReload(load('[mqtt]\nconnect_timeout = "60s"'), load('mqtt.connect_timeout = "1m"\nnode_id = 1'))
    assert.deepEqual([plan.applied, plan.deferred, plan.fixed], [[], [], []])
  })

  it('applies what can change while the node runs, and only that', () => {
    const running = load('node_id = 7\n[engine]\nstripes = 2\n[mqtt]\ntcp_port = 1000\nsubscriptions_max = 5')
    const next = load(
      'node_id = 8\n[engine]\nstripes = 3\n[engine.retention]\nmax_age = "1h"\n[log]\nlevel = "debug"\nformat = "json"\n[mqtt]\ntcp_port = 2000\nsubscriptions_max = 6\nsession_expiry_max = "1d"\n[[topic]]\nfilter = "a"',
    )
    const plan = planReload(running, next)
    assert.deepEqual(plan.applied, ['log.level', 'engine.retention.max_age', 'mqtt.session_expiry_max', 'mqtt.subscriptions_max', 'topic'])
    assert.deepEqual(plan.deferred, ['log.format', 'mqtt.tcp_port'])
    assert.deepEqual(plan.fixed, ['node_id', 'engine.stripes'])
    assert.ok(plan.outcome.kind === 'loaded')
    const { config } = plan.outcome
    assert.deepEqual([config.nodeId, config.engine.stripes, config.log.format, config.mqtt.tcpPort], [7, 2, 'text', 1000])
    assert.deepEqual([config.log.level, config.engine.retention.maxAge, config.mqtt.subscriptionsMax], ['debug', 3_600_000, 6])
    assert.deepEqual(config.topic, [{ filter: 'a' }])
  })

  it('detects a changed, moved or removed table', () => {
    const running = load('[[topic]]\nfilter = "a"\n[[topic]]\nfilter = "b"')
    for (const text of ['[[topic]]\nfilter = "b"\n[[topic]]\nfilter = "a"', '[[topic]]\nfilter = "a"', '']) {
      assert.deepEqual(planReload(running, load(text)).applied, ['topic'], text)
    }
  })

  it('reports a change that needs a restart each time, until it is reverted', () => {
    const running = load('[mqtt]\ntcp_port = 1000')
    const first = planReload(running, load('[mqtt]\ntcp_port = 2000'))
    assert.ok(first.outcome.kind === 'loaded')
    assert.deepEqual(planReload(first.outcome, load('[mqtt]\ntcp_port = 2000')).deferred, ['mqtt.tcp_port'])
    assert.deepEqual(planReload(first.outcome, load('[mqtt]\ntcp_port = 1000')).deferred, [])
  })

  it('is rejected if the reloadable changes conflict with the settings that stay', () => {
    const listener = 'listener = [{ name = "a", transport = "tcp", port = 1000, sources = ["web"] }]'
    const { outcome } = planReload(load(`${listener}\nauthentication.http = [{ name = "web", url = "http://127.0.0.1/" }]`), load(''))
    assert.ok(outcome.kind === 'refused')
    assert.match(outcome.problems.map(formatConfigError).join(), /expected names of configured sources/)
  })

  it('derives defaults from the settings that stay', () => {
    const running = load('[mqtt]\nbind = "0.0.0.0"\n[security]\nallow_anonymous = true')
    const plan = planReload(running, load('[mqtt]\nbind = "127.0.0.1"'))
    assert.deepEqual(plan.deferred, ['mqtt.bind'])
    assert.ok(plan.outcome.kind === 'loaded')
    assert.equal(plan.outcome.config.security.allowAnonymous, false)
  })
})
