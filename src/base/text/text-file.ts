// SPDX-License-Identifier: Apache-2.0
// Decodes the files that users write: configuration, secrets and the input of commands. They are UTF-8.

export type DecodedText =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'refused'; readonly line: number; readonly problem: string }

const DECODER = new TextDecoder('utf-8', { fatal: true })

const NOT_UTF8 =
  'this is not UTF-8 text: save the file as UTF-8 (not as UTF-16, which PowerShell writes, or Windows-1252), or restore it if it is corrupt'

/** Returns text with LF or CRLF line endings and no byte order mark. Refuses NUL, since UTF-16 can be valid UTF-8 otherwise. */
export function decodeText(bytes: Uint8Array): DecodedText {
  let text: string
  try {
    text = DECODER.decode(bytes)
  } catch {
    return refused(bytes)
  }
  if (text.includes('\0')) return refused(bytes)
  // Without a single LF, each CR can only be the end of a line, as on old Macs.
  return { kind: 'text', text: text.includes('\n') ? text : text.replaceAll('\r', '\n') }
}

function refused(bytes: Uint8Array): DecodedText {
  const [before = ''] = String(Buffer.from(bytes)).split(/[\0\ufffd]/, 1)
  return { kind: 'refused', line: before.split(/\r\n?|\n/).length, problem: NOT_UTF8 }
}
