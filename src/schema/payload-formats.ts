// SPDX-License-Identifier: Apache-2.0
// The built-in payload formats, each loaded on first use.

import { type FormatContext, type FormatReader, MalformedPayload } from './format/payload-format.ts'
import { type Decoded, Payload, payloadError } from './payload.ts'
import { PAYLOAD_BYTES_MAX } from './schema-language.ts'
import { SCHEMA_LANGUAGES } from './schema-languages.ts'
import { LimitExceeded } from './work-budget.ts'

const LOADERS = {
  cbor: async () => (await import('./format/cbor.ts')).readCbor,
  sparkplug: async () => (await import('./format/sparkplug.ts')).sparkplugReader(await SCHEMA_LANGUAGES.protobuf.load()),
} satisfies Record<string, () => Promise<FormatReader>>

export type PayloadFormat = keyof typeof LOADERS
type FormatDecoder = (bytes: Buffer, context: FormatContext) => Decoded

const loaded: Partial<Record<PayloadFormat, Promise<FormatDecoder>>> = {}

export const isPayloadFormat = (name: string): name is PayloadFormat => Object.hasOwn(LOADERS, name)

export function loadFormat(format: PayloadFormat): Promise<FormatDecoder> {
  loaded[format] ??= LOADERS[format]().then((read) => (bytes, context) => decodeWith(read, bytes, context))
  return loaded[format]
}

function decodeWith(read: FormatReader, bytes: Buffer, context: FormatContext): Decoded {
  if (bytes.length > PAYLOAD_BYTES_MAX) return payloadError('limit', `it has more than ${PAYLOAD_BYTES_MAX} bytes`)
  try {
    return { value: read(new Payload(bytes, 0, bytes.length), context) }
  } catch (error) {
    if (error instanceof LimitExceeded) return payloadError('limit', error.message)
    if (error instanceof MalformedPayload) return payloadError('malformed', error.message)
    throw error
  }
}
