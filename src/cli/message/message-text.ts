// SPDX-License-Identifier: Apache-2.0
// Formats messages for `robustmq sub`. Topics and payloads are untrusted, so terminal control characters are escaped.

import { formatRfc3339 } from '#base/text/rfc3339'
import { decodeUtf8, isUtf8 } from '#base/text/utf8'
import type { ParsedArgs } from '../options.ts'
import { printable, printableJson } from '../text/terminal-text.ts'
import type { Message, MessageShell, MqttEvents } from './mqtt-client.ts'

/** Control characters except line feed and tab, bidirectional marks, separators, tags and lone surrogates. */
const CONTROL_CHARACTERS = /(?![\t\n])\p{Cc}|[\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\u{e0000}-\u{e0fff}]|\p{Cs}/gu

/** Preserves line breaks. If the payload is not valid UTF-8, everything but printable ASCII is escaped. */
export function payloadText(payload: Buffer): string {
  const text = decodeUtf8(payload)
  if (text === undefined) return payload.toString('latin1').replace(/[^\t\n -~]/g, byteEscape)
  return text.replaceAll('\r\n', '\n').replace(CONTROL_CHARACTERS, printable)
}

const byteEscape = (character: string): string => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`

/** One line of JSON, with the admin API's field names. */
export function messageJson({ topic, payload, qos, retain, properties }: Message, nowMs: number): string {
  const text = payload.toString()
  const isText = isUtf8(payload)
  const { expirySeconds, contentType, responseTopic, correlationData, userProperties, subscriptionIds } = properties
  const shown = {
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData: correlationData.toString('base64') }),
    ...(userProperties.length > 0 && { userProperties }),
  }
  return printableJson({
    receivedAt: formatRfc3339(nowMs),
    topic,
    qos,
    retain,
    payload: isText ? text : payload.toString('base64'),
    payloadEncoding: isText ? 'text' : 'base64',
    payloadBytes: payload.length,
    ...(expirySeconds !== undefined && { expiry: expirySeconds }),
    ...(Object.keys(shown).length > 0 && { properties: shown }),
    ...(subscriptionIds !== undefined && { subscriptionIdentifiers: subscriptionIds }),
  })
}

type Formatter = (message: Message, nowMs: number, isRaw: boolean) => string | Buffer

const pairs = ({ properties }: Message): string => properties.userProperties.map(([name, value]) => `${name}:${value}`).join(' ')

/** The format specifiers of mosquitto_sub. */
const SPECIFIERS: ReadonlyMap<string, Formatter> = new Map<string, Formatter>([
  ['%', () => '%'],
  ['t', ({ topic }, _, isRaw) => (isRaw ? topic : printable(topic))],
  ['p', ({ payload }, _, isRaw) => (isRaw ? payload : payloadText(payload))],
  ['x', ({ payload }) => payload.toString('hex')],
  ['X', ({ payload }) => payload.toString('hex').toUpperCase()],
  ['l', ({ payload }) => String(payload.length)],
  ['q', ({ qos }) => String(qos)],
  ['r', ({ retain }) => (retain ? '1' : '0')],
  ['C', ({ properties }) => printable(properties.contentType ?? '')],
  ['D', ({ properties }) => payloadText(properties.correlationData ?? Buffer.alloc(0))],
  ['E', ({ properties }) => String(properties.expirySeconds ?? '')],
  ['F', ({ properties }) => (properties.isText === undefined ? '' : properties.isText ? '1' : '0')],
  ['R', ({ properties }) => printable(properties.responseTopic ?? '')],
  ['P', (message) => printable(pairs(message))],
  ['S', ({ properties }) => (properties.subscriptionIds ?? []).join(' ')],
  ['I', (_, nowMs) => formatRfc3339(nowMs)],
  ['U', (_, nowMs) => (nowMs / 1000).toFixed(3)],
])

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['n', '\n'],
  ['t', '\t'],
  ['r', '\r'],
  ['0', '\0'],
  ['e', '\x1b'],
  ['\\', '\\'],
])

export const FORMAT_HELP = `Formats: %t topic, %p payload, %x payload in hex, %l its length, %q QoS, %r retained (0 or 1), %I time, %U seconds since 1970, %C content type, %D correlation data,
%E expiry, %F payload format, %R response topic, %P user properties, %S subscription identifiers, %% a percent sign, \\n, \\t
`

/** Compiles a -F format into a renderer, or returns its first unknown specifier. */
export function compileFormat(format: string): { readonly render: Formatter } | { readonly unknown: string } {
  const parts: Formatter[] = []
  for (const [token, letter = '', escaped = ''] of format.matchAll(/%(.?)|\\(.?)|[^%\\]+/gsu)) {
    const part = SPECIFIERS.get(letter)
    const text = token.startsWith('\\') ? ESCAPES.get(escaped) : token
    if (token.startsWith('%') ? part === undefined : text === undefined) return { unknown: token }
    parts.push(part ?? (() => text ?? ''))
  }
  return { render: (...message) => Buffer.concat(parts.map((part) => Buffer.from(part(...message)))) }
}

/** The handler that prints the packet log of `-d`, if that option is set. */
export const debugPrinter = (args: ParsedArgs, shell: MessageShell): MqttEvents['debug'] =>
  args.has('debug') ? (line) => void shell.out(`${printable(line)}\n`) : undefined
