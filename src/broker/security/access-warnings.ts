// SPDX-License-Identifier: Apache-2.0
// Logs where the file and the stored settings together give more or less access than either suggests. Each warning is logged when it
// begins to apply, whichever request or reload has caused it.
import { hasExternalSources } from '#base/config/authentication'
import { allowsAuthenticator } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import { listNames } from '#contract/change/name-list'
import { lacksAclDefault, type SecuritySettings } from './security-settings.ts'

export const PASSWORDS_UNCHECKED = 'no user is left, so a client with any name and password is admitted as anonymous'

export const ANONYMOUS_OVERRULED =
  'anonymous clients stay refused, because security.allow_anonymous is set to false; remove that setting first'

export const ANONYMOUS_SETTING = 'security.allow_anonymous'

export const ANONYMOUS_REFUSED =
  'anonymous clients stay refused, because the cluster has stored a refusal; run robustmq ctl anonymous allow'

export const SET_ACL_DEFAULT = 'set security.acl_default to "deny" or "allow"'

export class AccessWarnings {
  readonly #logger: Logger
  readonly #isDefaultTenant: boolean
  #active: readonly string[] = []
  #hadUsers = false
  /** The stored users that a user of the file overrides. */
  #hidden: ReadonlySet<string> = new Set()

  constructor(logger: Logger, isDefaultTenant: boolean) {
    this.#logger = logger
    this.#isDefaultTenant = isDefaultTenant
  }

  update(config: Config, effective: SecuritySettings, storedUsers: ReadonlyMap<string, unknown>): void {
    const hidden = new Set(config.security.users.filter(({ userName }) => storedUsers.has(userName)).map(({ userName }) => userName))
    const uncovered = [...this.#hidden].filter((name) => storedUsers.has(name) && !hidden.has(name))
    const hasUsers = effective.users.length > 0 || hasExternalSources(effective.authentication)
    const warnings = [
      ...(uncovered.length > 0
        ? [`${listNames(uncovered)} left the file, but can now log in with the password that the cluster stores`]
        : []),
      ...(this.#hadUsers && !hasUsers && effective.allowAnonymous ? [PASSWORDS_UNCHECKED] : []),
      ...(this.#isDefaultTenant ? anonymousWarnings(config, effective, hasUsers) : []),
      ...aclWarnings(effective),
      ...linkWarnings(effective),
    ]
    if (config.roles.includes('broker'))
      for (const warning of warnings) if (!this.#active.includes(warning)) this.#logger.log('warn', warning)
    this.#active = warnings
    this.#hadUsers = hasUsers
    this.#hidden = hidden
  }
}

function* anonymousWarnings({ security, defaultUser }: Config, effective: SecuritySettings, hasUsers: boolean): Generator<string> {
  const { allowAnonymous, certificateIdentity, admissions, kafkaAdmissions } = effective
  if (allowAnonymous && security.allowAnonymous && defaultUser !== '')
    yield 'default_user is set, but clients can still connect without a password; remove security.allow_anonymous'
  if (allowAnonymous || hasUsers || certificateIdentity !== 'none' || admissions.length > 0) return
  if (kafkaAdmissions.some((own) => own.allowAnonymous === true || (own.identity ?? 'none') !== 'none')) return
  const remedy = security.allowAnonymous ? 'run robustmq ctl anonymous allow' : 'set security.allow_anonymous = true'
  yield `there are no users, and anonymous clients are refused; create a user, or ${remedy}`
}

function* linkWarnings({ linkAuthenticators, admissions, users }: SecuritySettings): Generator<string> {
  if (linkAuthenticators !== 'any' || admissions.every((admission) => allowsAuthenticator(admission, 'password'))) return
  if (users.some(({ link }) => link === true))
    yield 'links can use passwords on WebSocket listeners whose authenticators exclude them; set security.link_authenticators = "listener"'
}

function* aclWarnings(effective: SecuritySettings): Generator<string> {
  const { aclDefault, bindings = [], kafkaAclScope } = effective
  if (kafkaAclScope === 'kafka' && aclDefault === 'allow' && bindings.some(({ resourceType }) => resourceType === 'topic'))
    yield 'topics that Kafka ACLs close are open to clients of other protocols; set security.kafka_acl_scope = "all"'
  if (lacksAclDefault(effective)) yield `the ACL has only allow rules, so whatever they do not allow is denied; ${SET_ACL_DEFAULT}`
}
