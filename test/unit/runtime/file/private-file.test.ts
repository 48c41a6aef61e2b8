// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { PrivateFile } from '#runtime'

it('a file is written for its user alone, and read again', async (context) => {
  const folder = mkdtempSync(join(os.tmpdir(), 'robustmq-private-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const file = new PrivateFile({ XDG_CONFIG_HOME: folder }, 'login.json')
  assert.equal(await file.read(), undefined)
  await file.write('first')
  await file.write('second')
  assert.equal(await file.read(), 'second')
  assert.equal(statSync(`${folder}/robustmq/login.json`).mode & 0o777, 0o600)
})

const HOMELESS = {
  'HOME is empty': () => '',
  'there is neither HOME nor an entry in /etc/passwd': () => {
    throw new Error('A system error occurred: uv_os_homedir returned ENOENT (no such file or directory)')
  },
}

for (const [how, homedir] of Object.entries(HOMELESS))
  it(`without a home directory there is no file, and writing one fails with a message: ${how}`, async (context) => {
    context.mock.method(os, 'homedir', homedir)
    syncBuiltinESMExports()
    context.after(() => {
      context.mock.restoreAll()
      syncBuiltinESMExports()
    })
    const file = new PrivateFile({}, 'login.json')
    assert.equal(await file.read(), undefined)
    await assert.rejects(file.write('text'), /cannot write login.json: this user has no home; set HOME or XDG_CONFIG_HOME/)
  })
