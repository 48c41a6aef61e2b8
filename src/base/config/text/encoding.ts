// SPDX-License-Identifier: Apache-2.0
// Decodes a configuration file: UTF-8, or UTF-16 with a byte-order mark as PowerShell and Notepad write it.

export type DecodedText =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'refused'; readonly line: number | undefined; readonly problem: string }

/** Returns text with LF or CRLF line endings and no byte-order mark. Refuses any encoding that would have to be guessed. */
export function decodeText(bytes: Uint8Array): DecodedText {
  const encoding = markedEncoding(bytes)
  if (encoding === 'utf-32') return refused(undefined, `this is UTF-32: ${SAVE_AS_UTF8}`)
  if (encoding === undefined && isUnmarkedUtf16(bytes))
    return refused(undefined, `this is UTF-16 without a byte-order mark: ${SAVE_AS_UTF8}`)
  const text = decoded(bytes, encoding ?? 'utf-8')
  if (text === undefined) return encoding === undefined ? notUtf8(bytes) : refused(undefined, `this is corrupt ${encoding.toUpperCase()}`)
  const nul = text.indexOf('\0')
  if (nul !== -1) return refused(lineAt(text, nul), BROKEN_COPY)
  // Without a single LF, each CR can only be the end of a line, as on old Macs.
  return { kind: 'text', text: text.includes('\n') ? text : text.replaceAll('\r', '\n') }
}

const BROKEN_COPY = 'NUL characters, typical of an interrupted copy or a full disk: content may be lost, so restore the file'
const SAVE_AS_UTF8 = 'save the file as UTF-8 ("Save as" of an editor has a field for the encoding)'

const refused = (line: number | undefined, problem: string): DecodedText => ({ kind: 'refused', line, problem })

function markedEncoding([a, b, c, d]: Uint8Array): 'utf-16le' | 'utf-16be' | 'utf-32' | undefined {
  if (a === 0xff && b === 0xfe) return c === 0 && d === 0 ? 'utf-32' : 'utf-16le'
  return a === 0xfe && b === 0xff ? 'utf-16be' : undefined
}

/** Every other byte is 0 where a text is mostly ASCII. */
const isUnmarkedUtf16 = (bytes: Uint8Array): boolean =>
  (bytes[0] === 0) !== (bytes[1] === 0) && bytes.filter((byte) => byte === 0).length * 3 > bytes.length

/** Undefined when the bytes are not of the encoding. The decoder leaves out a byte-order mark. */
function decoded(bytes: Uint8Array, encoding: string): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    return undefined
  }
}

const lineAt = (text: string, at: number): number => text.slice(0, at).split(/\r\n?|\n/).length

/** Names the encoding that the file most likely has, and the first line that shows it. */
function notUtf8(bytes: Uint8Array): DecodedText {
  let line = 1
  let start = 0
  for (
    let end = bytes.indexOf(LF);
    end !== -1 && decoded(bytes.subarray(start, end), 'utf-8') !== undefined;
    end = bytes.indexOf(LF, start)
  ) {
    start = end + 1
    line++
  }
  const [name, label] = likelyEncoding(bytes)
  const advice = `save it as UTF-8 ("Save as" of an editor has a field for the encoding; or: iconv -f ${label} -t UTF-8 OLD > NEW)`
  return refused(line, `this is not UTF-8, but most likely ${name}: ${advice}`)
}

const LF = 0x0a

/** Heuristic: non-ASCII bytes occur singly in Western text, in pairs in Chinese, and as whole words in Cyrillic or Greek. */
function likelyEncoding(bytes: Uint8Array): readonly [name: string, label: string] {
  const runs: number[] = []
  let run = 0
  for (const byte of bytes) {
    if (byte >= 0x80) run++
    else if (run > 0) {
      runs.push(run)
      run = 0
    }
  }
  if (run > 0) runs.push(run)
  if (runs.filter((length) => length === 1).length * 2 >= runs.length) return ['Windows-1252 ("ANSI")', 'WINDOWS-1252']
  if (runs.every((length) => length % 2 === 0) && decoded(bytes, 'gb18030') !== undefined) return ['GBK ("ANSI" on Chinese Windows)', 'GBK']
  return ['a code page of Windows ("ANSI"), such as Windows-1251', 'WINDOWS-1251']
}
