// SPDX-License-Identifier: Apache-2.0
// Reads payloads back from JSON and Parquet, with other parsers than the ones under test.
import { isUtf8 } from 'node:buffer'
import type { DevicePayload } from './payloads.ts'

/** Every number becomes `{ number: DIGITS }`. */
export const parseDigits = <T = unknown>(json: string): T =>
  JSON.parse(json.replaceAll(/"(?:[^"\\]|\\.)*"|-?\d[-+.\deE]*/g, (token) => (token.startsWith('"') ? token : `{"number":"${token}"}`)))

export interface Envelope {
  readonly payload?: unknown
  readonly payloadBase64?: string
}

export const payloadIn = ({ payload, payloadBase64 }: Envelope): unknown =>
  payloadBase64 === undefined ? payload : Buffer.from(payloadBase64, 'base64')

/** What `payloadIn` returns for a payload. */
export const enveloped = ({ json, bytes }: DevicePayload): unknown =>
  json !== undefined ? parseDigits(json) : isUtf8(bytes) ? bytes.toString() : bytes

export const linesIn = (text: string): readonly string[] => text.split(/[\r\n]/).slice(0, -1)

export const FORMATS = {
  jsonl: {
    expected: enveloped,
    read: async (file: Buffer): Promise<readonly unknown[]> => linesIn(file.toString()).map((line) => payloadIn(parseDigits(line))),
  },
  parquet: {
    expected: ({ bytes }: DevicePayload): unknown => bytes,
    async read(file: Buffer): Promise<readonly unknown[]> {
      const { parquetReadObjects } = await import('hyparquet')
      // The reader's own decoder drops a byte order mark.
      const parsers = { stringFromBytes: (bytes: Uint8Array) => bytes }
      const rows = await parquetReadObjects({
        file: new Uint8Array(file).buffer,
        utf8: false,
        columns: ['payload', 'payload_bytes'],
        parsers,
      })
      return rows.map((row) => Buffer.from((row['payload'] ?? row['payload_bytes']) as Uint8Array))
    },
  },
} as const
