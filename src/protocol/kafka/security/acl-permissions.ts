// SPDX-License-Identifier: Apache-2.0
// Authorizes Kafka clients against both ACL tables. A denial from either wins. Otherwise a matching ACL rule or binding allows, and
// the default applies only to resources without bindings (D-1230). To the rules, reading is subscribing and writing is publishing.
import { userNameOf } from '#base/text/saslprep'
import { type Access, type AclResourceType, ANONYMOUS_USER, type BindingVerdict, escapeLevel, IMPLIED_QOS, type Security } from '#broker'
import { type Caller, CLUSTER_NAME, type KafkaPermissions, type Operation } from '../service.ts'

/** The levels under which ACL rules name resources other than topics. */
export const RULE_PREFIX = Object.freeze({ group: '$kafka/group/', transactionalId: '$kafka/transaction/' })

/** Size of the per-connection decision cache, which is cleared when full. */
const CACHED_MAX = 1024
/** Longer names are not cached, to bound memory. */
const CACHED_LENGTH_MAX = 256

/** The permissions of a client that has not been admitted. */
export const NO_PERMISSIONS: KafkaPermissions = Object.freeze({ can: () => false, may: () => false })

export interface PermissionDeps {
  readonly security: Security
  /** The current value of `kafka.cluster_admins`. */
  readonly clusterAdmins: () => readonly string[]
}

export class AclPermissions implements KafkaPermissions {
  readonly #deps: PermissionDeps
  readonly #access: Access
  readonly #caller: Pick<Caller, 'refused'>
  /** Clients ask about the same resources with every request. */
  readonly #decisions = new Map<string, boolean>()
  #version = 0
  #account: Access['account']

  constructor(deps: PermissionDeps, access: Access, caller: Pick<Caller, 'refused'>) {
    this.#deps = deps
    this.#access = access
    this.#caller = caller
  }

  can(operation: Operation, type: AclResourceType, name: string, filter?: string): boolean {
    if (type === 'cluster') return this.#decideCluster(operation)
    const { version } = this.#deps.security
    const { account } = this.#access
    if (version !== this.#version || account !== this.#account || this.#decisions.size >= CACHED_MAX) this.#decisions.clear()
    this.#version = version
    this.#account = account
    const key = filter === undefined ? `${operation} ${type} ${name}` : `${operation} view ${name} ${filter}`
    const known = this.#decisions.get(key)
    if (known !== undefined) return known
    const isAllowed = this.#decide(operation, type, name, filter)
    if (name.length <= CACHED_LENGTH_MAX && (isAllowed || this.#deps.security.areDenialsCacheable)) this.#decisions.set(key, isAllowed)
    return isAllowed
  }

  may(operation: Operation, type: AclResourceType, name: string, filter?: string): boolean {
    if (this.can(operation, type, name, filter)) return true
    const isReading = type in RULE_PREFIX || operation === 'read' || operation.startsWith('describe')
    this.#deps.security.metrics.denied[isReading ? 'subscribe' : 'publish'].add(1)
    const verb = type in RULE_PREFIX && operation !== 'delete' ? 'use' : VERBS[operation]
    this.#caller.refused(`a Kafka request is refused: the ACL rules do not let its client ${verb} the ${NOUNS[type]}`, {
      [type]: name,
      filter,
    })
    return false
  }

  #decide(operation: Operation, type: Exclude<AclResourceType, 'cluster'>, name: string, filter: string | undefined): boolean {
    const verdict = this.#isSuperuser ? 'allow' : this.#verdictOf(operation, type, name)
    if (verdict === 'deny') return false
    // Groups and transactional ids are open by default, whatever `security.acl_default` says (D-854).
    if (type !== 'topic') return this.#access.ruleOnResource(RULE_PREFIX[type] + escapeLevel(name)) ?? verdict !== 'unlisted'
    const isGranted = verdict === 'allow' || (operation === 'create' && this.#verdictOf('create', 'cluster', CLUSTER_NAME) === 'allow')
    return this.#applyTopicRules(operation, name, filter, isGranted || (verdict === 'unbound' && this.#deps.security.allowsByDefault))
  }

  /** `fallback` applies where no rule matches. */
  #applyTopicRules(operation: Operation, name: string, filter: string | undefined, fallback: boolean): boolean {
    const access = this.#access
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
  #decideCluster(operation: Operation): boolean {
    const { userName = ANONYMOUS_USER } = this.#access.principal
    if (this.#deps.clusterAdmins().some((admin) => userNameOf(admin) === userName)) return true
    if (this.#isSuperuser && operation !== 'alter' && operation !== 'alterConfigs') return true
    const verdict = this.#verdictOf(operation, 'cluster', CLUSTER_NAME)
    return verdict === 'allow' || (verdict === 'unbound' && operation === 'describeConfigs')
  }

  get #isSuperuser(): boolean {
    return this.#access.account?.superuser === true
  }

  #verdictOf(operation: Operation, type: AclResourceType, name: string): BindingVerdict {
    return this.#deps.security.bindings.decide(this.#access.principal, operation === 'describeOffsets' ? 'describe' : operation, type, name)
  }
}

const VERBS: Readonly<Record<Operation, string>> = Object.freeze({
  read: 'read',
  write: 'write to',
  create: 'create',
  delete: 'delete',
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
