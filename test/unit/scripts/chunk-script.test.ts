// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { runInThisContext } from 'node:vm'
import { chunkScript } from '../../../scripts/package/chunk-script.ts'
import { ChunkLoader } from '../../../src/runtime/program/chunk-loader.ts'
import { CodeCache } from '../../../src/runtime/program/code-cache.ts'
import { ProgramPack } from '../../../src/runtime/program/program-pack.ts'

const require = createRequire(import.meta.url)
const pack = ProgramPack.open()
const STATIC = { kind: 'import-statement' }
const DYNAMIC = { kind: 'dynamic-import' }

const run = async (...chunk: Parameters<typeof chunkScript>) =>
  runInThisContext(await chunkScript(...chunk))(require, require, (specifier: string) => `imported ${specifier}`)

test('a script keeps every form of import and export', async () => {
  const chunk = `import {\n  sep,\n  join as join2\n} from "node:path/posix";\nimport "node:os";
var first = join2("a", "b");
import path, * as all from "node:path/posix";
function second() { let first = 1; first++; return path.sep + all.sep + first; }
/** @type {() => import("./types.js")} */
var later = () => import("./other.js");
export {\n  first,\n  first as alias,\n  second as default,\n  later,\n  sep\n};\n`
  const loaded = await run(chunk, [STATIC, STATIC, STATIC, DYNAMIC])
  assert.deepEqual([loaded.first, loaded.alias, loaded.default(), loaded.sep], ['a/b', 'a/b', '//2', '/'])
  assert.equal(loaded.later(), 'imported ./other.js')
})

test('a script runs in strict mode, like a module', async () => {
  await assert.rejects(run('undeclared = 1;\n', []), ReferenceError)
})

test('the build fails for a chunk that the conversion would change', async () => {
  await assert.rejects(chunkScript('var count = 0;\nfunction add() { count++; }\nexport { add, count };\n', []), /"count" is a constant/)
  await assert.rejects(chunkScript('var lazy;\nexport { lazy };\n', []), /must be initialized/)
  await assert.rejects(chunkScript('var text = `\nimport "example";\n`;\n', []), /1 of kind import-statement/)
  await assert.rejects(chunkScript('var text = `import("example")`;\n', []), /1 of kind dynamic-import/)
  await assert.rejects(chunkScript('export * from "node:os";\n', []), /Unexpected "export"/)
})

test('the chunk of a lazily imported CommonJS package has a default export and named exports', async () => {
  const loaded = await run('var require_package = () => ({ answer: 42 });\nexport default require_package();\n', [])
  assert.deepEqual([loaded.default, loaded.answer], [{ answer: 42 }, 42])
})

test('every chunk of the built program loads, including those that only some features import', () => {
  const loader = new ChunkLoader(require, pack.handle, new CodeCache([]))
  const chunks = pack.names.filter((name) => name.endsWith('.js') && !/^(main|\w+-thread)\.js$/.test(name))
  assert.notEqual(chunks.length, 0)
  for (const name of chunks) assert.doesNotThrow(() => loader.load(name), name)
})

test('the chunks that every command loads contain no package of the server', () => {
  const chunks = new Set(['main.js'])
  const packages = new Set<string>()
  for (const name of chunks) {
    const code = pack.read(name).toString()
    for (const [, imported = ''] of code.matchAll(/\$importStatic\("\.\/(.+?)"\)/g)) chunks.add(imported)
    for (const [, bundled = ''] of code.matchAll(/^\/\/ \S*node_modules\/([^/]+)/gm)) packages.add(bundled)
  }
  assert.deepEqual([...packages].sort(), ['lossless-json', 're2js', 'smol-toml'])
})
