// SPDX-License-Identifier: Apache-2.0
// The former behaviours that apply to a tenant's users and ACLs.
import { inTurns } from '#base/async/turns'
import { admissionOf, allowsAuthenticator } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import { isScryptHash } from '#base/password'
import type { Clock } from '#base/port/clock'
import { userNameOf } from '#base/text/saslprep'
import type { Effect } from '#contract/change/effect'
import type { KeptBehaviour } from '#contract/change/kept-behaviour'
import { listNames } from '#contract/change/name-list'
import { Access } from './access.ts'
import { AccessList } from './access-list.ts'
import { includesListener } from './access-rule.ts'
import type { AclBinding } from './acl-bindings.ts'
import { IMPLIED_QOS } from './resource-names.ts'
import type { Security } from './security.ts'
import type { SecuritySettings } from './security-settings.ts'

/** The pairs of a user and a topic that a preview checks. */
const CHECKS_MAX = 200_000
/** Stands for the users of certificates and external sources whom no rule names. */
const UNNAMED_USER = '\u0001'

export interface SecurityState {
  readonly clock: Clock
  /** As configured, where 'auto' shows that the operator has not chosen. */
  readonly config: Pick<Config, 'security' | 'listener'>
  /** With what the cluster stores. */
  readonly effective: SecuritySettings
  readonly security: Pick<Security, 'hasOtherLogins'>
  readonly tenant: string
  /** Resolves when an adoption applies to the clients of this node. */
  readonly apply: () => Promise<void>
}

export function securityBehaviours(state: SecurityState): readonly KeptBehaviour[] {
  const { kafkaAclScope, linkAuthenticators, passwordStorage } = state.config.security
  return [
    ...(kafkaAclScope === 'auto' ? [aclScope(state)] : []),
    ...(linkAuthenticators === 'auto' ? [linkLogins(state)] : []),
    ...(passwordStorage === 'scram' ? usersWithoutScram(state) : []),
  ]
}

/** The stored users follow those of the file. */
function usersWithoutScram({ config, effective }: SecurityState): readonly KeptBehaviour[] {
  const stored = effective.users.slice(config.security.users.length)
  const objects = stored.filter(({ passwordHash = '' }) => isScryptHash(passwordHash)).map(({ userName }) => `user '${userName}'`)
  return objects.length === 0 ? [] : [{ behaviour: 'passwordsWithoutScram', objects }]
}

function linkLogins({ config, effective, tenant, apply }: SecurityState): KeptBehaviour {
  const links = effective.users.filter(({ link }) => link === true)
  const affected = config.listener.flatMap((row) => {
    const refusesLinks = (row.transport === 'ws' || row.transport === 'wss') && !allowsAuthenticator(admissionOf(row), 'password')
    const users = links.filter(({ listeners }) => includesListener(listeners, row.name)).map(({ userName }) => userName)
    return refusesLinks && (row.tenant ?? tenant) === tenant && users.length > 0 ? { listener: row.name, users } : []
  })
  const effects = affected.map(
    ({ listener, users }): Effect => ({
      kind: 'access-narrows',
      message: `the links of ${listNames(users)} can no longer log in with a password on the listener '${listener}'; connected ones stay until they reconnect`,
    }),
  )
  const objects = affected.map(({ listener }) => `listener '${listener}'`)
  return { behaviour: 'anyLinkAuthenticator', objects, effects: async () => effects, adopt: apply }
}

/** The topics of one pattern of Kafka ACLs. */
interface BoundTopics {
  readonly label: string
  readonly sample: string
}

function aclScope(state: SecurityState): KeptBehaviour {
  const bound = (state.effective.bindings ?? []).filter(({ resourceType }) => resourceType === 'topic').map(topicsOf)
  const topics = [...new Map(bound.map((one) => [one.label, one])).values()]
  return {
    behaviour: 'kafkaAclsOnlyInKafka',
    objects: topics.map(({ label }) => label),
    effects: async () => (topics.length === 0 ? [] : await lostAccess(state, topics)),
    adopt: state.apply,
  }
}

/** The access check takes only valid Kafka names. This suffix makes one that hardly any narrower pattern matches. */
const SAMPLE_SUFFIX = '_._'

