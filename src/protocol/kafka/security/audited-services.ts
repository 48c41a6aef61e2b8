// SPDX-License-Identifier: Apache-2.0
// Records Kafka's admin requests in the audit log: one entry for each topic, ACL, user, quota or group, with its own outcome.

import { slicesOf } from '#base/collection/slices'
import { isJsonObject, type JsonObject } from '#base/text/json'
import { type AuditRecorder, OUTCOME, outcomeOfError } from '#contract/client/audit'
import { kafkaEntry, kafkaOutcome } from '../audit-entry.ts'
import { nameOfCode, OPERATION, PATTERN_TYPE, PERMISSION, RESOURCE_TYPE } from '../codec/acl-codes.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { Service } from '../service.ts'

/** The items of a larger request share entries, so that it is not slowed down by thousands of commits. */
const ENTRIES_MAX = 100

/** What a request asks for one resource. */
interface Item {
  readonly target: string
  readonly settings?: unknown
  /** Whether a result in the response belongs to the item. By default, the one with the same index does. */
  readonly resultKey?: string
}

interface ChangeApi {
  readonly itemsOf: (request: JsonObject, topicNameOf: (id: string) => string | undefined) => readonly Item[]
  readonly isRepair?: boolean
}

const rows = (value: unknown): readonly JsonObject[] => (Array.isArray(value) ? value.filter(isJsonObject) : [])
const texts = (value: unknown): readonly string[] => (Array.isArray(value) ? value.map(String) : [])

/** Kafka's lists of names and values become objects, which the audit log masks by name. */
const byName = (list: unknown, key: string, valueIn = (row: JsonObject): unknown => row['value']): JsonObject =>
  Object.fromEntries(rows(list).map((row) => [String(row[key]), valueIn(row)]))

function named({ name, settings, ...others }: JsonObject): Item {
  return {
    target: String(name),
    resultKey: String(name),
    settings: { ...others, ...(rows(settings).length > 0 && { settings: byName(settings, 'name') }) },
  }
}

/** The codes of IncrementalAlterConfigs. */
const CONFIG_OPERATIONS = ['set', 'delete', 'append', 'subtract']

function configured({ type, name, settings }: JsonObject): Item {
  const withOperation = (operation: number) => rows(settings).filter((row) => (row['operation'] ?? 0) === operation)
  const changes = CONFIG_OPERATIONS.flatMap((operation, code) =>
    withOperation(code).length === 0 ? [] : [[operation, byName(withOperation(code), 'name')]],
  )
  return { target: String(name), settings: { resourceType: type, ...Object.fromEntries(changes) } }
}

function acl({ resourceType, patternType, operation, permission, ...others }: JsonObject): Item {
  const nameIn = (codes: Readonly<Record<string, number>>, code: unknown): unknown => nameOfCode(codes, Number(code)) ?? code
  const settings = {
    ...others,
    resourceType: nameIn(RESOURCE_TYPE, resourceType),
    patternType: nameIn(PATTERN_TYPE, patternType),
    operation: nameIn(OPERATION, operation),
    permission: nameIn(PERMISSION, permission),
  }
  return { target: `${others['principal'] ?? '*'} ${settings.resourceType}:${others['name'] ?? '*'}`, settings }
}

const quota = ({ entity, changes }: JsonObject): Item => ({
  target: rows(entity)
    .map(({ type, name }) => `${type}=${name ?? '<default>'}`)
    .join(','),
  settings: byName(changes, 'key', ({ value, isRemoval }) => (isRemoval === true ? null : value)),
})

const credential = (operation: string) => (row: JsonObject) => named({ name: row['name'], operation, mechanism: row['mechanism'] })

const ofTopics: ChangeApi['itemsOf'] = ({ topics }) => rows(topics).map(named)
const ofResources: ChangeApi['itemsOf'] = ({ resources }) => rows(resources).map(configured)
const ofGroup: ChangeApi['itemsOf'] = ({ groupId, topics }) => [{ target: String(groupId), settings: { topics } }]

