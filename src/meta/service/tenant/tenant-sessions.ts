// SPDX-License-Identifier: Apache-2.0
// A tenant's sessions and exclusive subscriptions. Callers use the same names in every tenant, which are stored with its prefix.
import type { ExclusiveClient } from '#contract/client/exclusive-client'
import type { Displace, OpenedSession, StoredSession } from '#contract/client/meta-client'
import type { SessionKey } from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { localNameOf, namePrefixOf } from '../../codec/tenant-codec.ts'
import type { SessionService } from '../session-service.ts'

export type TenantSessions = Omit<SessionService, 'liveUids' | 'storeDeferred'>

const storedIn =
  (prefix: string) =>
  <Key extends SessionKey>(key: Key): Key => ({ ...key, tenant: prefix + key.tenant })

const local = <Key extends SessionKey>(key: Key): Key => ({ ...key, tenant: localNameOf(key.tenant) })

const localStored = (found: StoredSession): StoredSession => ({ ...found, session: local(found.session) })

const localOpened = (opened: OpenedSession): OpenedSession => ({
  ...opened,
  session: local(opened.session),
  previous: opened.previous && local(opened.previous),
})

const localDisplace = (displace: Displace | undefined): Displace | undefined =>
  displace && ((previous, session) => displace(local(previous), local(session)))

export function tenantSessions(all: SessionService, tenant: TenantId): TenantSessions {
  if (tenant === DEFAULT_TENANT) return all
  const stored = storedIn(namePrefixOf(tenant))
  return {
    open: (request, displace) => all.open(stored(request), localDisplace(displace)).then(localOpened),
    openOwn: (request, claim, displace) =>
      all.openOwn(stored(request), claim, localDisplace(displace)).then((opened) => ('foreign' in opened ? opened : localOpened(opened))),
    close: (request) => all.close(stored(request)),
    end: (key, uid, epoch) => all.end(stored(key), uid, epoch),
    takeWill: (key, uid, epoch) => all.takeWill(stored(key), uid, epoch),
    claimWill: (key, uid, epoch, claims) => all.claimWill(stored(key), uid, epoch, claims),
    subscribe: (key, epoch, subscriptions) => all.subscribe(stored(key), epoch, subscriptions),
    unsubscribe: (key, epoch, filters) => all.unsubscribe(stored(key), epoch, filters),
    // Uids are unique across tenants.
    saveCursors: (saves) => all.saveCursors(saves),
    park: (key, uid, filters) => all.park(stored(key), uid, filters),
    record: (key) => all.record(stored(key)).then((session) => session && local(session)),
    find: (key) => all.find(stored(key)).then((found) => found && localStored(found)),
    list: async (after, count) => (await all.list(after && stored(after), count, tenant)).map(local),
    subscribers: async (after, count) => (await all.subscribers(after && stored(after), count, tenant)).map(localStored),
    sharedMembers: async (after, count) => (await all.sharedMembers(after && stored(after), count, tenant)).map(localStored),
    scan: (name, visit) => all.scan(namePrefixOf(tenant) + name, (page) => visit(page.map(localStored))),
    version: () => all.version(),
    memberCounts: (filters) => all.memberCounts(filters, tenant),
  }
}

export function tenantExclusive(all: ExclusiveClient, tenant: TenantId): ExclusiveClient {
  if (tenant === DEFAULT_TENANT) return all
  const prefix = namePrefixOf(tenant)
  const stored = storedIn(prefix)
  return {
    claim: (filter, owner) => all.claim(filter, stored(owner)),
    holder: (name, filter) => all.holder(prefix + name, filter).then((owner) => owner && local(owner)),
    release: (filters, owner) => all.release(filters, stored(owner)),
  }
}
