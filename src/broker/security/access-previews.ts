// SPDX-License-Identifier: Apache-2.0
// The effects of changing users, ACL rules and the configuration. Each preview builds the settings that its change would leave, and compares
// them with the current ones. It changes nothing.
import type { Config } from '#base/config/schema'
import { readRule } from '#base/config/security-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ConfigChange, ConfigPreviews } from '#contract/change/config-change'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'
import type { MetaClient } from '#contract/client/meta-client'
import { bestEffort, ESTIMATE_MS_MAX, widening } from '#contract/http/preview'
import type { AccessChecker } from './access-checker.ts'
import { AccessPolicy } from './access-policy.ts'
import { ANONYMOUS_OVERRULED, ANONYMOUS_REFUSED, ANONYMOUS_SETTING, SET_ACL_DEFAULT } from './access-warnings.ts'
import { loginsOf } from './listener-logins.ts'
import { loginEffects, privilegeEffects } from './login-effects.ts'
import { type ManagedSecurity, mergeSecurity, ruleNamesOf, type StoredRule, type StoredSecurity } from './managed-security.ts'
import type { PermissionRecord } from './permission-record.ts'
import { shadowingEffects, wideningEffects } from './rule-effects.ts'
import { spellingProblems } from './rule-spelling.ts'
import type { Security } from './security.ts'
import { lacksAclDefault, type SecuritySettings } from './security-settings.ts'
import { mayDenySubscriptions, subscriptionEffects, UNCHECKED_MEMORY_SESSIONS, UNCHECKED_SESSIONS } from './subscription-effects.ts'
import type { UserChange, UserService } from './user-service.ts'
import type { UserEntry } from './user-table.ts'

export interface AccessPreviewDeps {
  readonly clock: Clock
  readonly meta: Pick<MetaClient, 'subscribers'>
  readonly users: UserService
  readonly managed: ManagedSecurity
  readonly security: Pick<Security, 'claims' | 'hasOtherLogins'>
  readonly config: () => Config
  /** The settings of a configuration alone. By default, those of the current one. */
  readonly settingsOf: (config?: Config, isSet?: ConfigChange['isSet']) => SecuritySettings
  readonly checkers: () => readonly AccessChecker[]
}

/** One side of a change. */
export interface AccessState {
  readonly config: Config
  readonly file: SecuritySettings
  readonly stored: StoredSecurity
}

const noEffect = (message: string): Effect => ({ kind: 'no-effect', message })

const ANONYMOUS_UNDECIDED: Effect = {
  kind: 'notice',
  message: 'anonymous clients stay accepted beside the first user, unless the file has [[anonymous]] with allowed = false',
}
const NO_SIGNING_KEY: Effect = {
  kind: 'notice',
  message: "a hash gives no signing key, so the user's RocketMQ clients need a security token until robustmq ctl users update --password",
}

const withEntry = <Value>(entries: ReadonlyMap<string, Value>, name: string, value: Value | undefined): ReadonlyMap<string, Value> => {
  const changed = new Map(entries)
  if (value === undefined) changed.delete(name)
  else changed.set(name, value)
  return changed
}

export class AccessPreviews {
  readonly #deps: AccessPreviewDeps

  constructor(deps: AccessPreviewDeps) {
    this.#deps = deps
  }

  get state(): AccessState {
    const { config, settingsOf, managed } = this.#deps
    return { config: config(), file: settingsOf(), stored: managed.stored }
  }

