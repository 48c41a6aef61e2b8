// SPDX-License-Identifier: Apache-2.0
// Splits a stream of UTF-8 into numbered lines.
import { decodeText } from '#base/text/text-file'

const NEWLINE = 0x0a

export type InputLine = { readonly number: number } & ({ readonly text: string } | { readonly problem: string; readonly bytes?: Buffer })

/** Lines are trimmed, and one that is not UTF-8 comes with its bytes. A line of more than `bytesMax` is the last. */
export async function* inputLines(chunks: AsyncIterable<Buffer>, bytesMax: number): AsyncGenerator<InputLine> {
  let number = 1
  let parts: Buffer[] = []
  let bytes = 0
  const endLine = (): InputLine => {
    const whole = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)
    const line = decodeText(whole)
    parts = []
    bytes = 0
    return { number: number++, ...(line.kind === 'text' ? { text: line.text.trim() } : { problem: line.problem, bytes: whole }) }
  }
  for await (const chunk of chunks) {
    for (let start = 0; start < chunk.length; ) {
      const newline = chunk.indexOf(NEWLINE, start)
      const end = newline === -1 ? chunk.length : newline
      parts.push(chunk.subarray(start, end))
      bytes += end - start
      start = end + 1
      if (bytes > bytesMax) return yield { number, problem: `the line is longer than ${bytesMax} bytes` }
      if (newline !== -1) yield endLine()
    }
  }
  if (bytes > 0) yield endLine()
}
