// SPDX-License-Identifier: Apache-2.0
// Who can log in on a listener, and which setting decides that. Logins, `ctl access` and previews all ask these functions.
import { orderOf } from '#base/config/authentication'
import { kafkaListenersOf } from '#base/config/kafka-listener'
import {
  allowsAuthenticator,
  type ListenerAdmission,
  type ListenerSettings,
  listenersOf,
  managementListenersOf,
  sectionListenersOf,
} from '#base/config/listener'
import type { Config } from '#base/config/schema'
import { BUILT_IN_USERS } from '#base/config/section/authentication-schema'
import { DEFAULT_TENANT_NAME } from '#base/tenant-name'
import type { AccessPolicy } from './access-policy.ts'
import type { SecuritySettings } from './security-settings.ts'

export interface ListenerLogins {
  readonly protocol: string
  readonly listener: ListenerSettings
  readonly allowsAnonymous: boolean
  /** The setting that decides `allowsAnonymous`. */
  readonly anonymousSetting: string
  /** What a password is checked against, in order. Without any, a client that sends one counts as anonymous. */
  readonly sources: readonly string[]
  /** The name in a verified client certificate that logs its client in. */
  readonly identity: SecuritySettings['certificateIdentity']
}

export const allowsAnonymous = (settings: SecuritySettings, admission: ListenerAdmission): boolean =>
  admission.allowAnonymous ?? settings.allowAnonymous

export const identityOf = (settings: SecuritySettings, admission: ListenerAdmission): SecuritySettings['certificateIdentity'] =>
  allowsAuthenticator(admission, 'certificate') ? (admission.identity ?? settings.certificateIdentity) : 'none'

/** The sources of a listener that have users. */
export const sourcesOf = ({ settings, users }: Pick<AccessPolicy, 'settings' | 'users'>, admission: ListenerAdmission): readonly string[] =>
  orderOf(settings.authentication, admission.sources).filter((name) => name !== BUILT_IN_USERS || users.hasUsersOn(admission.name))

/** Leaves out the listeners of other tenants. */
export function loginsOf(config: Config, policy: AccessPolicy): readonly ListenerLogins[] {
  const { settings, claims } = policy
  const byProtocol = {
    mqtt: listenersOf(config),
    kafka: kafkaListenersOf(config),
    amqp: [...sectionListenersOf(config, 'amqp'), ...managementListenersOf(config)],
    rocketmq: sectionListenersOf(config, 'rocketmq'),
  }
  return Object.entries(byProtocol).flatMap(([protocol, listeners]) =>
    listeners
      .filter(({ admission }) => (admission.tenant ?? claims.own) === claims.own)
      .map((listener): ListenerLogins => {
        const { admission, tls } = listener
        const isShared = claims.own !== DEFAULT_TENANT_NAME && admission.tenant === undefined
        const ofListener = admission.allowAnonymous === undefined ? undefined : `allow_anonymous of the listener '${admission.name}'`
        const takesPasswords = allowsAuthenticator(admission, 'password') || allowsAuthenticator(admission, 'scram')
        return {
          protocol,
          listener,
          allowsAnonymous: !isShared && allowsAnonymous(settings, admission),
          anonymousSetting: isShared
            ? "the listener, whose anonymous clients belong to 'default'"
            : (ofListener ?? settings.anonymousSetting),
          sources: takesPasswords ? sourcesOf(policy, admission) : [],
          identity: (tls?.verifyClient ?? 'none') === 'none' ? 'none' : identityOf(settings, admission),
        }
      }),
  )
}
