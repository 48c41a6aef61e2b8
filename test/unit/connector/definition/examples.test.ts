// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { type ConnectorTable, readDefinition } from '../../../../src/connector/definition/definition.ts'
import { SINK_TYPES } from '../../../../src/connector/sink/sink-types.ts'
import { recordOf } from '../sink-record.ts'

const places = {
  disk: { open: () => Promise.reject(new Error('no example has a file')) },
  environment: { CONNECTOR_PASSWORD: 'secret', CONNECTOR_S3_KEY: 'key' },
  allowedHosts: undefined,
}

it('the sink examples are valid, and show how a message is transformed', async () => {
  const page = readFileSync('docs/data/sinks.md', 'utf8').replaceAll('\\\n', '')
  const examples = [...page.matchAll(/^robustmq ctl connectors put (\w+) (.*)$/gm)].map(
    ([, name = '', words = '']): [string, ConnectorTable] => [
      name,
      Object.fromEntries(
        [...words.matchAll(/(\w+)=(?:'([^']*)'|(\S+))/g)].map(([, key, quoted, plain = '']) => [
          key,
          key === 'fields' || /^(\d+|true)$/.test(plain) ? JSON.parse(quoted ?? plain) : (quoted ?? plain),
        ]),
      ),
    ],
  )
  const types = new Set<string>()
  for (const [name, table] of examples) {
    const { source, ...definition } = await readDefinition(name, table, places)
    assert.ok(source === undefined && 'sink' in definition && definition.sink !== undefined)
    const { sink, settings } = definition
    types.add(sink.type)
    assert.ok(sink.preview(settings, recordOf('plant/7/a', { temp: 21.5, ts: 1_769_851_800 })), name)
  }
  const listed = [...page.matchAll(/^\| \[`(\w+)`\]/gm)].map(([, type]) => type as string)
  assert.deepEqual([...types].sort(), listed.sort())
  assert.ok(listed.every((type) => SINK_TYPES.some((known) => known.type === type)))
})

it('a filter below $audit names the filter that exports the audit log', async () => {
  const defectsOf = async (filter: string) => (await readDefinition('siem', { type: 'file', file: 'a', filter }, places)).defects.join()
  for (const filter of ['$audit/#', '$audit/+', '$audit/login']) assert.match(await defectsOf(filter), /use the filter \$audit /)
  for (const filter of ['$audit', '$auditors/#', 'audit/#']) assert.equal(await defectsOf(filter), '')
})
