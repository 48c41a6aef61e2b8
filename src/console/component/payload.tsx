// SPDX-License-Identifier: Apache-2.0
// Renders message payloads as text, JSON, hex or base64.

import { indented } from '../api/exact-json.ts'
import type { Payload } from '../api/types.ts'
import { isWhole } from '../api/whole-payload.ts'
import { formatBytes } from './format.ts'

export const PAYLOAD_ENCODINGS = [
  ['auto', 'As text'],
  ['json', 'As JSON'],
  ['hex', 'In hex'],
  ['base64', 'In base64'],
] as const

const LINE_LENGTH_MAX = 300

/** A single-line preview. Its label comes first, because a narrow cell hides the end. */
export function PayloadLine({ of }: { readonly of: Payload }) {
  const { payloadBytes, payloadEncoding } = of
  if (payloadBytes === 0)
    return (
      <code class="payload">
        <i class="muted">empty</i>
      </code>
    )
  const text = textOf(of, false)
  const isCut = text.length > LINE_LENGTH_MAX || (payloadEncoding !== 'json' && !isWhole(of))
  const isBinary = payloadEncoding === 'hex' || payloadEncoding === 'base64'
  const label = [isBinary && payloadEncoding, isCut && `start of ${formatBytes(payloadBytes)}`].filter(Boolean).join(', ')
  return (
    <>
      {label !== '' && <span class="pill">{label}</span>}
      {label !== '' && ' '}
      <code class="payload">{isCut ? `${text.slice(0, LINE_LENGTH_MAX)}…` : text}</code>
    </>
  )
}

/** All that the API returned of a payload, with its size and encoding. */
export function PayloadBlock({ of }: { readonly of: Payload }) {
  const text = textOf(of, true)
  return (
    <>
      <pre class="payload">{text}</pre>
      <p class="muted small">
        {formatBytes(of.payloadBytes)}, {of.payloadEncoding === 'text' ? 'text' : of.payloadEncoding}
        {of.payloadEncoding !== 'json' && !isWhole(of) && '. Only the beginning is shown.'}
      </p>
    </>
  )
}

function textOf({ payload, payloadEncoding }: Payload, isExpanded: boolean): string {
  const text = String(payload)
  if (payloadEncoding === 'json' && isExpanded) return indented(text)
  return payloadEncoding === 'hex' && isExpanded ? hexLines(text) : text
}

const BYTES_PER_LINE = 16

/** Formats a hex dump: offset, 16 bytes and their ASCII on each line. */
function hexLines(hex: string): string {
  const lines: string[] = []
  for (let at = 0; at < hex.length; at += BYTES_PER_LINE * 2) {
    const bytes = hex.slice(at, at + BYTES_PER_LINE * 2).match(/../g) ?? []
    const ascii = bytes.map((byte) => asciiOf(Number.parseInt(byte, 16))).join('')
    const offset = (at / 2).toString(16).padStart(6, '0')
    lines.push(`${offset}  ${bytes.join(' ').padEnd(BYTES_PER_LINE * 3)} ${ascii}`)
  }
  return lines.join('\n')
}

const asciiOf = (byte: number): string => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '·')
