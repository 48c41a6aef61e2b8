// SPDX-License-Identifier: Apache-2.0
// Linked modules behave like imported ones, or fail to load.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { link } from '../../sim/linker.ts'
import type * as Simulations from '../../sim/simulations.ts'
import { NondeterminismError, Poison } from '../../sim/world/poison.ts'

function linkLines(files: Readonly<Record<string, readonly string[]>>): { run(): unknown } {
  return link('main.js', new Map(Object.entries(files).map(([file, lines]) => [file, lines.join('\n')])))
}

it('every simulation links', async () => {
  const { SIMULATIONS } = link<typeof Simulations>('test/sim/simulations.js')
  for (const { load } of Object.values(SIMULATIONS)) assert.equal(typeof (await load()), 'function')
})

it('renamed, re-exported, namespace and dynamic imports share one instance of a module', async () => {
  const { run } = linkLines({
    'src/base/list.js': ['export const list = [];'],
    'src/raft/index.js': ["export * from './core.js';"],
    'src/raft/core.js': ["export { list as entries, } from '../base/list.js';"],
    'main.js': [
      "import { entries as renamed } from '#raft';",
      "import * as all from '#base/list';",
      "export async function run() { renamed.push(1); all.list.push(2); return (await import('#base/list')).list; }",
    ],
  })
  assert.deepEqual(await run(), [1, 2])
})

it('a stack trace has the file and line of the module', () => {
  const { run } = linkLines({ 'main.js': ["import { assert } from '#base/assert';", "export const run = () => assert(false, 'a');"] })
  // Node applies a module's source map if another test in this process has imported it.
  assert.throws(run, { stack: /src.base.assert\.[jt]s:.*\n.*dist.main\.js:2:/ })
})

it('a function imported from a built-in module is poisoned too', () => {
  const { run } = linkLines({ 'main.js': ["import { randomInt } from 'node:crypto';", 'export const run = () => randomInt(1);'] })
  const poison = new Poison()
  poison.install()
  try {
    assert.throws(run, NondeterminismError)
  } finally {
    poison.remove()
  }
  assert.equal(run(), 0)
})

it('unsupported syntax is rejected', () => {
  for (const line of ['export let a = 1;', 'export default 1;', 'await 1;'])
    assert.throws(() => linkLines({ 'main.js': [line] }), SyntaxError, line)
})
