// SPDX-License-Identifier: Apache-2.0
// The encodings of a file of messages.
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { it } from 'node:test'
import { type InputLine, inputLines } from '../../../src/cli/admin/transfer/input-lines.ts'

const TEXT = '\ufeff{"topic":"Gerät"}\r\n\r\n{}'

/** One byte per chunk, so that chunks end inside characters. */
const linesOf = (bytes: Buffer): Promise<InputLine[]> =>
  Readable.from(inputLines(Readable.from(Array.from(bytes, (byte) => Buffer.of(byte))), 100)).toArray()

it('UTF-8 may have a byte order mark and CRLF', async () =>
  assert.deepEqual(await linesOf(Buffer.from(TEXT)), [
    { number: 1, text: '{"topic":"Gerät"}' },
    { number: 2, text: '' },
    { number: 3, text: '{}' },
  ]))

it('another encoding is refused with the cause and the remedy', async () => {
  for (const bytes of [Buffer.from(TEXT, 'utf16le'), Buffer.from('{}\r\n', 'utf16le'), Buffer.from(TEXT.slice(1), 'latin1')]) {
    const [first] = await linesOf(bytes)
    assert.match(first !== undefined && 'problem' in first ? first.problem : '', /not UTF-8 text: save the file as UTF-8.*UTF-16/)
  }
})
