// SPDX-License-Identifier: Apache-2.0
// The effects of changing the users and ACL rules that the cluster stores. A preview changes nothing, and fails where its change would.
import { DEFAULT_ADMISSION } from '#base/config/listener'
import type { Effect } from '#contract/change/effect'
import { listNames, type RuleList, ruleEffects } from '#contract/change/rule-effects'
import { widening } from '#contract/http/preview'
import { PASSWORDS_UNCHECKED } from './access-warnings.ts'
import { type ManagedSecurity, orderedRules, type StoredRule } from './managed-security.ts'
import { PERMISSIONS_ORDER } from './permission-record.ts'
import type { Security, SecuritySettings } from './security.ts'
import { checkCredentials, hasCredentials, type UserChange, type UserService } from './user-service.ts'

export interface AccessPreviewDeps {
  readonly users: UserService
  readonly managed: ManagedSecurity
  readonly security: Security
  /** The settings of the configuration alone. */
  readonly file: () => SecuritySettings
}

const noEffect = (message: string): Effect => ({ kind: 'no-effect', message })

const ANONYMOUS_ADMITTED = widening(
  'clients can connect without credentials; a node that other machines can reach needs security.allow_anonymous = true to start again',
)
const PRIVILEGED_TAGS: readonly string[] = ['management', 'policymaker', 'monitoring', 'administrator', 'impersonator']

export class AccessPreviews {
  readonly #deps: AccessPreviewDeps

  constructor(deps: AccessPreviewDeps) {
    this.#deps = deps
  }

  createUser(name: string, change: UserChange, allowAnonymous: boolean | undefined): readonly Effect[] {
    const { users, security } = this.#deps
    users.requireNew(name)
    checkCredentials(change)
    const opens = allowAnonymous === true && !security.allowsAnonymous(DEFAULT_ADMISSION)
    return [...(opens ? ANONYMOUS_ADMITTED : []), ...gainedPrivileges(name, {}, change)]
  }

  async updateUser(name: string, change: UserChange): Promise<readonly Effect[]> {
    const { users } = this.#deps
    if (hasCredentials(change)) checkCredentials(change)
    const before = await users.stored(name)
    if (users.get(name)?.source !== 'file') return [...gainedPrivileges(name, before, change)]
    return [noEffect(`the configuration file also has a user '${name}', whose password and role apply instead`)]
  }

  async deleteUser(name: string): Promise<readonly Effect[]> {
    const { users, managed, security, file } = this.#deps
    await users.stored(name)
    if (users.get(name)?.source === 'file') return [noEffect(`the configuration file also has a user '${name}', who can still log in`)]
    if (security.hasOtherLogins)
      return widening(`a certificate or an authentication source that knows '${name}' can log in under that name`)
    const isLast = managed.users.entries.size === 1 && file().users.length === 0
    return isLast && file().allowAnonymous && managed.allowsAnonymous !== false ? widening(PASSWORDS_UNCHECKED) : []
  }

  setAnonymous(isAllowed: boolean): readonly Effect[] {
    const { managed, security, file } = this.#deps
    if (!isAllowed) {
      const { admissions, kafkaAdmissions } = file()
      return Object.entries({ listener: admissions, 'kafka.listener': kafkaAdmissions }).flatMap(([list, rows]) => {
        const open = rows.flatMap(({ name = '', allowAnonymous }) => (allowAnonymous === true ? name : []))
        return open.length === 0 ? [] : [noEffect(`the [[${list}]] ${listNames(open)} still accepts anonymous clients`)]
      })
    }
    if (security.allowsAnonymous(DEFAULT_ADMISSION)) return []
    if (managed.users.entries.size > 0 || file().allowAnonymous) return ANONYMOUS_ADMITTED
    return [noEffect('while the cluster stores no user, anonymous clients also need security.allow_anonymous = true')]
  }

  /** `rule` is undefined for a deletion. */
  setRule(name: string, rule: StoredRule | undefined): readonly Effect[] {
    const { managed, security } = this.#deps
    const { entries } = managed.rules
    const changed = new Map(entries)
    if (rule === undefined) changed.delete(name)
    else changed.set(name, rule)
    const hasPermissions = managed.permissions.entries.size > 0
    const decidesOtherwise = managed.bindings.entries.size > 0 || security.hasOtherLogins
    const effects = ruleEffects(this.#listOf(entries), this.#listOf(changed), {
      mayAllow: security.allowsByDefault || decidesOtherwise || hasPermissions,
      mayDeny: !security.allowsByDefault || decidesOtherwise,
    })
    const overrides = hasPermissions && rule?.table['permission'] === 'allow' && rule.order < PERMISSIONS_ORDER
    return overrides && effects.length === 0 ? widening(`rule '${name}' also allows what RabbitMQ permissions do not grant`) : effects
  }

  #listOf(stored: ReadonlyMap<string, StoredRule>): RuleList {
    const own = orderedRules(stored)
    return {
      rules: [...own.map(({ row }) => row), ...this.#deps.file().acl],
      nameOf: (index) => (index < own.length ? `rule '${own[index]?.name}'` : `[[security.acl]] ${index - own.length + 1}`),
    }
  }
}

function* gainedPrivileges(name: string, before: Pick<UserChange, 'superuser' | 'link' | 'tags'>, change: UserChange): Generator<Effect> {
  if (change.superuser === true && before.superuser !== true) yield* widening(`'${name}' bypasses all ACL rules and permissions`)
  if (change.link === true && before.link !== true) yield* widening(`'${name}' can link an edge to this cluster`)
  const tags = PRIVILEGED_TAGS.filter((tag) => change.tags?.includes(tag) === true && before.tags?.includes(tag) !== true)
  if (tags.length > 0) yield* widening(`'${name}' has the privileges of RabbitMQ's ${listNames(tags)}`)
}
