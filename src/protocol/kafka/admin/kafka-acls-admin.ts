// SPDX-License-Identifier: Apache-2.0
// Serves Kafka ACLs. They are in the same table as those of CreateAcls and DeleteAcls, with the same checks and filters.
import * as z from 'zod'
import { inTurns } from '#base/async/turns'
import { lowest } from '#base/collection/lowest'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { AclBinding, BrokerServices } from '#broker'
import { type ApiRoute, FLAG_PARAM, firstOf, invalidField, listOf, plannedRoute } from '#contract/http/route'
import { ACL_ENUMS, ACL_FILTERS, KAFKA_ACLS, oneOf, TYPED_PRINCIPAL } from '#contract/resource/kafka-acls'
import type { FiltersOf, ItemOf } from '#contract/resource/resource'
import { resourceRoutes, shownSchemaOf } from '#contract/resource/resource-routes'
import { ANY, MATCH, OPERATION, PATTERN_TYPE, PERMISSION, RESOURCE_TYPE } from '../codec/acl-codes.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { aclOf, bindingOf, keyOf, matchesFilter, USER_PREFIX } from '../security/acl-mapping.ts'
import { planAcls } from '../security/acl-plan.ts'
import { READ_DEADLINE_MS } from '../security/cluster-admin.ts'
import { Refusal } from '../topic/refusal.ts'

type Deps = Pick<BrokerServices, 'ports' | 'shared' | 'managedSecurity' | 'accessPreviews'>
type Item = ItemOf<typeof KAFKA_ACLS>

/** Bindings by their keys in the table. */
type Bindings = ReadonlyMap<string, AclBinding>

const NEW_ACLS = z
  .strictObject({
    ...KAFKA_ACLS.key,
    resourceType: oneOf(ACL_ENUMS.resourceType),
    patternType: oneOf(ACL_ENUMS.patternType).default('literal'),
    principal: TYPED_PRINCIPAL.describe('User:NAME, User:ANONYMOUS or User:*. The prefix may be left out of a name without a colon.'),
    operation: z
      .preprocess((given) => (typeof given === 'string' ? given.split(',') : given), z.array(oneOf(ACL_ENUMS.operation)).min(1).max(32))
      .describe('A list, or one string with commas. Each operation makes one ACL.'),
    permission: oneOf(ACL_ENUMS.permission).default('allow'),
  })
  .meta({ examples: [{ resourceType: 'topic', name: 'orders', principal: 'User:ann', operation: ['read', 'write'] }] })

const DELETION = z.object({ ...ACL_FILTERS, all: FLAG_PARAM.optional().describe('Required if there is no filter.') })

export function kafkaAclRoutes(deps: Deps): readonly ApiRoute[] {
  const table = deps.managedSecurity.bindings
  const afterWrite = () => deps.managedSecurity.applyEverywhere()
  const planRequest = async (added: readonly AclBinding[], deleted: readonly AclBinding[]) => {
    const { effects, commit } = await plan(deps, added, deleted)
    const commitEverywhere = async () => {
      await commit().finally(afterWrite)
      return firstOf([...added, ...deleted], undefined, itemOf)
    }
    return { effects, commit: commitEverywhere }
  }
  const { path, tag, role, risk } = KAFKA_ACLS
  const common = { path, tag, role, risk, tenancy: 'per-tenant', allowsNul: true, reply: listOf(shownSchemaOf(KAFKA_ACLS)) } as const
  return [
    ...resourceRoutes<typeof KAFKA_ACLS, AclBinding>(KAFKA_ACLS, {
      all: () => table.entries.values(),
      find: async (key) => {
        await table.upToDate(READ_DEADLINE_MS)
        return table.entries.get(keyOf(wireOf(key)))
      },
      itemOf,
      list: async ({ limit = Number.POSITIVE_INFINITY, after = '', ...filter }) => {
        const found = await find(deps, filter)
        const rest = [...found].filter(([key]) => key > after)
        const page = lowest(rest, limit, ([key]) => key)
        const next = rest.length > limit ? page.at(-1)?.[0] : undefined
        return { data: page.map(([, binding]) => itemOf(binding)), meta: { total: found.size, ...(next !== undefined && { next }) } }
      },
      check: (item) => itemOf(checked(item)),
      plan: (item) => plan(deps, [checked(item)], []),
      planDeletion: (binding) => plan(deps, [], [binding]),
      planAll: (edits) => {
        const added = edits.flatMap(({ item }) => (item === undefined ? [] : checked(item)))
        const deleted = edits.flatMap(({ item, current }) => (item === undefined ? (current ?? []) : []))
        return plan(deps, added, deleted)
      },
      afterWrite,
    }),
    plannedRoute(
      {
        ...common,
        method: 'post',
        summary: 'Create Kafka ACLs; those that exist stay as they are',
        body: NEW_ACLS,
        failures: [ERROR_CODES.conflict],
      },
      async ({ body }) => {
        const added = Array.from(new Set(body.operation), (operation) => checked({ ...body, operation }))
        return planRequest(added, [])
      },
    ),
    plannedRoute(
      {
        ...common,
        method: 'delete',
        summary: 'Delete the Kafka ACLs that match all given filters',
        query: DELETION,
        failures: [ERROR_CODES.notFound],
        auditDetails: { before: async (read) => ({ acls: ((await read(path)) as { readonly data: unknown }).data }) },
      },
      async ({ query }) => planRequest([], [...(await selectForDeletion(deps, query)).values()]),
    ),
  ]
}

async function plan(deps: Deps, added: readonly AclBinding[], deleted: readonly AclBinding[]) {
  const changes = [
    ...added.map((binding) => ({ binding, isDeletion: false })),
    ...deleted.map((binding) => ({ binding, isDeletion: true })),
  ]
  const { refusal, effects, commit } = await planAcls(deps, changes)
  if (refusal !== undefined) throw invalidField('body.principal', refusal.message)
  return {
    effects: () => effects(deps.accessPreviews),
    commit: async (): Promise<void> => {
      const failure = (await commit()).find((outcome) => outcome !== undefined)
      if (failure !== undefined) throw errorOf(failure)
    },
  }
}

/** Includes ACLs that were just created through other nodes. */
async function find({ ports, managedSecurity: { bindings } }: Deps, given: FiltersOf<typeof KAFKA_ACLS>): Promise<Bindings> {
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
  if (!isFiltered && all !== true) throw invalidField('query.all', 'required if there is no filter')
  const found = await find(deps, query)
  if (found.size === 0) throw new PlatformError(ERROR_CODES.notFound, 'no Kafka ACL matches')
  return found
}

const wireOf = ({ principal, ...item }: Item) => ({ ...aclOf({ ...item, user: '' }), principal })

function checked(item: Item): AclBinding {
  const binding = bindingOf(wireOf(item))
  if (binding instanceof Refusal) throw invalidField('body', binding.message)
  return binding
}

function errorOf({ error, message }: Refusal): PlatformError {
  if (error === KAFKA_ERROR.requestTimedOut) return new PlatformError(ERROR_CODES.outcomeUnknown, message)
  return error === KAFKA_ERROR.policyViolation ? new PlatformError(ERROR_CODES.conflict, message) : invalidField('body', message)
}

const itemOf = ({ resourceType, name, patternType, user, host, operation, permission }: AclBinding): Item => ({
  resourceType,
  name,
  patternType,
  principal: USER_PREFIX + user,
  host,
  operation,
  permission,
})
