// SPDX-License-Identifier: Apache-2.0
// Reads JSON that may be malformed, for callers that need no reason why it is.

export type JsonObject = Readonly<Record<string, unknown>>

/** Undefined when the text is no JSON. Bytes are read as UTF-8. */
export function parseJson(text: string | Buffer): unknown {
  try {
    return JSON.parse(text.toString())
  } catch {
    return undefined
  }
}

/** Undefined when the text is no JSON, or holds a value other than an object. */
export function parseJsonObject(text: string | Buffer): JsonObject | undefined {
  const value = parseJson(text)
  return isJsonObject(value) ? value : undefined
}

export const isJsonObject = (value: unknown): value is JsonObject => typeof value === 'object' && value !== null && !Array.isArray(value)
