// SPDX-License-Identifier: Apache-2.0
// Payloads as values, for templates and expressions.

/** A string if the payload is valid UTF-8, otherwise the bytes. */
export function payloadOf({ payload }: { readonly payload: Buffer }): string | Buffer {
  const text = payload.toString()
  return text.includes('\ufffd') && !payload.equals(Buffer.from(text)) ? payload : text
}
