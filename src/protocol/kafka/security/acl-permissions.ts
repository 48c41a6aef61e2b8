// SPDX-License-Identifier: Apache-2.0
// Authorizes Kafka clients against both ACL tables. A denial from either wins. Otherwise a matching ACL rule or binding allows, and
// the default applies only to resources without bindings (D-1230). To the rules, reading is subscribing and writing is publishing.
import { userNameOf } from '#base/text/saslprep'
import {
  type Access,
  type AclOperation,
  type AclResourceType,
  ANONYMOUS_USER,
  type BindingVerdict,
  escapeLevel,
  IMPLIED_QOS,
  type ResourceKind,
  type SaslLogin,
  type Security,
} from '#broker'
import { isCopyTopic } from '#contract/record/copy-origin'
import { type Caller, CLUSTER_NAME, type KafkaPermissions, type Operation } from '../service.ts'

/** The levels under which ACL rules name resources other than topics. */
export const RULE_PREFIX = Object.freeze({ group: '$kafka/group/', transactionalId: '$kafka/transaction/' })

/** The operations on a topic that reading and writing do not include, and the levels under which a rule allows them. */
const MANAGING: ReadonlySet<Operation> = new Set(['delete', 'alter', 'alterConfigs'])
export const MANAGE_PREFIX = '$kafka/manage/'

/** As in Kafka, these operations on the cluster allow the same on every topic. */
export const GRANTED_BY_CLUSTER: ReadonlySet<Operation> = new Set(['create', 'delete'])

/** The active settings, or those of a preview. */
type Policy = Pick<Security, 'bindings' | 'allowsByDefault' | 'protectsKafkaTopics' | 'claims'>

export interface PermissionDeps {
  readonly security: Policy
  readonly resourceKinds: ResourceKinds
  /** The current value of `kafka.cluster_admins`. */
  readonly clusterAdmins: () => readonly string[]
}

export class AclPermissions implements KafkaPermissions {
  readonly #deps: PermissionDeps
  readonly #login: Pick<SaslLogin, 'scope' | 'authorizedScope'>
  readonly #caller: Pick<Caller, 'refused'>

  constructor(deps: PermissionDeps, login: Pick<SaslLogin, 'scope' | 'authorizedScope'>, caller: Pick<Caller, 'refused'>) {
    this.#deps = deps
    this.#login = login
    this.#caller = caller
  }

  can(operation: Operation, type: AclResourceType, name: string, filter?: string): boolean {
    const scope = this.#login.authorizedScope
    if (scope === undefined) return false
    if (type === 'cluster') return decideCluster(this.#deps, scope.access, operation)
    const { resourceKinds } = this.#deps
    const isGranted = type === 'topic' && GRANTED_BY_CLUSTER.has(operation) && decideCluster(this.#deps, scope.access, operation)
    return scope.may(operation, isGranted ? resourceKinds.grantedTopic : resourceKinds[type], name, filter)
  }

  may(operation: Operation, type: AclResourceType, name: string, filter?: string): boolean {
    if (this.can(operation, type, name, filter)) return true
    const scope = this.#login.authorizedScope
    if (scope === undefined) return false
    const isReading = type in RULE_PREFIX || operation === 'read' || operation.startsWith('describe')
    scope.countDenial(isReading ? 'subscribe' : 'publish')
    const verb = type in RULE_PREFIX && operation !== 'delete' ? 'use' : VERBS[operation]
    this.#caller.refused(`a Kafka request is refused: the ACL rules do not let its client ${verb} the ${NOUNS[type]}`, {
      [type]: name,
      filter,
    })
    return false
  }

