// SPDX-License-Identifier: Apache-2.0
// One version of the users and rules, without authentication or connections. Previews build one for each side of a change.
import type { Clock } from '#base/port/clock'
import { Access } from './access.ts'
import { AccessList, RuleSet } from './access-list.ts'
import type { Principal } from './access-rule.ts'
import type { AclBindings } from './acl-bindings.ts'
import { protectsKafkaTopics, type SecuritySettings } from './security-settings.ts'
import type { TenantClaims } from './tenant-claims.ts'
import { type Account, UserTable } from './user-table.ts'

export class AccessPolicy {
  readonly settings: SecuritySettings
  readonly claims: TenantClaims
  readonly users: UserTable
  readonly list: AccessList

  constructor(settings: SecuritySettings, claims: TenantClaims, users = new UserTable(settings.users), list = new AccessList(settings)) {
    this.settings = settings
    this.claims = claims
    this.users = users
    this.list = list
  }

  /** Like the constructor, but yields to the event loop. */
  static async inTurns(clock: Clock, settings: SecuritySettings, claims: TenantClaims): Promise<AccessPolicy> {
    const users = await UserTable.inTurns(clock, settings.users)
    const list = new AccessList({ acl: [], aclDefault: settings.aclDefault })
    list.replace(await RuleSet.inTurns(clock, settings))
    return new AccessPolicy(settings, claims, users, list)
  }

  get bindings(): AclBindings {
    return this.list.bindings
  }

  get allowsByDefault(): boolean {
    return this.list.allowsByDefault
  }

  get protectsKafkaTopics(): boolean {
    return protectsKafkaTopics(this.settings)
  }

  /** A copy with other settings, which shares the user table. */
  with(changes: Partial<Omit<SecuritySettings, 'users'>>): AccessPolicy {
    return new AccessPolicy({ ...this.settings, ...changes }, this.claims, this.users)
  }

  /** A name that is no built-in user stands for a user of a certificate or an external source, without rules of its own. */
  accessOf(principal: Principal): Access {
    const { userName, groups } = principal
    if (userName === undefined) return new Access(this.list, principal, undefined)
    const outside = { origin: '', rules: [], expiresAtMs: Number.POSITIVE_INFINITY, groups }
    const external: Account = { userName, source: 'outside', superuser: false, revision: '', stored: undefined, outside }
    return new Access(this.list, principal, this.users.find(userName) ?? external)
  }
}