function topicsOf({ patternType, name }: AclBinding): BoundTopics {
  if (patternType === 'prefixed') return { label: `topics that begin with '${name}'`, sample: name + SAMPLE_SUFFIX }
  return name === '*' ? { label: 'topics with one level', sample: SAMPLE_SUFFIX } : { label: `topic '${name}'`, sample: name }
}

/** A kind of client whose access is compared. */
interface Candidate {
  readonly userName: string | undefined
  readonly superuser?: boolean | undefined
}

/** Asks the access check about every known user, under both scopes. */
async function lostAccess({ clock, effective, security }: SecurityState, topics: readonly BoundTopics[]): Promise<readonly Effect[]> {
  const lists = (['kafka', 'all'] as const).map((kafkaAclScope) => new AccessList({ ...effective, kafkaAclScope }))
  const admitsAnonymous = effective.allowAnonymous || effective.admissions.some(({ allowAnonymous }) => allowAnonymous === true)
  const candidates: readonly Candidate[] = [
    ...(admitsAnonymous ? [{ userName: undefined }] : []),
    ...(security.hasOtherLogins ? [{ userName: UNNAMED_USER }] : []),
    ...effective.users.map(({ userName, superuser }) => ({ userName: userNameOf(userName), superuser })),
  ]
  const checked = candidates.slice(0, Math.ceil(CHECKS_MAX / topics.length))
  const losers = topics.map(() => new Map<string, Candidate['userName'][]>())
  await inTurns(clock, pairsOf(checked, topics), ([{ userName, superuser = false }, at, { sample }]) => {
    const account = userName === undefined ? undefined : { userName, superuser, source: 'users' as const, revision: '', stored: undefined }
    const [before = [], after = []] = lists.map((list) =>
      operationsOf(new Access(list, { userName, clientId: '', address: '' }, account), sample),
    )
    const lost = before.filter((operation) => !after.includes(operation)).join(' or ')
    if (lost === '') return
    const names = losers[at]?.get(lost)
    if (names === undefined) losers[at]?.set(lost, [userName])
    else names.push(userName)
  })
  const messages = topics.flatMap(({ label }, at) =>
    Array.from(
      losers[at] ?? [],
      ([lost, names]) => `${label}: ${describeClients(names)} can no longer ${lost} in protocols other than Kafka`,
    ),
  )
  return [
    ...(checked.length < candidates.length
      ? [`${candidates.length - checked.length} further users were not checked, and may lose access too`]
      : []),
    ...(dependsOnConnection(effective) ? [CONNECTION_CAVEAT] : []),
    ...messages,
  ].map((message) => ({ kind: 'access-narrows', message }))
}

const CONNECTION_CAVEAT =
  'some rules or Kafka ACLs depend on the address, client id, listener or groups of a client, so single clients may keep or lose more than their user'

const dependsOnConnection = ({ acl, bindings = [] }: SecuritySettings): boolean =>
  bindings.some(({ host }) => host !== '*') ||
  acl.some(
    (rule) =>
      (rule.ip ?? rule.clientIds ?? rule.clientIdRegex ?? rule.listeners ?? rule.groups) !== undefined ||
      rule.topics?.some((topic) => topic.includes('%c')),
  )

function* pairsOf(candidates: readonly Candidate[], topics: readonly BoundTopics[]) {
  for (const candidate of candidates) for (const [at, bound] of topics.entries()) yield [candidate, at, bound] as const
}

const operationsOf = (access: Access, topic: string): readonly string[] => [
  ...(access.mayPublish(topic, IMPLIED_QOS, false) ? ['publish'] : []),
  ...(access.maySubscribe(topic, IMPLIED_QOS) ? ['subscribe'] : []),
]

function describeClients(names: readonly Candidate['userName'][]): string {
  const users = names.flatMap((name) => (name === undefined || name === UNNAMED_USER ? [] : name))
  return [
    ...(names.includes(undefined) ? ['anonymous clients'] : []),
    ...(names.includes(UNNAMED_USER) ? ['external users without an ACL of their own'] : []),
    ...(users.length > 0 ? [listNames(users)] : []),
  ].join(', ')
}
