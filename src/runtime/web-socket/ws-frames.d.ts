// SPDX-License-Identifier: Apache-2.0
// Types for the framing classes of `ws`, which @types/ws omits.
import 'ws'

declare module 'ws' {
  import type { Writable } from 'node:stream'

  /** Reads frames. Events: 'message' (data, isBinary), 'ping' (payload), 'conclude' (code, reason), 'error'. */
  export class Receiver extends Writable {
    constructor(options: { readonly isServer: boolean; readonly maxPayload: number; readonly maxFragments: number })
  }

  export const Sender: {
    /** Head and payload of a frame. */
    frame(
      payload: Buffer,
      options: {
        readonly fin: boolean
        readonly opcode: number
        readonly mask: boolean
        readonly readOnly: boolean
        readonly rsv1: boolean
      },
    ): Buffer[]
  }
}
