// SPDX-License-Identifier: Apache-2.0
// Closes connections whose sessions were taken over without a request to yield: the new owner died, or never learned the outcome of
// its open. The data groups keep a notice of each takeover for the previous owner.
import { slicesOf } from '#base/collection/slices'
import type { NoticeListener } from '#contract/client/duty-client'
import type { MetaClient } from '#contract/client/meta-client'
import { TENANT } from '#contract/record/session'
import type { SessionRegistry } from './session-registry.ts'

const CHECKS_MAX = 256

export function missedTakeovers(sessions: SessionRegistry, meta: Pick<MetaClient, 'sessionRecord'>): NoticeListener {
  const check = async (clientId: string): Promise<void> => {
    const held = sessions.epochOf(clientId)
    const stored = await meta.sessionRecord({ tenant: TENANT, clientId })
    // The connection that took the session over may have ended it since.
    void sessions.displace(clientId, stored?.epoch ?? held + 1)
  }
  return {
    isInterested: () => !sessions.isEmpty,
    notify: async (takeovers) => {
      for (const { clientId, epoch } of takeovers) void sessions.displace(clientId, epoch)
    },
    resync: async () => {
      for (const clientIds of slicesOf(sessions.clientIds(), CHECKS_MAX)) await Promise.all(clientIds.map(check))
    },
  }
}
