// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { CacheDirectory } from '../../../../src/runtime/program/cache-directory.ts'

const USER = process.geteuid?.() ?? 0
const ENTRY = Buffer.from('bytecode')
const WRITABLE = 'its group or others can write to it'

function filledDirectory(context: TestContext): string {
  const parent = mkdtempSync(join(tmpdir(), 'robustmq-cache-'))
  context.after(() => rmSync(parent, { recursive: true }))
  const path = join(parent, 'cache')
  assert.ok(new CacheDirectory(path, USER).write('key', () => ENTRY))
  return path
}

function assertUnused(directory: CacheDirectory, reason?: string): void {
  assert.deepEqual([directory.read('key'), directory.write('key', () => ENTRY), directory.distrust?.reason], [undefined, false, reason])
}

suite('a cache directory', { skip: process.platform === 'win32' && 'Windows has no code cache' }, () => {
  test('keeps its entry, and no draft, if a write fails', (context) => {
    const path = filledDirectory(context)
    const directory = new CacheDirectory(path, USER)
    assert.ok(!directory.write('key', () => assert.fail('disk full')))
    assert.deepEqual([directory.read('key'), directory.read('missing'), readdirSync(path)], [ENTRY, undefined, ['key']])
    assert.equal(directory.distrust, undefined)
  })

  test('is not used if it has another owner, is a link, or cannot be created', (context) => {
    const path = filledDirectory(context)
    assertUnused(new CacheDirectory(path, USER + 1), `its owner is user ${USER}, not ${USER + 1}`)
    symlinkSync(path, `${path}-link`)
    assertUnused(new CacheDirectory(`${path}-link`, USER), 'it is not a directory')
    assertUnused(new CacheDirectory(join(path, 'key/below-a-file'), USER))
  })

  for (const mode of [0o775, 0o757]) {
    test(`ignores a directory or an entry with mode ${mode.toString(8)}`, (context) => {
      const [open, closed] = [filledDirectory(context), filledDirectory(context)]
      chmodSync(open, mode)
      assertUnused(new CacheDirectory(open, USER), WRITABLE)
      chmodSync(join(closed, 'key'), mode)
      const directory = new CacheDirectory(closed, USER)
      assert.deepEqual([directory.read('key'), directory.distrust], [undefined, { path: join(closed, 'key'), reason: WRITABLE }])
    })
  }
})
