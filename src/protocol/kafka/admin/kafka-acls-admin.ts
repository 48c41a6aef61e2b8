// SPDX-License-Identifier: Apache-2.0
// Admin API routes for Kafka ACLs. They manage the same table as CreateAcls and DeleteAcls, with the same checks and filters.
import * as z from 'zod'
import { inTurns } from '#base/async/turns'
import { lowest } from '#base/collection/lowest'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type AclBinding, AclBindings, type BrokerServices } from '#broker'
import type { Effect } from '#contract/change/effect'
import { type ApiRoute, FLAG_PARAM, listOf, PAGE_QUERY, pageOf, RequestProblem, tenantRoute } from '#contract/http/route'
import { ANY, MATCH, OPERATION, PATTERN_TYPE, PERMISSION, RESOURCE_TYPE } from '../codec/acl-codes.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { creationEffects, deletionEffects, revocationEffects } from '../security/acl-effects.ts'
import { aclOf, bindingOf, keyOf, matchesFilter, USER_PREFIX } from '../security/acl-mapping.ts'
import { READ_DEADLINE_MS, updateTable } from '../security/cluster-admin.ts'
import { Refusal } from '../topic/refusal.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'

type Deps = Pick<BrokerServices, 'ports' | 'shared' | 'managedSecurity' | 'accessPreviews'>

/** Bindings by their keys in the table. */
type Bindings = ReadonlyMap<string, AclBinding>

const namesOf = <Name extends string>(codes: Readonly<Record<Name, number>>) => Object.keys(codes) as Name[]

/** Also accepts the spellings of Kafka's tools, such as DescribeConfigs and TRANSACTIONAL_ID. */
function oneOf<Name extends string>(names: readonly Name[]) {
  const plain = (text: string): string => text.replaceAll(/[_-]/g, '').toLowerCase()
  return z.preprocess((given) => names.find((name) => typeof given === 'string' && plain(name) === plain(given)) ?? given, z.enum(names))
}

const TEXT = z.string().min(1).max(1024)
const PRINCIPAL = TEXT.describe('User:NAME, User:ANONYMOUS or User:*. The prefix may be left out of a name without a colon.').transform(
  (text) => (text.includes(':') ? text : USER_PREFIX + text),
)
const ONE_OPERATION = oneOf(namesOf(OPERATION))

const ACL = z
  .object({
    resourceType: z.enum(namesOf(RESOURCE_TYPE)),
    name: z.string(),
    patternType: z.enum(namesOf(PATTERN_TYPE)),
    principal: z.string(),
    host: z.string(),
    operation: z.enum(namesOf(OPERATION)),
    permission: z.enum(namesOf(PERMISSION)),
  })
  .meta({ id: 'KafkaAcl' })

const NEW_ACLS = z
  .strictObject({
    resourceType: oneOf(namesOf(RESOURCE_TYPE)),
    name: TEXT.describe('The literal name "*" matches every resource of the type. The cluster is named "kafka-cluster".'),
    patternType: oneOf(namesOf(PATTERN_TYPE)).default('literal'),
    principal: PRINCIPAL,
    host: TEXT.default('*').describe('An IP address, a network or "*".'),
    operation: z
      .preprocess((given) => (typeof given === 'string' ? given.split(',') : given), z.array(ONE_OPERATION).min(1).max(32))
      .describe('A list, or one string with commas. Each operation makes one ACL.'),
    permission: oneOf(namesOf(PERMISSION)).default('allow'),
  })
  .meta({ examples: [{ resourceType: 'topic', name: 'orders', principal: 'User:ann', operation: ['read', 'write'] }] })

const FILTER = z.object({
  resourceType: oneOf(namesOf(RESOURCE_TYPE)).optional(),
  name: TEXT.optional(),
  patternType: oneOf([...namesOf(PATTERN_TYPE), 'match'] as const)
    .optional()
    .describe('"match" selects every ACL that applies to `name`, by prefix or "*" too.'),
  principal: PRINCIPAL.optional(),
  host: TEXT.optional(),
  operation: ONE_OPERATION.optional(),
  permission: oneOf(namesOf(PERMISSION)).optional(),
})
const DELETION = FILTER.extend({ all: FLAG_PARAM.optional().describe('Required if there is no filter.') })

export function kafkaAclRoutes(deps: Deps): readonly ApiRoute[] {
  const common = { path: '/kafka/acls', tag: KAFKA_TAG, role: 'admin', allowsNul: true } as const
  return [
    tenantRoute(
      { ...common, method: 'get', summary: 'List Kafka ACLs', role: 'viewer', query: FILTER.extend(PAGE_QUERY), reply: pageOf(ACL) },
      async ({ query: { limit, after = '', ...filter } }) => {
        const found = await find(deps, filter)
        const rest = [...found].filter(([key]) => key > after)
        const page = lowest(rest, limit, ([key]) => key)
        const next = rest.length > limit ? page.at(-1)?.[0] : undefined
        return { data: page.map(([, binding]) => shown(binding)), meta: { total: found.size, ...(next !== undefined && { next }) } }
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'post',
        summary: 'Create Kafka ACLs; those that exist stay as they are',
        body: NEW_ACLS,
        reply: listOf(ACL),
        failures: [ERROR_CODES.conflict],
        risk: 'access',
        preview: async ({ body }) => await previewCreation(deps, checked(deps, body)),
      },
      async ({ body }) => await commit(deps, checked(deps, body), 'create'),
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        summary: 'Delete the Kafka ACLs that match all given filters',
        query: DELETION,
        reply: listOf(ACL),
        failures: [ERROR_CODES.notFound],
        risk: 'access',
        preview: async ({ query }) => await previewDeletion(deps, await selectForDeletion(deps, query)),
      },
      async ({ query }) => await commit(deps, await selectForDeletion(deps, query), 'delete'),
    ),
  ]
}