  /** `before` is undefined for a new user. */
  async setUser(userName: string, change: UserChange, before: UserEntry | undefined, allowAnonymous?: boolean): Promise<readonly Effect[]> {
    const { users, managed } = this.#deps
    if (users.get(userName)?.source === 'file')
      return [noEffect(`the configuration file also has a user '${userName}', whose password and role apply instead`)]
    const { file, stored } = this.state
    const isOverruled = allowAnonymous === true && file.isAnonymousRefused
    const allowsAnonymous = (isOverruled ? undefined : allowAnonymous) ?? managed.decisionForNewUsers
    const isUndecided = users.awaitsFirstUser && allowsAnonymous === undefined && file.allowAnonymous
    return [
      ...(await this.#ofStored({ users: withUser(stored.users, before ?? { userName }, change), allowsAnonymous })),
      ...(isOverruled ? [noEffect(ANONYMOUS_OVERRULED)] : []),
      ...(isUndecided ? [ANONYMOUS_UNDECIDED] : []),
      ...(users.lacksSigningKey(change) ? [NO_SIGNING_KEY] : []),
    ]
  }

  async deleteUser(name: string): Promise<readonly Effect[]> {
    const { users, managed, security } = this.#deps
    if (users.get(name)?.source === 'file') return [noEffect(`the configuration file also has a user '${name}', who can still log in`)]
    const effects = await this.#ofStored({ users: withEntry(managed.users.entries, name, undefined), isRefusalPermanent: true })
    if (!security.hasOtherLogins) return effects
    return [...effects, ...widening(`a certificate or an authentication source that knows '${name}' can log in under that name`)]
  }

  /** Undefined leaves the decision to the configuration. */
  async setAnonymous(isAllowed: boolean | undefined): Promise<readonly Effect[]> {
    const { security } = this.#deps
    const { config, file, stored } = this.state
    const change = { allowsAnonymous: isAllowed, isRefusalPermanent: true }
    const settings = mergeSecurity(file, { ...stored, ...change })
    if (isAllowed && !settings.allowAnonymous)
      return [noEffect('while the cluster stores no user, anonymous clients also need security.allow_anonymous = true')]
    if (isAllowed !== false) return await this.#ofStored(change)
    const open = loginsOf(config, new AccessPolicy({ ...settings, users: [], acl: [] }, security.claims)).filter(
      (one) => one.allowsAnonymous,
    )
    return open.length === 0
      ? []
      : [noEffect(`the listener ${listNames(open.map(({ listener }) => listener.name))} still accepts anonymous clients`)]
  }

  /**
   * Throws conflict if the changes would leave only allow rules, without an explicit security.acl_default, and otherwise returns their
   * preview. Undefined deletes a rule.
   */
  planRules(changes: ReadonlyMap<string, StoredRule | undefined>): () => Promise<readonly Effect[]> {
    const { file, stored } = this.state
    const rules = new Map(stored.rules)
    for (const [name, rule] of changes) rule === undefined ? rules.delete(name) : rules.set(name, rule)
    const onlyDeletes = [...changes.values()].every((rule) => rule === undefined)
    // An ACL that is in this state already can still be reduced.
    const isTolerated = (): boolean => onlyDeletes && lacksAclDefault(mergeSecurity(file, stored))
    if (!file.isAclDefaultSet && lacksAclDefault(mergeSecurity(file, { ...stored, rules })) && !isTolerated())
      throw new PlatformError(
        ERROR_CODES.conflict,
        `this would leave only allow rules, which restrict nobody; ${onlyDeletes ? 'delete them' : 'add a deny rule'} first, or ${SET_ACL_DEFAULT}`,
      )
    return async () => [
      ...(await this.#ofStored({ rules })),
      ...[...changes].flatMap(([name, rule]) => (rule === undefined ? [] : this.#idleRuleEffects(name, rule))),
    ]
  }

  #idleRuleEffects(name: string, { table }: StoredRule): readonly Effect[] {
    const { users, security } = this.#deps
    const reading = readRule(table)
    if (reading.kind !== 'read') return []
    const misspelled = spellingProblems(reading.row)
    const isChecked = reading.row.permission === 'deny' && misspelled.length === 0 && !security.hasOtherLogins
    const unknown = isChecked ? (reading.row.users ?? []).filter((user) => users.get(user) === undefined) : []
    return [
      ...misspelled.map((problem) => noEffect(`rule '${name}' ${problem}`)),
      ...(unknown.length === 0
        ? []
        : [noEffect(`rule '${name}' denies nothing to ${listNames(unknown)} yet, because there is no such user`)]),
    ]
  }

  /** The subscriptions that other RabbitMQ permissions would deny. Patterns cannot be compared, so the caller reports what they grant. */
  async setPermissions(records: readonly PermissionRecord[]): Promise<readonly Effect[]> {
    const { file, stored, config } = this.state
    const permissions = new Map([...stored.permissions, ...records.map((record) => [record.userName, record] as const)])
    return await this.#ofSubscriptions(config, mergeSecurity(file, stored), mergeSecurity(file, { ...stored, permissions }))
  }

  /** The subscriptions that other Kafka ACLs would deny. The caller reports what they grant. */
  async setBindings(bindings: StoredSecurity['bindings']): Promise<readonly Effect[]> {
    const { file, stored, config } = this.state
    return await this.#ofSubscriptions(config, mergeSecurity(file, stored), mergeSecurity(file, { ...stored, bindings }))
  }

  /** The effective security.allow_anonymous, if the cluster's decision differs from the configuration. */
  overruledSettings(): ReturnType<ConfigPreviews['overruled']> {
    const { file, stored } = this.state
    const { allowAnonymous, anonymousSetting: source } = mergeSecurity(file, stored)
    return allowAnonymous === file.allowAnonymous ? [] : [{ path: ANONYMOUS_SETTING, value: String(allowAnonymous), source }]
  }

  async ofConfig({ after: config, isSet, paths }: ConfigChange): Promise<readonly Effect[]> {
    const before = this.state
    const file = this.#deps.settingsOf(config, isSet)
    const isOverruled = paths.includes(ANONYMOUS_SETTING) && file.allowAnonymous && !mergeSecurity(file, before.stored).allowAnonymous
    return [...(await this.between(before, { ...before, config, file })), ...(isOverruled ? [noEffect(ANONYMOUS_REFUSED)] : [])]
  }

  async between(before: AccessState, after: AccessState): Promise<readonly Effect[]> {
    const { clock, security, checkers } = this.#deps
    const { claims } = security
    const [was, is] = [mergeSecurity(before.file, before.stored), mergeSecurity(after.file, after.stored)]
    const withoutRules = (settings: SecuritySettings) =>
      AccessPolicy.inTurns(clock, { ...settings, acl: [], bindings: [], permissions: [] }, claims)
    const [usersBefore, usersAfter] = [await withoutRules(was), await withoutRules(is)]
    const deps = { clock, claims, checkers: checkers() }
    return [
      ...loginEffects(loginsOf(before.config, usersBefore), loginsOf(after.config, usersAfter)),
      ...(await privilegeEffects(clock, usersBefore, usersAfter)),
      ...(await wideningEffects(deps, was, is)),
      ...(await shadowingEffects(deps, was, is, ruleNamesOf(after.stored))),
      ...(await this.#ofSubscriptions(after.config, was, is)),
    ]
  }

  #ofStored(change: Partial<StoredSecurity>): Promise<readonly Effect[]> {
    const before = this.state
    return this.between(before, { ...before, stored: { ...before.stored, ...change } })
  }

  async #ofSubscriptions({ mqtt }: Config, before: SecuritySettings, after: SecuritySettings): Promise<readonly Effect[]> {
    const { clock, meta, security } = this.#deps
    if (!mayDenySubscriptions(before, after)) return []
    const scan = subscriptionEffects({ clock, meta, claims: security.claims }, before, after)
    const effects = (await bestEffort(clock, 2 * ESTIMATE_MS_MAX.change, scan)) ?? [UNCHECKED_SESSIONS]
    const hasMemorySessions = mqtt.sessionStorage === 'memory' || mqtt.session.some(({ storage }) => storage === 'memory')
    return hasMemorySessions ? [...effects, UNCHECKED_MEMORY_SESSIONS] : effects
  }
}

function withUser(users: ReadonlyMap<string, UserEntry>, before: UserEntry, { superuser, link, tags }: UserChange) {
  const user = { ...before, ...(superuser !== undefined && { superuser }), ...(link !== undefined && { link }), ...(tags && { tags }) }
  return withEntry(users, before.userName, user)
}
