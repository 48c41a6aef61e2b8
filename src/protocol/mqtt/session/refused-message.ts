// SPDX-License-Identifier: Apache-2.0
// Logs refused messages. Most clients ignore reason codes, and MQTT 3.x and QoS 0 publishers get none.
import type { RefusalLog } from '#broker'

interface Author {
  readonly context: { readonly refusals: RefusalLog }
  readonly access: { readonly principal: { readonly clientId: string; readonly userName: string | undefined; readonly address: string } }
}

/** `what` must be a fixed text, which the log uses for rate limiting. */
export function logRefusedMessage({ context, access }: Author, what: string, topic?: string): void {
  const { clientId, userName, address } = access.principal
  context.refusals.refused({ clientId, address }, what, { user: userName, topic })
}
