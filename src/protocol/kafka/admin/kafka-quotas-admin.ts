// SPDX-License-Identifier: Apache-2.0
// Serves client quotas, with the checks and the table of AlterClientQuotas.

import { must } from '#base/assert'
import { BatchedCall } from '#base/async/batched-call'
import { percentDecoded } from '#base/text/percent-decoded'
import { type ApiRoute, firstOf, invalidField } from '#contract/http/route'
import { KAFKA_QUOTAS } from '#contract/resource/kafka-quotas'
import type { ItemOf } from '#contract/resource/resource'
import { resourceRoutes } from '#contract/resource/resource-routes'
import type { ClientQuotas, Quota, QuotaKind } from '../quota/client-quotas.ts'
import { planQuota } from '../quota/quota-services.ts'
import { READ_DEADLINE_MS, type TableChange, updateTable } from '../security/cluster-admin.ts'
import { conditionalCommit, throwIfRefused } from './refusals.ts'

type Item = ItemOf<typeof KAFKA_QUOTAS>

/** As Kafka's tools write the default user or client id. */
const DEFAULT = '<default>'

const KINDS = Object.entries({
  producerByteRate: 'producer_byte_rate',
  consumerByteRate: 'consumer_byte_rate',
  requestPercentage: 'request_percentage',
  controllerMutationRate: 'controller_mutation_rate',
}) as [Exclude<keyof Item, 'entity'>, QuotaKind][]

function itemOf({ entity, values }: Quota): Item {
  const textOf = (name: string | null): string => name?.replace(/[%,]|^<(?=default>$)/g, encodeURIComponent) ?? DEFAULT
  const parts = (['user', 'client-id'] as const).flatMap((type) => (entity[type] === undefined ? [] : `${type}=${textOf(entity[type])}`))
  return { entity: parts.join(), ...Object.fromEntries(KINDS.flatMap(([field, kind]) => (kind in values ? [[field, values[kind]]] : []))) }
}

/** Removes the rates that the item lacks. */
function changeOf(item: Item): TableChange<Quota> {
  const entity = item.entity.split(',').map((part) => {
    const [, type, text = ''] = /^(user|client-id)=(.+)$/s.exec(part) ?? []
    if (type === undefined) throw invalidField('body.entity', 'expected user=NAME, client-id=NAME, or both with a comma between')
    return { type, name: text === DEFAULT ? null : percentDecoded(text) }
  })
  return throwIfRefused(
    planQuota({ entity, changes: KINDS.map(([field, key]) => ({ key, value: item[field] ?? 0, isRemoval: !item[field] })) }),
  )
}

export function kafkaQuotaRoutes({ table }: ClientQuotas): readonly ApiRoute[] {
  const writes = new BatchedCall((changes: readonly TableChange<Quota>[]) => updateTable(table, changes))
  const plan = (item: Item) => {
    const { key, apply } = changeOf(item)
    return {
      commit: conditionalCommit<Quota>((refusalOf) => writes.add({ key, apply: (stored) => (refusalOf(stored) ? stored : apply(stored)) })),
    }
  }
  const all = async (): Promise<readonly Quota[]> => {
    await table.upToDate(READ_DEADLINE_MS)
    return [...table.entries.values()]
  }
  return resourceRoutes<typeof KAFKA_QUOTAS, Quota>(KAFKA_QUOTAS, {
    all,
    find: async (key) => {
      await table.upToDate(READ_DEADLINE_MS)
      return table.entries.get(changeOf(key).key)
    },
    itemOf,
    list: async ({ limit }) =>
      firstOf(
        (await all()).map(itemOf).sort((a, b) => (a.entity < b.entity ? -1 : 1)),
        limit,
        (item) => item,
      ),
    check: (item) => {
      if (!KINDS.some(([field]) => item[field])) throw invalidField('body', 'expected at least one rate')
      return itemOf(must(changeOf(item).apply(undefined), 'a quota with a rate is stored'))
    },
    plan,
    planDeletion: (quota) => plan({ entity: itemOf(quota).entity }),
  })
}
