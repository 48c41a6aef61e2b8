// SPDX-License-Identifier: Apache-2.0
// Payloads as values, for templates and expressions.

/** Text when it is text, else the bytes. */
export function payloadOf({ payload }: { readonly payload: Buffer }): string | Buffer {
  const text = payload.toString()
  return text.includes('\ufffd') && !payload.equals(Buffer.from(text)) ? payload : text
}
