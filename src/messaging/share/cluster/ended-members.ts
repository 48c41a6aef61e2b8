// SPDX-License-Identifier: Apache-2.0
// Removes offline members from the groups that this broker owns when their sessions end on other nodes.
import { slicesOf } from '#base/collection/slices'
import type { NoticeListener } from '#contract/client/duty-client'
import type { MetaClient } from '#contract/client/meta-client'
import { TENANT } from '#contract/record/session'
import type { ShareGroups } from '../share-groups.ts'

const CHECKS_MAX = 256

export function endedMembers(shares: ShareGroups, meta: Pick<MetaClient, 'sessionRecord'>): NoticeListener {
  const check = async (uid: number | undefined, clientId: string): Promise<void> => {
    if (uid !== undefined && (await meta.sessionRecord({ tenant: TENANT, clientId }))?.uid !== uid) shares.ended([uid])
  }
  return {
    isInterested: () => shares.offlineMembers.size > 0,
    notify: async (ended) => {
      await Promise.all(ended.map(({ clientId }) => check(shares.offlineUid(clientId), clientId)))
    },
    resync: async () => {
      for (const members of slicesOf([...shares.offlineMembers], CHECKS_MAX))
        await Promise.all(members.map(([uid, { clientId }]) => check(uid, clientId)))
    },
  }
}
