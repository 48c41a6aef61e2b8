// SPDX-License-Identifier: Apache-2.0
// What queues and exchanges share in the admin API: their JSON, and the warnings about a declaration.
import type { Effect } from '#contract/change/effect'
import { describeResource } from '../codec/amqp-error.ts'
import { tableToJson } from '../codec/field-json.ts'
import { type FieldTable, stringOf } from '../codec/field-table.ts'
import { argumentsToJson, tableFromTypedJson } from '../codec/typed-json.ts'
import type { Declaration, Exchange, Queue } from '../topology/model.ts'
import { unknownArguments } from '../topology/unknown-arguments.ts'
import { type AdminDeps, checkField } from './common-admin.ts'
import { sortKey } from './page.ts'

export const declarationJson = ({ vhost, name, isDurable, isAutoDelete, arguments: table }: Declaration) => ({
  vhost,
  name,
  durable: isDurable,
  autoDelete: isAutoDelete,
  arguments: argumentsToJson(table),
})

export const declarationOf = ({ vhost, name, durable, autoDelete, arguments: json }: ReturnType<typeof declarationJson>): Declaration => ({
  vhost,
  name,
  isDurable: durable,
  isAutoDelete: autoDelete,
  arguments: checkField('body.arguments', () => tableFromTypedJson(json)),
})

export const policiesJson = ({ policy, applied }: Queue | Exchange) => ({
  policy: policy && tableToJson(policy),
  policyName: applied?.policy?.name,
  operatorPolicyName: applied?.operatorPolicy?.name,
})

/** The sort key of a queue or exchange, if it matches the query. */
export const nameKey = ({ vhost, name }: Declaration, query: { readonly vhost?: string | undefined; readonly contains: string }) =>
  (query.vhost ?? vhost) === vhost && name.includes(query.contains) ? sortKey(vhost, name) : undefined

/** What the declaration asks for that will not happen. */
export const declarationEffects = (deps: AdminDeps, kind: 'queue' | 'exchange', { vhost, arguments: table }: Declaration): Effect[] => [
  ...unknownArguments(kind, table).map(({ message }): Effect => ({ kind: 'no-effect', message })),
  ...missingExchangeEffects(deps, vhost, table, kind),
]

/** RabbitMQ accepts an exchange that is declared later, so a mistyped name gets only a warning. */
export function* missingExchangeEffects(
  { topology }: AdminDeps,
  vhost: string,
  table: FieldTable,
  owner: 'queue' | 'exchange' | 'policy',
): Iterable<Effect> {
  const prefix = owner === 'queue' ? 'x-' : ''
  const fate = stringOf(table.get(`${prefix}dead-letter-strategy`)) === 'at-least-once' ? 'wait' : 'are discarded'
  for (const [key, role, outcome, isUsed] of [
    [`${prefix}dead-letter-exchange`, 'dead-letter', `rejected and expired messages ${fate}`, owner !== 'exchange'],
    ['alternate-exchange', 'alternate', 'messages without a binding are discarded', owner !== 'queue'],
  ] as const) {
    const name = isUsed ? stringOf(table.get(key)) : undefined
    if (name !== undefined && topology.catalog.exchange(vhost, name) === undefined)
      yield {
        kind: 'notice',
        message: `the ${role} ${describeResource('exchange', vhost, name)} does not exist; until it does, ${outcome}`,
      }
  }
}
