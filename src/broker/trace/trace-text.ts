// SPDX-License-Identifier: Apache-2.0
// Renders decoded requests for packet traces. Only fields on an allowlist are shown, so a new field cannot leak a credential.
import type { PacketSummary } from './packet-traces.ts'

/** The fields to show, at any depth. A function replaces the value, or hides it by returning undefined. */
export type ShownFields = Readonly<Record<string, true | ((value: never) => unknown)>>

const PAYLOAD_BYTES_MAX = 100
const ITEMS_MAX = 4
const STRING_LENGTH_MAX = 256
const TEXT_LENGTH_MAX = 600

/** `names` are separated by whitespace. */
export const shownAsTheyAre = (names: string): ShownFields =>
  Object.fromEntries(
    names
      .trim()
      .split(/\s+/)
      .map((name) => [name, true]),
  )

/** Copies, because a slice would keep a long string alive. */
export const clipped = (text: string, lengthMax = STRING_LENGTH_MAX): string =>
  text.length > lengthMax ? Buffer.from(`${text.slice(0, lengthMax)}...`).toString() : text

/** Such as 'groupId=a topics=[{name=b}]'. Leaves out bytes, and values that are empty or false. */
export function fieldsText(fields: object, shown: ShownFields): string | undefined {
  const parts: string[] = []
  for (const [name, value] of Object.entries(fields)) {
    const show = shown[name]
    if (show === undefined || value === undefined || value === null) continue
    const text = valueText(show === true ? value : show(value as never), shown)
    if (text !== undefined) parts.push(value === true ? name : `${name}=${text}`)
  }
  return clipped(parts.join(' '), TEXT_LENGTH_MAX) || undefined
}

function valueText(value: unknown, shown: ShownFields): string | undefined {
  if (value === undefined || value === null || value === false || value === '' || value instanceof Uint8Array) return undefined
  if (typeof value !== 'object') return clipped(String(value))
  if (!Array.isArray(value)) {
    const text = fieldsText(value, shown)
    return text && `{${text}}`
  }
  const items = value.slice(0, ITEMS_MAX).flatMap((item) => valueText(item, shown) ?? [])
  return items.length === 0 ? undefined : `[${items.join(', ')}${value.length > ITEMS_MAX ? `, ${value.length - ITEMS_MAX} more` : ''}]`
}

export const payloadStart = (payload: Buffer, payloadBytes = payload.length): Pick<PacketSummary, 'payload' | 'payloadBytes'> => ({
  payload: Buffer.from(payload.subarray(0, PAYLOAD_BYTES_MAX)),
  payloadBytes,
})
