// SPDX-License-Identifier: Apache-2.0
// What a join token stands for in the configuration.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { formatConfigError } from '#base/config/config-error'
import { formatJoinToken, readJoinToken } from '#base/config/join-token'
import { loadConfig } from '#base/config/load'

const token = { id: 'one', endsMs: 1000, key: Buffer.alloc(32, 7), members: [{ node: 1, address: '10.0.0.1:1228' }] }
const TEXT = formatJoinToken(token)
const FILE = 'cluster.secret_file=/tmp/secret'

const load = (...settings: readonly string[]) => loadConfig({ settings })

describe('cluster.join_token', () => {
  it('is read as it was written', () => {
    assert.deepEqual(readJoinToken(TEXT), token)
    for (const other of ['', 'x', 'e30', TEXT.slice(0, -8), 'bnVsbA']) assert.equal(readJoinToken(other), undefined)
  })

  it('supplies join and meta_addrs, unless these are set', () => {
    const engine = load(`cluster.join_token=${TEXT}`, FILE, 'node_id=4')
    assert.ok(engine.kind === 'loaded', JSON.stringify(engine))
    assert.deepEqual([engine.config.join, engine.config.metaAddrs], [true, token.members])
    const broker = load(`cluster.join_token=${TEXT}`, FILE, 'roles=broker', 'meta_addrs=2=10.0.0.2:1228')
    assert.ok(broker.kind === 'loaded', JSON.stringify(broker))
    assert.deepEqual([broker.config.join, broker.config.metaAddrs], [false, [{ node: 2, address: '10.0.0.2:1228' }]])
  })

  it('requires a secret file, and is never printed', () => {
    const outcome = load(`cluster.join_token=${TEXT}`)
    assert.ok(outcome.kind === 'refused')
    assert.match(outcome.problems.map(formatConfigError).join('\n'), /cluster\.secret_file = "": expected a file when cluster\.join_token/)
    const wrong = load('cluster.join_token=pasted_in_part', FILE)
    assert.ok(wrong.kind === 'refused')
    assert.doesNotMatch(wrong.problems.map(formatConfigError).join('\n'), /pasted_in_part/)
  })
})
