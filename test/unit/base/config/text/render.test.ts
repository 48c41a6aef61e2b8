// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { loadConfig } from '#base/config/load'
import { listEffective, renderEffective } from '#base/config/text/render'

function load(text: string) {
  const outcome = loadConfig({ file: { name: 'config.toml', text, table: parse(text) } })
  assert.ok(outcome.kind === 'loaded')
  return outcome
}

describe('the effective configuration', () => {
  it('is TOML that loads to the same values, and says where each comes from', () => {
    const text = '[mqtt]\nmax_qos = 1\nkeep_alive_max = "90s"\n[[topic]]\nfilter = "b/#"\n[[topic]]\noffline = false\nfilter = "a"'
    const outcome = loadConfig({
      file: { name: 'my.toml', text, table: parse(text) },
      environment: { ROBUSTMQ_MQTT__SESSION_EXPIRY_MAX: '3600s' },
      settings: ['engine.tail_bytes=2097153'],
    })
    assert.ok(outcome.kind === 'loaded')
    const shown = renderEffective(outcome.settings)
    assert.match(shown, /^max_qos = 1 # my.toml:2$/m)
    assert.match(shown, /^session_expiry_max = "1h" # ROBUSTMQ_MQTT__SESSION_EXPIRY_MAX$/m)
    assert.match(shown, /^tail_bytes = "2097153B" # --set$/m)
    assert.match(shown, /^tcp_port = 1883 # default$/m)
    assert.match(
      shown,
      /^\[\[topic\]\] # my.toml:4\nfilter = "b\/#" # my.toml:5\n\n\[\[topic\]\] # my.toml:6\nfilter = "a" # my.toml:8\noffline = false # my.toml:7\n$/m,
    )
    assert.deepEqual(load(shown).config, outcome.config)
  })

  it('truncates a list of over a thousand tables in the per-setting view, and counts the rest', () => {
    const { settings } = load('[[security.acl]]\npermission = "deny"\naction = "all"\n'.repeat(1002))
    const rules = listEffective(settings).filter(({ path }) => path.startsWith('security.acl') && !path.startsWith('security.acl_default'))
    assert.equal(rules.length, 2001)
    assert.deepEqual(rules.at(0), {
      path: 'security.acl[0].permission',
      value: '"deny"',
      source: 'config.toml:2',
      origin: 'file',
      isChangeable: true,
    })
    assert.equal(rules.at(-1)?.value, '# and 2 more')
  })
})
