// SPDX-License-Identifier: Apache-2.0
// The interface of the formats that `decode` reads without a registered schema.
import type { Value } from '#base/value/value'
import type { Payload } from '../payload.ts'

export interface FormatContext {
  readonly topic: string
  /** For Sparkplug: the metric definitions of the birth that precedes the message. */
  readonly definitions?: string | undefined
}

/** Throws MalformedPayload or LimitExceeded. */
export type FormatReader = (payload: Payload, context: FormatContext) => Value

export class MalformedPayload extends Error {}
