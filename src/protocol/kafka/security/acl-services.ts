// SPDX-License-Identifier: Apache-2.0
// DescribeAcls, CreateAcls and DeleteAcls. Bindings are managed here; ACL rules are listed too, but are read-only (D-1230).
import { inTurns, mapInTurns } from '#base/async/turns'
import type { RuleRow } from '#base/config/security-table'
import type { Clock } from '#base/port/clock'
import type { AclBinding } from '#broker'
import type { SerialTable } from '#contract/client/cluster/cluster-table'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { ELEMENTS_MAX } from '../codec/wire-reader.ts'
import type { KafkaContext } from '../context.ts'
import { type Caller, type Service, serve } from '../service.ts'
import { authorizeCluster, orTimeout, Refusal } from '../topic/refusal.ts'
import { errorOf } from '../topic/request/outcomes.ts'
import { type Acl, type AclFilter, CREATE_ACLS, DELETE_ACLS, DESCRIBE_ACLS } from './acl-api.ts'
import { deletionEffects } from './acl-effects.ts'
import { aclOf, bindingOf, bindingsOfRules, matchesFilter } from './acl-mapping.ts'
import { type AclChange, planAcls } from './acl-plan.ts'
import { invalid, READ_DEADLINE_MS } from './cluster-admin.ts'

export interface AclSources {
  readonly clock: Clock
  readonly rules: () => readonly RuleRow[]
  readonly bindings: Pick<SerialTable<AclBinding>, 'entries' | 'upToDate'>
  readonly clusterAdmins: () => readonly string[]
}

interface Match {
  readonly acl: Acl
  readonly binding: AclBinding
  readonly isRule: boolean
}

const DISABLED = new Refusal(KAFKA_ERROR.securityDisabled, 'There are no ACLs, and kafka.cluster_admins names nobody who could add them.')
const READ_ONLY = new Refusal(KAFKA_ERROR.policyViolation, 'This is an ACL rule: remove it with robustmq ctl, or from [[security.acl]].')

export function aclServices(context: KafkaContext): readonly Service[] {
  const {
    ports: { clock },
    shared,
    managedSecurity,
    config,
  } = context
  const sources = {
    clock,
    rules: () => shared.scopes.security.rules,
    bindings: managedSecurity.bindings,
    clusterAdmins: () => config().kafka.clusterAdmins,
  }
  return [describeAcls(sources), createAcls(context), deleteAcls(context, sources)]
}

export const describeAcls = (sources: AclSources): Service =>
  serve(DESCRIBE_ACLS, async (filter, { caller }) => {
    const isDisabled = sources.rules().length + sources.bindings.entries.size + sources.clusterAdmins().length === 0
    const found = isDisabled ? DISABLED : (authorizeCluster(caller, 'describe') ?? (await orTimeout(find(sources, [filter]))))
    const resources = new Map<string, Acl & { readonly acls: Acl[] }>()
    await inTurns(sources.clock, found instanceof Refusal ? [] : found.flat(), ({ acl }) => {
      const key = `${acl.resourceType} ${acl.patternType} ${acl.name}`
      const resource = resources.get(key) ?? { ...acl, acls: [] }
      resource.acls.push(acl)
      resources.set(key, resource)
    })
    return { ...errorOf(found), resources: [...resources.values()] }
  })

const createAcls = (context: KafkaContext): Service =>
  serve(CREATE_ACLS, async ({ acls }, { caller }) => {
    const refusal = authorizeCluster(caller, 'alter')
    if (refusal !== undefined) return { results: acls.map(() => errorOf(refusal)) }
    const changes = await mapInTurns(context.ports.clock, acls, (acl) => {
      const binding = bindingOf(acl)
      return binding instanceof Refusal ? binding : { binding, isDeletion: false }
    })
    return { results: (await commit(context, caller, 'Kafka ACLs created', changes)).map(errorOf) }
  })

const deleteAcls = (context: KafkaContext, sources: AclSources): Service =>
  serve(DELETE_ACLS, async ({ filters }, { caller }) => {
    const found = authorizeCluster(caller, 'alter') ?? (await orTimeout(find(sources, filters)))
    if (found instanceof Refusal) return { results: filters.map(() => ({ ...errorOf(found), acls: [] })) }
    const changes = await mapInTurns(sources.clock, found.flat(), ({ binding, isRule }) =>
      isRule ? READ_ONLY : { binding, isDeletion: true },
    )
    const refusals = await commit(context, caller, 'Kafka ACLs deleted', changes)
    const deleted = found.flat().flatMap(({ binding }, at) => (refusals[at] === undefined ? binding : []))
    for (const { kind, message } of await deletionEffects(sources.clock, context.shared.scopes.security, deleted))
      context.ports.logger.log('warn', message, { effect: kind, by: caller.userName })
    const outcomes = refusals.values()
    const resultOf = ({ acl }: Match) => ({ ...acl, ...errorOf(outcomes.next().value) })
    return { results: found.map((matches) => ({ ...errorOf(undefined), acls: matches.map(resultOf) })) }
  })

/** The matches of each filter, including ACLs that were just created through other nodes. */
async function find({ clock, rules, bindings }: AclSources, filters: readonly AclFilter[]): Promise<readonly Match[][] | Refusal> {
  await bindings.upToDate(READ_DEADLINE_MS)
  const found = filters.map((): Match[] => [])
  let count = 0
  const search = (among: Iterable<AclBinding>, isRule: boolean): Promise<void> =>
    inTurns(clock, among, (binding) => {
      const acl = aclOf(binding)
      for (const [at, filter] of filters.entries())
        if (matchesFilter(acl, filter) && ++count <= ELEMENTS_MAX) found[at]?.push({ acl, binding, isRule })
    })
  await search(bindingsOfRules(rules()), true)
  await search(bindings.entries.values(), false)
  return count > ELEMENTS_MAX ? invalid(`More than ${ELEMENTS_MAX} ACLs match: name a user or a topic.`) : found
}

/** Resolves once every broker enforces the changes. */
async function commit(context: KafkaContext, caller: Caller, logLine: string, changes: readonly (AclChange | Refusal)[]) {
  const { managedSecurity, ports } = context
  const outcomes = await (await planAcls(context, changes)).commit()
  const unconfirmed = await orTimeout(managedSecurity.applyEverywhere())
  const count = outcomes.filter((outcome) => outcome === undefined).length
  if (count > 0) ports.logger.log('info', logLine, { count, by: caller.userName, address: caller.address })
  return unconfirmed instanceof Refusal ? outcomes.map((outcome) => outcome ?? unconfirmed) : outcomes
}
