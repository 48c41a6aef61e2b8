// SPDX-License-Identifier: Apache-2.0
// A resource file reads back as the items that it was written from, however it is saved.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { formatResourceFile, readResourceFile } from '../../../src/cli/admin/resources/resource-toml.ts'
import type { Shell } from '../../../src/cli/admin/shell.ts'
import { parseToml } from './fake-shell.ts'

const read = (text: string) => readResourceFile({ readText: async () => text, parseToml } as unknown as Shell, 'a.toml')

const PIECES = ['\n', '\r', "'", "'''", '"', '"""', '\\', ' ', '\t', '\0', '\u200b', '\u00a0', '#', '[[bans]]', 'a = 1', '😀']
const TEXTS = PIECES.flatMap((first) => PIECES.flatMap((second) => [first + second, `${first}\n${second}`]))

it('every text and nesting survives, in its order, with LF and CRLF', async () => {
  const entries = TEXTS.map((text) => ({
    resource: 'connectors',
    tenant: 'acme',
    item: {
      name: text,
      settings: { z: text, inner: { [text]: [text, { [text]: null }], empty: {} }, a: -1.5e-9, none: null, ['__proto__']: true },
      versions: [{ schema: text }, { references: [{ name: text }] }],
    },
  }))
  const text = formatResourceFile(entries)
  for (const saved of [text, text.replaceAll('\n', '\r\n')])
    assert.equal(JSON.stringify((await read(saved)).map(({ entry }) => entry)), JSON.stringify(entries))
})

it('a multi-line string stays readable, and keys after it have their lines', async () => {
  const text = formatResourceFile([
    { resource: 'schemas', item: { name: 'a', versions: [{ schema: '{\n  "type": "object"\n}', id: 7 }] } },
    { resource: 'schemas', item: { name: 'b', settings: { mode: 'x' } } },
  ])
  assert.ok(text.includes('\n  "type": "object"\n'))
  const [first, second] = await read(text)
  const lineOf = (start: string) => `a.toml:${text.split('\n').findIndex((line) => line.startsWith(start)) + 1}`
  assert.deepEqual(
    [first?.locate(['versions', '0', 'id']), second?.locate(['settings', 'mode']), second?.locate(['absent'])],
    [lineOf('id ='), lineOf('settings.mode'), 'a.toml:13'],
  )
})

it('a file of another shape is refused with its line', async () => {
  await assert.rejects(read('[[bans]]\n'), /a\.toml: expected "version = 1"/)
  await assert.rejects(read('version = 2\n'), /a\.toml:1: expected "version = 1"/)
  await assert.rejects(read('version = 1\n[bans]\nkind = "x"\n'), /a\.toml:2: bans: expected tables in double brackets/)
  await assert.rejects(read('version = 1\n[[bans]]\nkind = inf\n'), /a\.toml:2: bans: expected finite numbers/)
})