/** Includes ACLs that were just created through other nodes. */
async function find({ ports, managedSecurity: { bindings } }: Deps, given: z.output<typeof FILTER>): Promise<Bindings> {
  const codeOf = <Name extends string>(codes: Readonly<Record<Name, number>>, name: Name | undefined): number => (name ? codes[name] : ANY)
  const filter = {
    resourceType: codeOf(RESOURCE_TYPE, given.resourceType),
    name: given.name ?? null,
    patternType: codeOf({ ...PATTERN_TYPE, match: MATCH }, given.patternType),
    principal: given.principal ?? null,
    host: given.host ?? null,
    operation: codeOf(OPERATION, given.operation),
    permission: codeOf(PERMISSION, given.permission),
  }
  await bindings.upToDate(READ_DEADLINE_MS)
  const found = new Map<string, AclBinding>()
  await inTurns(ports.clock, bindings.entries, ([key, binding]) => {
    if (matchesFilter(aclOf(binding), filter)) found.set(key, binding)
  })
  return found
}

async function selectForDeletion(deps: Deps, query: z.output<typeof DELETION>): Promise<Bindings> {
  const { resourceType, name, patternType, principal, host, operation, permission, all } = query
  // Without a name, "match" selects everything.
  const isFiltered = [resourceType, name, patternType !== 'match' && patternType, principal, host, operation, permission].some(Boolean)
  if (!isFiltered && all !== true) throw new RequestProblem([{ field: 'query.all', message: 'required if there is no filter' }])
  const found = await find(deps, query)
  if (found.size === 0) throw new PlatformError(ERROR_CODES.notFound, 'no Kafka ACL matches')
  return found
}

/** Throws RequestProblem. */
function checked({ shared }: Deps, { operation: operations, name, principal, host, ...kind }: z.output<typeof NEW_ACLS>): Bindings {
  const bindings = new Map<string, AclBinding>()
  for (const operation of operations) {
    const acl = { ...aclOf({ ...kind, operation, name, host, user: '' }), principal }
    const binding = bindingOf(acl)
    if (binding instanceof Refusal) throw new RequestProblem([{ field: 'body', message: binding.message }])
    const problem = shared.scopes.security.unmatchableUser(binding.user)
    if (problem !== undefined) throw new RequestProblem([{ field: 'body.principal', message: problem }])
    bindings.set(keyOf(acl), binding)
  }
  return bindings
}

async function previewCreation({ shared, managedSecurity, accessPreviews }: Deps, wanted: Bindings): Promise<readonly Effect[]> {
  const { entries } = managedSecurity.bindings
  const added = [...wanted].flatMap(([key, binding]) => (entries.has(key) ? [] : binding))
  return [...creationEffects(shared.scopes.security, added), ...(await accessPreviews.setBindings(new Map([...entries, ...wanted])))]
}

async function previewDeletion({ ports, shared, managedSecurity, accessPreviews }: Deps, found: Bindings): Promise<readonly Effect[]> {
  const remaining = new Map([...managedSecurity.bindings.entries].filter(([key]) => !found.has(key)))
  const bindings = new AclBindings()
  await inTurns(ports.clock, remaining.values(), (binding) => bindings.add(binding))
  const { allowsByDefault } = shared.scopes.security
  const deleted = [...found.values()]
  return [
    ...revocationEffects(deleted),
    ...(await deletionEffects(ports.clock, { allowsByDefault, bindings }, deleted)),
    ...(await accessPreviews.setBindings(remaining)),
  ]
}

/** Resolves once this node enforces the change. */
async function commit({ managedSecurity }: Deps, bindings: Bindings, action: 'create' | 'delete') {
  const changes = Array.from(bindings, ([key, binding]) => ({ key, apply: () => (action === 'create' ? binding : undefined) }))
  const refusal = (await updateTable(managedSecurity.bindings, changes)).find((outcome) => outcome !== undefined)
  await managedSecurity.applyEverywhere()
  if (refusal === undefined) return { data: Array.from(bindings.values(), shown), meta: { total: bindings.size } }
  if (refusal.error === KAFKA_ERROR.requestTimedOut) throw new PlatformError(ERROR_CODES.outcomeUnknown, refusal.message)
  throw new PlatformError(refusal.error === KAFKA_ERROR.policyViolation ? ERROR_CODES.conflict : ERROR_CODES.invalid, refusal.message)
}

const shown = ({ resourceType, name, patternType, user, host, operation, permission }: AclBinding): z.input<typeof ACL> => ({
  resourceType,
  name,
  patternType,
  principal: USER_PREFIX + user,
  host,
  operation,
  permission,
})
