// SPDX-License-Identifier: Apache-2.0
// A password that is typed: not shown, asked for twice, corrected by the usual keys.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { promptForPassword } from '../../../../roles/command/password-prompt.ts'

async function type(...keys: readonly string[]) {
  const raw: boolean[] = []
  let shown = ''
  async function* chunks(): AsyncGenerator<Buffer> {
    for (const key of keys) yield Buffer.from(key)
  }
  const input = Object.assign(chunks(), { setRawMode: (isRaw: boolean) => raw.push(isRaw) })
  const password = await promptForPassword(input, (text) => {
    shown += text
  })
  assert.deepEqual(raw, [true, false], 'the terminal is as before')
  return { password: password?.toString(), shown }
}

it('typed input is returned as the password, and is not echoed', async () => {
  const { password, shown } = await type('h', 'unter2', '\r', 'hunter2\r')
  assert.equal(password, 'hunter2')
  assert.equal(shown, 'Password (not shown): \nAgain: \n')
})

it('backspace deletes a whole character, and Ctrl-U the line', async () =>
  assert.equal((await type('oops\x15schü\x7fön\r', 'schön\n')).password, 'schön'))

it('mismatched entries and Ctrl-C return no password', async () => {
  const { password, shown } = await type('one\r', 'two\r')
  assert.equal(password, undefined)
  assert.match(shown, /the passwords do not match\n$/)
  assert.equal((await type('one\x03')).password, undefined)
})
