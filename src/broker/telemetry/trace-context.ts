// SPDX-License-Identifier: Apache-2.0
// Which trace a message belongs to, as the user property traceparent says (www.w3.org/TR/trace-context).
//
//   traceparent := version "-" trace-id "-" parent-id "-" flags          all in lower-case hexadecimal: 2, 32, 16 and 2 digits

export interface TraceContext {
  readonly traceId: string
  /** The parent of the next span. */
  readonly spanId: string
  /** Whether the trace's originator wants it recorded. */
  readonly isSampled: boolean
}

const FORM = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(?:-.*)?$/
const SAMPLED = 0x01

/** Returns undefined for an invalid value. */
export function parseTraceparent(text: string): TraceContext | undefined {
  const [, traceId, spanId, flags = ''] = FORM.exec(text) ?? []
  if (traceId === undefined || spanId === undefined) return undefined
  return { traceId, spanId, isSampled: (Number.parseInt(flags, 16) & SAMPLED) !== 0 }
}

export const formatTraceparent = ({ traceId, spanId, isSampled }: TraceContext): string =>
  `00-${traceId}-${spanId}-${isSampled ? '01' : '00'}`
