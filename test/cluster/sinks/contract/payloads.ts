// SPDX-License-Identifier: Apache-2.0
// Payloads that devices really send, chosen because a parser, an encoder or a quoting rule on the way tends to alter them.

export interface DevicePayload {
  readonly name: string
  readonly bytes: Buffer
  /** 'text' is valid UTF-8 that is not JSON; 'binary' is not UTF-8, or contains control characters. */
  readonly kind: 'json' | 'text' | 'binary'
  /** The JSON document without a BOM, padding or terminator. Only for the kind 'json'. */
  readonly json?: string
}

export const jsonPayload = (name: string, json: string, sent = json): DevicePayload => ({
  name,
  bytes: Buffer.from(sent),
  kind: 'json',
  json,
})
const text = (name: string, sent: string): DevicePayload => ({ name, bytes: Buffer.from(sent), kind: 'text' })
const binary = (name: string, hex: string): DevicePayload => ({ name, bytes: Buffer.from(hex, 'hex'), kind: 'binary' })

export const DEVICE_PAYLOADS: readonly DevicePayload[] = [
  jsonPayload('reading', '{"temp":21.5,"ok":true}'),
  jsonPayload('64-bit integers', '{"serial":9007199254740993,"ns":1769851800123456789}'),
  jsonPayload('trailing zero', '{"temp":21.0}'),
  jsonPayload('own id and time', '{"id":"pump-7","time":1769851800}'),
  jsonPayload('nested', '{"gps":{"lat":48.137154},"tags":["a","b"],"fault":null}'),
  jsonPayload('escapes', '{"note":"it\'s \\"17°C\\" \\\\ 温度 🌡\\n"}'),
  jsonPayload('pretty-printed', '{\r\n  "temp": 22.5\r\n}'),
  jsonPayload('byte order mark', '{"temp":23.5}', '\ufeff{"temp":23.5}'),
  jsonPayload('NUL terminator', '{"temp":24.5}', '{"temp":24.5}\0'),
  jsonPayload('array', '[1,2,3]'),
  jsonPayload('padded number', '25.50', ' 25.50\r\n'),
  text('hex id that looks like a number', '12E45678'),
  text('word', 'ON'),
  text('leading zeros', '007'),
  text('NaN', '{"temp":NaN}'),
  text('truncated JSON', '{"temp":2'),
  text('quotes and separators', 'a,b c=\'d\';"e"\t\\x41 {NULL} $1 ?'),
  text('empty', ''),
  binary('protobuf that is valid UTF-8', '08011800'),
  binary('backslashes', '015c5c02'),
  binary('Latin-1', '3231b043'),
  binary('CBOR', 'a16474656d70f94d60ff00'),
]
