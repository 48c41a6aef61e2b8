// SPDX-License-Identifier: Apache-2.0
// Holds a fetch while its client is in debt to the tenant's delivery rate. A throttle time does not reach a client's next connection.
import type { Caller } from '../service.ts'

export const mustAwaitDeliveries = ({ scope }: Caller): boolean => scope !== undefined && scope.deliveryWaitMs > 0

/** Resolves with false if the client has left meanwhile. */
export function awaitDeliveries(caller: Caller): Promise<boolean> {
  return new Promise((resolve) => {
    const forget = caller.whenClosed(() => resolve(false))
    void caller.scope?.deliveriesResumed().then(() => {
      forget()
      resolve(true)
    })
  })
}
