// SPDX-License-Identifier: Apache-2.0
// The terminal properties that CLI commands see.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { openShell } from '../../../../roles/command/shell.ts'

it('output is cut to the width of a terminal, and not at all where there is none', () => {
  const widthOf = (isTTY: boolean, columns: number | undefined) => {
    const output = { isTTY, columns } as NodeJS.WriteStream
    const { columns: width } = openShell({ environment: {}, input: process.stdin, output, errors: output, signals: process }, () =>
      assert.fail(),
    )
    return width
  }
  assert.equal(widthOf(true, 80), 80)
  assert.equal(widthOf(true, 0), undefined)
  assert.equal(widthOf(false, undefined), undefined)
})
