// SPDX-License-Identifier: Apache-2.0
// Emits the events for subscribes and unsubscribes.
import type { Subscription } from '#contract/record/session'
import { REASON } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'

export function emitSubscribed(
  { context: { events }, clientId }: SessionCore,
  made: readonly { readonly subscription: Subscription }[],
): void {
  if (!events.isOn('sessionSubscribed')) return
  for (const { subscription } of made) events.emit('sessionSubscribed', clientId, { filter: subscription.filter, qos: subscription.qos })
}

/** `reasonCodes`: one for each filter. */
export function emitUnsubscribed(
  { context: { events }, clientId }: SessionCore,
  filters: readonly (string | undefined)[],
  reasonCodes: readonly number[],
): void {
  if (!events.isOn('sessionUnsubscribed')) return
  for (const [at, filter] of filters.entries()) {
    if (reasonCodes[at] === REASON.success) events.emit('sessionUnsubscribed', clientId, { filter })
  }
}