  mayReadCopy({ name, filter }: { readonly name: string; readonly filter: string }, topic: string, headers: Buffer): boolean {
    const access = this.#login.scope?.access
    if (access === undefined) return false
    const isGranted = isCopyTopic(filter) && verdictOf(this.#deps.security, access, 'read', 'topic', name) === 'allow'
    return access.mayReadCopy(topic, headers, IMPLIED_QOS, isGranted)
  }
}

type NamedType = Exclude<AclResourceType, 'cluster'>

/** `grantedTopic` is a topic for a client whose permission on the cluster allows the operation, unless an ACL or a rule denies it. */
type ResourceKinds = Readonly<Record<NamedType | 'grantedTopic', ResourceKind<Operation>>>

/** A topic's qualifier is its MQTT filter, if it is a view. */
export function resourceKindsOf(security: Policy): ResourceKinds {
  const kindOf = (type: NamedType, isGranted = false): ResourceKind<Operation> => ({
    decide(access, operation, name, filter) {
      const verdict = access.account?.superuser === true ? 'allow' : verdictOf(security, access, operation, type, name)
      if (verdict === 'deny') return false
      const isAllowed = isGranted || verdict === 'allow'
      if (operation === 'deleteAnyOffsets') return isAllowed
      if (type !== 'topic') {
        const isOpen = verdict === 'unbound' && access.allowsByDefault(type === 'group' ? 'subscribe' : 'publish')
        return access.ruleOnResource(RULE_PREFIX[type] + escapeLevel(name)) ?? (isAllowed || isOpen)
      }
      if (MANAGING.has(operation) && !isAllowed && !mayManage(security, access, name)) return false
      const isOpen = verdict === 'unbound' && security.allowsByDefault && (filter === undefined || !access.isUnlisted('read', filter))
      return applyTopicRules(access, operation, name, filter, isAllowed || isOpen)
    },
  })
  return { topic: kindOf('topic'), grantedTopic: kindOf('topic', true), group: kindOf('group'), transactionalId: kindOf('transactionalId') }
}

/** Only where nothing restricts the client does managing a topic need no permission of its own. */
const mayManage = ({ protectsKafkaTopics }: Policy, access: Access, name: string): boolean =>
  access.ruleOnResource(MANAGE_PREFIX + name) ?? !(protectsKafkaTopics || access.isRestricted)

/** `fallback` applies where no rule matches. */
function applyTopicRules(
  access: Access,
  operation: Exclude<Operation, 'deleteAnyOffsets'>,
  name: string,
  filter: string | undefined,
  fallback: boolean,
): boolean {
  const isDeniedView = filter !== undefined && (access.deniesByName(name, IMPLIED_QOS) || access.bindingDeniesSubscribe(filter))
  const reads = (): boolean => !isDeniedView && (access.ruleOnSubscribe(filter ?? name, IMPLIED_QOS) ?? fallback)
  const writes = (): boolean => access.ruleOnPublish(name, IMPLIED_QOS) ?? fallback
  switch (operation) {
    case 'read':
    case 'describeOffsets':
      return reads()
    case 'write':
    case 'create':
      return writes()
    case 'describe':
    case 'describeConfigs':
      return reads() || (filter === undefined && writes())
    case 'delete':
    case 'alter':
    case 'alterConfigs':
      return reads() && writes()
  }
}

/** Only an explicit grant lets a client change the cluster; being a superuser is not enough (D-1231). */
export function decideCluster(
  { security, clusterAdmins }: Omit<PermissionDeps, 'resourceKinds'>,
  access: Access,
  operation: Operation,
): boolean {
  const { userName = ANONYMOUS_USER } = access.principal
  // 'acme+ann' is listed for the tenant acme, even if a certificate or token of `default` carries that name.
  if (clusterAdmins().some((admin) => userNameOf(admin) === userName) && security.claims.shadowingTenant(userName) === undefined)
    return true
  if (access.account?.superuser === true && operation !== 'alter' && operation !== 'alterConfigs') return true
  const verdict = verdictOf(security, access, operation, 'cluster', CLUSTER_NAME)
  return verdict === 'allow' || (verdict === 'unbound' && operation === 'describeConfigs' && access.allowsByDefault('subscribe'))
}

const verdictOf = (
  { bindings }: Policy,
  { principal }: Access,
  operation: Operation,
  type: AclResourceType,
  name: string,
): BindingVerdict => bindings.decide(principal, aclOperationOf(operation), type, name)

function aclOperationOf(operation: Operation): AclOperation {
  if (operation === 'describeOffsets') return 'describe'
  return operation === 'deleteAnyOffsets' ? 'delete' : operation
}

const VERBS: Readonly<Record<Operation, string>> = Object.freeze({
  read: 'read',
  write: 'write to',
  create: 'create',
  delete: 'delete',
  deleteAnyOffsets: 'delete the offsets of',
  alter: 'alter',
  describe: 'describe',
  describeOffsets: 'read the offsets of',
  describeConfigs: 'read the settings of',
  alterConfigs: 'change the settings of',
})

const NOUNS: Readonly<Record<AclResourceType, string>> = Object.freeze({
  topic: 'topic',
  group: 'consumer group',
  cluster: 'cluster',
  transactionalId: 'transactional id',
})
