// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'

const { inFunctionScope } = await import(new URL('../../../../scripts/set-up/function-scope.mjs', import.meta.url).href)

test('a wrapped chunk keeps every form of import and export', async () => {
  const chunk = `import {\n  sep,\n  join as join2\n} from "node:path/posix";\nimport "node:os";
var first = join2("a", "b");
import path, * as all from "node:path/posix";
function second() { let first = 1; first++; return path.sep + all.sep + first; }
export {\n  first,\n  first as alias,\n  second as default,\n  sep\n};\n`
  const wrapped = await import(`data:text/javascript,${encodeURIComponent(inFunctionScope(chunk, 3))}`)
  assert.deepEqual([wrapped.first, wrapped.alias, wrapped.default(), wrapped.sep], ['a/b', 'a/b', '//2', '/'])
})

test('the build fails for a chunk that wrapping would change', () => {
  assert.throws(() => inFunctionScope('var count = 0;\nfunction add() { count++; }\nexport { add, count };\n', 0), /"count" is a constant/)
  assert.throws(() => inFunctionScope('var lazy;\nexport { lazy };\n', 0), /must be initialized/)
  assert.throws(() => inFunctionScope('var text = `\nimport "example";\n`;\n', 0), /1 import statements/)
  assert.throws(() => inFunctionScope('export * from "node:os";\n', 0), /Unexpected "export"/)
})

test('the chunk of a lazily imported CommonJS package keeps its default export', async () => {
  const chunk = 'var require_package = () => 42;\nexport default require_package();\n'
  const loaded = await import(`data:text/javascript,${encodeURIComponent(inFunctionScope(chunk, 0))}`)
  assert.equal(loaded.default, 42)
})

test('every chunk of the built program loads, including those that only some features import', async () => {
  const directory = new URL('../../../program/', import.meta.url)
  const chunks = readdirSync(directory).filter((name) => name.endsWith('.js') && name !== 'main.js')
  assert.notEqual(chunks.length, 0)
  for (const name of chunks) await assert.doesNotReject(import(new URL(name, directory).href), name)
})