/** By the name of the API. */
export const CHANGE_APIS: ReadonlyMap<string, ChangeApi> = new Map<string, ChangeApi>([
  ['CreateTopics', { itemsOf: ofTopics }],
  ['CreatePartitions', { itemsOf: ofTopics }],
  [
    'DeleteTopics',
    {
      isRepair: true,
      itemsOf: ({ topics, names }, topicNameOf) =>
        [...texts(names), ...rows(topics).map(({ name, id }) => String(name ?? topicNameOf(String(id)) ?? id))].map((target) => ({
          target,
        })),
    },
  ],
  ['DeleteRecords', { itemsOf: ofTopics, isRepair: true }],
  ['AlterConfigs', { itemsOf: ofResources, isRepair: true }],
  ['IncrementalAlterConfigs', { itemsOf: ofResources, isRepair: true }],
  ['AlterPartitionReassignments', { itemsOf: ofTopics, isRepair: true }],
  ['ElectLeaders', { itemsOf: ({ topics }) => (topics === null ? [{ target: '*' }] : rows(topics).map(named)), isRepair: true }],
  ['CreateAcls', { itemsOf: ({ acls }) => rows(acls).map(acl) }],
  ['DeleteAcls', { itemsOf: ({ filters }) => rows(filters).map(acl) }],
  [
    'AlterUserScramCredentials',
    { itemsOf: ({ deletions, upsertions }) => [...rows(deletions).map(credential('delete')), ...rows(upsertions).map(credential('set'))] },
  ],
  ['AlterClientQuotas', { itemsOf: ({ entries }) => rows(entries).map(quota) }],
  ['DeleteGroups', { itemsOf: ({ groupIds }) => texts(groupIds).map((target) => ({ target, resultKey: target })) }],
  ['OffsetDelete', { itemsOf: ofGroup }],
  ['AlterShareGroupOffsets', { itemsOf: ofGroup }],
  ['DeleteShareGroupOffsets', { itemsOf: ofGroup }],
  [
    'WriteTxnMarkers',
    {
      itemsOf: ({ markers }) => rows(markers).map((settings) => ({ target: `producer ${settings['producer']}`, settings })),
      isRepair: true,
    },
  ],
])

export function withAudit(
  services: readonly Service[],
  audit: AuditRecorder,
  topicNameOf: (id: string) => string | undefined,
): readonly Service[] {
  return services.map((service) => {
    const { name } = service.api
    const { itemsOf, isRepair = false } = CHANGE_APIS.get(name) ?? {}
    if (itemsOf === undefined) return service
    const answer: Service['answer'] = async (request, call) => {
      const fields: JsonObject = request
      const items = fields['validateOnly'] === true ? [] : itemsOf(fields, topicNameOf)
      const size = Math.max(1, Math.ceil(items.length / ENTRIES_MAX))
      const begun = await Promise.allSettled(
        Array.from(slicesOf(items, size), (group) => {
          const target = group.map((item) => item.target).join(', ')
          const after = size === 1 ? group[0]?.settings : group.map(({ settings }) => settings)
          return audit.begin({ ...kafkaEntry(call.caller, name, target), after, isRepair })
        }),
      )
      const changes = begun.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
      try {
        for (const result of begun) if (result.status === 'rejected') throw result.reason
        const response = await service.answer(request, call)
        const codes = codesOf(items, response ?? {})
        await Promise.all(changes.map((change, at) => change.finish(outcomeOf(codes.slice(at * size, (at + 1) * size).flat()))))
        return response
      } catch (error) {
        await Promise.all(changes.map((change) => change.finish(outcomeOfError(error))))
        throw error
      }
    }
    return { ...service, answer }
  })
}

/** The error codes of each item. A single item owns the whole response. */
function codesOf(items: readonly Item[], response: JsonObject): readonly (readonly number[])[] {
  if (items.length === 1) return [errorsIn(response)]
  const results = rows(Object.values(response).find(Array.isArray))
  const byKey = new Map(results.map((result) => [result['name'] ?? result['groupId'], result]))
  return items.map(({ resultKey }, at) =>
    errorsIn({ error: response['error'], results: [resultKey === undefined ? results[at] : byKey.get(resultKey)] }),
  )
}

/** The innermost codes, unless an outer one already reports a failure. */
function errorsIn(result: JsonObject): readonly number[] {
  const own = typeof result['error'] === 'number' ? [result['error']] : []
  const inner = own.some((code) => code !== KAFKA_ERROR.none) ? [] : Object.values(result).flatMap(rows).flatMap(errorsIn)
  return inner.length > 0 ? inner : own
}

function outcomeOf(codes: readonly number[]): string {
  const outcomes = new Set([...new Set(codes)].map(kafkaOutcome))
  const [first = OUTCOME.unknown] = outcomes
  if (outcomes.size <= 1) return first
  return outcomes.has(OUTCOME.done) ? OUTCOME.partial : outcomes.has(OUTCOME.unknown) ? OUTCOME.unknown : first
}
