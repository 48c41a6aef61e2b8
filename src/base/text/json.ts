// SPDX-License-Identifier: Apache-2.0
// JSON parsing that returns undefined instead of throwing.

export type JsonObject = Readonly<Record<string, unknown>>

/** Buffers are decoded as UTF-8. */
export function parseJson(text: string | Buffer): unknown {
  try {
    return JSON.parse(text.toString())
  } catch {
    return undefined
  }
}

/** Undefined unless the input is a valid JSON object. */
export function parseJsonObject(text: string | Buffer): JsonObject | undefined {
  const value = parseJson(text)
  return isJsonObject(value) ? value : undefined
}

export const isJsonObject = (value: unknown): value is JsonObject => typeof value === 'object' && value !== null && !Array.isArray(value)
