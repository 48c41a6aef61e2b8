// SPDX-License-Identifier: Apache-2.0
// A configuration parsed in another thread is transferred losslessly in small chunks, and unchanged parts are shared.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { type LoadedConfig, loadConfig } from '#base/config/load'
import { planReload } from '#base/config/reload'
import { renderEffective } from '#base/config/text/render'
import { ConfigAssembler, configChunks } from '../../../../roles/configuration/config-chunks.ts'
import type { ConfigResult } from '../../../../roles/configuration/configuration.ts'

const usersOf = (names: readonly string[]): string =>
  names.map((name) => `[[security.users]]\nuser_name = "${name}"\npassword = "x"\n`).join('')

function load(text: string): { readonly kind: 'loaded' } & LoadedConfig {
  const outcome = loadConfig({ file: { name: 'config.toml', text, table: parse(text) } })
  assert.ok(outcome.kind === 'loaded')
  return outcome
}

function sent(reading: ConfigResult, running: LoadedConfig): ConfigResult {
  const assembly = new ConfigAssembler(running)
  for (const piece of configChunks(reading)) assembly.add(structuredClone(piece))
  return assembly.finish()
}

const NAMES = Array.from({ length: 1_000 }, (_, index) => `user-${index}`)
const RUNNING = load(usersOf(NAMES))

describe('a chunked configuration', () => {
  it('arrives as it was, with the line of each key', () => {
    const read = load(`[mqtt]\nsession_expiry_max = "never"\n[[topic]]\nfilter = "a"\n${usersOf([...NAMES, 'new'])}`)
    const arrived = sent(read, RUNNING)
    assert.ok(arrived.kind === 'loaded')
    assert.deepEqual(arrived.config, read.config)
    assert.equal(renderEffective(arrived.settings), renderEffective(read.settings))
    assert.deepEqual(planReload(RUNNING, arrived).applied, ['topic', 'security.users'])
  })

  it('has no chunk with more than 50 tables', () => {
    for (const piece of configChunks(RUNNING)) {
      if (piece.kind === 'rows') assert.ok(piece.rows.length <= 50)
      if (piece.kind === 'setting') assert.ok(!Array.isArray(piece.setting.value) || piece.setting.value.length <= 50, piece.path)
    }
  })

  it("unchanged tables and lists reuse the running configuration's objects", () => {
    const same = sent(load(usersOf(NAMES)), RUNNING)
    assert.ok(same.kind === 'loaded')
    assert.equal(same.config.security.users, RUNNING.config.security.users)
    const other = sent(load(usersOf(NAMES.with(7, 'other'))), RUNNING)
    assert.ok(other.kind === 'loaded')
    const changed = other.config.security.users.flatMap((user, index) => (user === RUNNING.config.security.users[index] ? [] : [index]))
    assert.deepEqual(changed, [7])
    const fewer = sent(load(usersOf(NAMES.slice(1))), RUNNING)
    assert.ok(fewer.kind === 'loaded')
    assert.equal(fewer.config.security.users.length, 999)
  })

  it('a refusal arrives with its problems', () => {
    assert.deepEqual(sent({ kind: 'refused', problems: ['one', 'two'] }, RUNNING), { kind: 'refused', problems: ['one', 'two'] })
  })
})
