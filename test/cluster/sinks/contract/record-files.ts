// SPDX-License-Identifier: Apache-2.0
// Reads payloads back from JSON and Parquet, with other parsers than the ones under test.
import { isUtf8 } from 'node:buffer'
import type { Destination, DestinationOptions } from './adapter.ts'
import type { Arrived, Header } from './messages.ts'
import type { DevicePayload } from './payloads.ts'

/** Every number becomes `{ number: DIGITS }`. */
export const parseDigits = <T = unknown>(json: string): T =>
  JSON.parse(json.replaceAll(/"(?:[^"\\]|\\.)*"|-?\d[-+.\deE]*/g, (token) => (token.startsWith('"') ? token : `{"number":"${token}"}`)))

export interface Envelope {
  readonly payload?: unknown
  readonly payloadBase64?: string
  readonly topic?: string
  readonly time?: string
  readonly qos?: { readonly number: string }
  readonly retain?: boolean
  readonly properties?: readonly Header[]
}

export const payloadIn = ({ payload, payloadBase64 }: Envelope): unknown =>
  payloadBase64 === undefined ? payload : Buffer.from(payloadBase64, 'base64')

export const messageIn = (envelope: Envelope): Arrived => ({
  payload: payloadIn(envelope),
  key: envelope.topic ?? '',
  timeMs: Date.parse(envelope.time ?? ''),
  headers: envelope.properties ?? [],
  qos: Number(envelope.qos?.number),
  retain: envelope.retain === true,
})

/** A row of a SQL table, which the server has written as a JSON array with the payload in hex. */
export function messageInRow(json: unknown): Arrived {
  const [key, timeMs, qos, retain, hex] = JSON.parse(String(json)) as [string, unknown, unknown, unknown, string]
  return { payload: Buffer.from(hex, 'hex'), key, timeMs: Number(timeMs), qos: Number(qos), retain: Number(retain) === 1 }
}

/** What `payloadIn` returns for a payload. */
export const enveloped = ({ json, bytes }: DevicePayload): unknown =>
  json !== undefined ? parseDigits(json) : isUtf8(bytes) ? bytes.toString() : bytes

export const linesIn = (text: string): readonly string[] => text.split(/[\r\n]/).slice(0, -1)

export const FORMATS = {
  jsonl: {
    expected: enveloped,
    read: async (file: Buffer): Promise<readonly Arrived[]> => linesIn(file.toString()).map((line) => messageIn(parseDigits(line))),
  },
  parquet: {
    expected: ({ bytes }: DevicePayload): unknown => bytes,
    async read(file: Buffer): Promise<readonly Arrived[]> {
      const { parquetReadObjects } = await import('hyparquet')
      // The reader's own decoder drops a byte order mark.
      const parsers = { stringFromBytes: (bytes: Uint8Array) => bytes }
      const rows = await parquetReadObjects({
        file: new Uint8Array(file).buffer,
        utf8: false,
        parsers,
      })
      const bytesOf = (value: unknown): Buffer => Buffer.from(value as Uint8Array)
      return rows.map((row) => ({
        payload: bytesOf(row['payload'] ?? row['payload_bytes']),
        key: String(bytesOf(row['topic'])),
        timeMs: Number(row['time']),
        headers: JSON.parse(String(bytesOf(row['properties'] ?? '[]'))),
        qos: Number(row['qos']),
        retain: row['retain'] === true,
      }))
    },
  },
} as const

/** The two destinations of an adapter, from one that reads whole messages. */
export function destinationsOf(
  create: (options: DestinationOptions) => Pick<Destination, 'settings'> & { read(): Promise<readonly Arrived[]> },
) {
  const destination = (options: DestinationOptions): Destination => {
    const { settings, read } = create(options)
    return { settings, read: async () => (await read()).map(({ payload }) => payload) }
  }
  return { destination, messages: create }
}
