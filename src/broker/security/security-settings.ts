// SPDX-License-Identifier: Apache-2.0
// The settings that decide logins and permissions, and how they follow from a configuration.
import { sourcesOfTenant } from '#base/config/authentication'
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
    /** The setting that `allowAnonymous` comes from. */
    readonly anonymousSetting: string
  }

export const securitySettings = (
  { security, authentication, tls, listener, kafka }: Config,
  tenant: string,
  isAnonymousSet = false,
): SecuritySettings => ({
  ...security,
  clusterAdmins: kafka.clusterAdmins,
  isAnonymousRefused: isAnonymousSet && !security.allowAnonymous,
  anonymousSetting: isAnonymousSet ? 'security.allow_anonymous' : 'the default of security.allow_anonymous',
  certificateIdentity: tls.identity,
  admissions: listener.filter((row) => (row.tenant ?? tenant) === tenant).map(admissionOf),
  kafkaAdmissions: kafka.listener.map(admissionOf),
  authentication: sourcesOfTenant(authentication, tenant),
})
