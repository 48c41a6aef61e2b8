// SPDX-License-Identifier: Apache-2.0
// DescribeClientQuotas and AlterClientQuotas (KIP-546).
import { mapInTurns } from '#base/async/turns'
import { groupBy } from '#base/collection/group-by'
import { userNameOf } from '#base/text/saslprep'
import { api, type RequestOf } from '../codec/api.ts'
import { bool, float64, int8, int16, int32, list, nullableString, string } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { CHANGES_MAX } from '../codec/wire-reader.ts'
import type { KafkaContext } from '../context.ts'
import { invalid, READ_DEADLINE_MS, type TableChange, updateTable } from '../security/cluster-admin.ts'
import { type Service, serve } from '../service.ts'
import { authorizeCluster, excerpt, orTimeout, Refusal } from '../topic/refusal.ts'
import { errorOf } from '../topic/request/outcomes.ts'
import { type ClientQuotas, type Entity, keyOf, QUOTA_KINDS, type Quota } from './client-quotas.ts'

const ENTITY = list({ type: string, name: nullableString })
const MATCH_TYPE = Object.freeze({ exact: 0, default: 1, any: 2 })

export const DESCRIBE_CLIENT_QUOTAS = api(
  { name: 'DescribeClientQuotas', key: 48, versions: [0, 1], flexibleFrom: 1 },
  { components: list({ entityType: string, matchType: int8, match: nullableString }), isStrict: bool.or(false) },
  {
    throttleMs: int32.or(0),
    error: int16,
    message: nullableString,
    quotas: list({ entity: ENTITY, values: list({ key: string, value: float64 }) }),
  },
)

export const ALTER_CLIENT_QUOTAS = api(
  { name: 'AlterClientQuotas', key: 49, versions: [0, 1], flexibleFrom: 1, elementsMax: CHANGES_MAX },
  {
    entries: list({ entity: ENTITY, changes: list({ key: string, value: float64, isRemoval: bool.or(false) }) }),
    validateOnly: bool.or(false),
  },
  { throttleMs: int32.or(0), entries: list({ error: int16, message: nullableString, entity: ENTITY }) },
)

type Filter = RequestOf<typeof DESCRIBE_CLIENT_QUOTAS>
type Alteration = RequestOf<typeof ALTER_CLIENT_QUOTAS>['entries'][number]

export const quotaServices = (context: KafkaContext, { table }: ClientQuotas): readonly Service[] => [
  serve(DESCRIBE_CLIENT_QUOTAS, async (filter, { caller }) => {
    const outcome =
      authorizeCluster(caller, 'describeConfigs') ?? checkFilter(filter) ?? (await orTimeout(table.upToDate(READ_DEADLINE_MS)))
    const quotas = await mapInTurns(context.ports.clock, outcome instanceof Refusal ? [] : table.entries.values(), (quota) => {
      const entity = Object.entries(quota.entity).map(([type, name = null]) => ({ type, name }))
      return matches(entity, filter) ? [{ entity, values: Object.entries(quota.values).map(([key, value]) => ({ key, value })) }] : []
    })
    return { ...errorOf(outcome), quotas: quotas.flat() }
  }),
  serve(ALTER_CLIENT_QUOTAS, async ({ entries, validateOnly }, { caller }) => {
    const refusal = authorizeCluster(caller, 'alterConfigs')
    const changes = refuseRepeats(entries.map((entry) => refusal ?? planQuota(entry)))
    const outcomes = validateOnly ? changes : await updateTable(table, changes)
    const count = outcomes.filter((outcome) => outcome === undefined).length
    if (count > 0) context.ports.logger.log('info', 'client quotas changed', { count, by: caller.userName, address: caller.address })
    return { entries: entries.map(({ entity }, at) => ({ ...errorOf(outcomes[at]), entity })) }
  }),
]

const hasDuplicates = (names: readonly string[]): boolean => new Set(names).size < names.length

const normalized = (type: string, name: string | null): string | null => (type === 'user' && name !== null ? userNameOf(name) : name)

function refuseRepeats(changes: readonly (TableChange<Quota> | Refusal)[]): readonly (TableChange<Quota> | Refusal)[] {
  const byKey = groupBy(changes, (change) => (change instanceof Refusal ? undefined : change.key))
  return changes.map((change) =>
    change instanceof Refusal || byKey.get(change.key)?.length === 1 ? change : invalid('The request names the entity twice.'),
  )
}

/** No quota has an `ip`, but tools list that type too. */
function checkFilter({ components }: Filter): Refusal | undefined {
  const types = components.map(({ entityType }) => entityType)
  if (hasDuplicates(types)) return invalid('The filter names an entity type twice.')
  if (types.includes('')) return invalid('An entity type must not be empty.')
  const unknown = types.find((type) => type !== 'user' && type !== 'client-id' && type !== 'ip')
  if (unknown !== undefined) return new Refusal(KAFKA_ERROR.unsupportedVersion, `Unknown entity type '${excerpt(unknown)}'.`)
  if (types.includes('ip') && types.length > 1) return invalid('A filter cannot combine ip with another entity type.')
  const isValid = components.every(({ matchType, match }) =>
    matchType === MATCH_TYPE.exact ? match !== null : matchType === MATCH_TYPE.default || matchType === MATCH_TYPE.any,
  )
  return isValid ? undefined : invalid('A filter must match an exact name, the default, or any name.')
}

const matches = (entity: Alteration['entity'], { components, isStrict }: Filter): boolean =>
  (!isStrict || entity.length === components.length) &&
  components.every(({ entityType, matchType, match }) => {
    const wanted = matchType === MATCH_TYPE.exact ? normalized(entityType, match) : null
    return entity.some(({ type, name }) => type === entityType && (matchType === MATCH_TYPE.any || name === wanted))
  })

/** The admin API plans its changes here too. */
export function planQuota({ entity: parts, changes }: Alteration): TableChange<Quota> | Refusal {
  const types = parts.map(({ type }) => type)
  if (types.length === 0 || hasDuplicates(types) || types.some((type) => type !== 'user' && type !== 'client-id'))
    return invalid("A quota's entity must be a user, a client-id, or one of each.")
  if (parts.some(({ name }) => name === '')) return invalid('An entity name must not be empty.')
  if (hasDuplicates(changes.map(({ key }) => key))) return invalid('The request changes the same quota twice.')
  const refusal = changes.map(checkChange).find((found) => found !== undefined)
  if (refusal !== undefined) return refusal
  const entity: Entity = Object.fromEntries(parts.map(({ type, name }) => [type, normalized(type, name)]))
  const apply = (current: Quota | undefined): Quota | undefined => {
    const values = new Map(Object.entries(current?.values ?? {}))
    for (const { key, value, isRemoval } of changes) {
      if (isRemoval) values.delete(key)
      else values.set(key, value)
    }
    return values.size === 0 ? undefined : { entity, values: Object.fromEntries(values) }
  }
  return { key: keyOf(entity), apply }
}

function checkChange({ key, value, isRemoval }: Alteration['changes'][number]): Refusal | undefined {
  if (isRemoval) return undefined
  if (!QUOTA_KINDS.some((kind) => kind === key))
    return invalid(`Unknown quota '${excerpt(key)}'; expected one of ${QUOTA_KINDS.join(', ')}.`)
  if (!Number.isFinite(value) || value <= 0) return invalid(`${key} must be a number greater than 0.`)
  const isInt64 = Number.isInteger(value) && value <= 2 ** 63
  return key.endsWith('byte_rate') && !isInt64 ? invalid(`${key} must be a whole number of at most 64 bits.`) : undefined
}
