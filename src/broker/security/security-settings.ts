// SPDX-License-Identifier: Apache-2.0
// The settings that decide logins and permissions, and how they follow from a configuration.
import { sourcesOfTenant } from '#base/config/authentication'
import { hasOnlyAllowRules } from '#base/config/check/security-check'
import { admissionOf, type ListenerAdmission } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import type { ManagedAccess } from './access-list.ts'

export type SecuritySettings = Config['security'] &
  ManagedAccess & {
    /** Which name of a verified client certificate is the user name of its client. */
    readonly certificateIdentity: Config['tls']['identity']
    /** The overrides of the MQTT listeners. */
    readonly admissions: readonly ListenerAdmission[]
    /** The overrides of the Kafka listeners, whose clients leave no deferred messages. */
    readonly kafkaAdmissions: readonly ListenerAdmission[]
    readonly authentication: Config['authentication']
    readonly clusterAdmins: readonly string[]
    /** The configuration sets security.allow_anonymous to false, as opposed to leaving it to its default. */
    readonly isAnonymousRefused: boolean
    /** The configuration sets security.acl_default, as opposed to leaving it to its default. */
    readonly isAclDefaultSet: boolean
    /** The setting that `allowAnonymous` comes from. */
    readonly anonymousSetting: string
  }

export const securitySettings = (
  { security, authentication, tls, listener, kafka }: Config,
  tenant: string,
  { isAnonymousSet = false, isAclDefaultSet = false } = {},
): SecuritySettings => ({
  ...security,
  clusterAdmins: kafka.clusterAdmins,
  isAnonymousRefused: isAnonymousSet && !security.allowAnonymous,
  anonymousSetting: isAnonymousSet ? 'security.allow_anonymous' : 'the default of security.allow_anonymous',
  isAclDefaultSet,
  certificateIdentity: tls.identity,
  admissions: listener.filter((row) => (row.tenant ?? tenant) === tenant).map(admissionOf),
  kafkaAdmissions: kafka.listener.map(admissionOf),
  authentication: sourcesOfTenant(authentication, tenant),
})

/** Whether altering, trimming or deleting a Kafka topic needs a permission of its own, for every client. */
export const protectsKafkaTopics = ({ protectKafkaTopics, acl, aclDefault }: SecuritySettings): boolean =>
  protectKafkaTopics || acl.length > 0 || aclDefault === 'deny'

/** Whether the rules would restrict nobody, although nobody has chosen that. Such an ACL denies by default (D-3901). */
export const lacksAclDefault = ({ acl, overridingCount, isAclDefaultSet }: SecuritySettings): boolean =>
  !isAclDefaultSet && hasOnlyAllowRules(acl, overridingCount)
