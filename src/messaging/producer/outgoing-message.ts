// SPDX-License-Identifier: Apache-2.0
// A message published off the hot path, such as a will, delayed or connector message.
import type { MessageAuthor } from '../directory/shard.ts'

export interface OutgoingMessage {
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
  readonly publisher: number
  /** Absolute, ms since 1970; 0 for none. */
  readonly expiryMs: number
  /** Deduplication sequence; -1 for none. */
  readonly sequence: number
  readonly headers: Buffer
  readonly payload: Buffer
  /** Reported if the payload fails schema validation, and stored if a connector needs it. */
  readonly author?: MessageAuthor | undefined
}
