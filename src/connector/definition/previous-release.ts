// SPDX-License-Identifier: Apache-2.0
// Compatibility with release 0.2.0. Until an upgrade is finalized, a connector can fail over or be rolled back to a node of that release.
import { needsFinalizing } from '#contract/client/cluster/finalization'
import type { SchemaCatalog } from '#schema'
import { CONNECTIONS_TOPIC, type ConnectorTable, type Definition, filtersOf } from './definition.ts'
import { readsAuthor } from './expressions.ts'

const ADDED_KEYS = ['payload_type', 'time_zone']

/** With `each`, that release inserts the element for `${payload}`. Its connectors continue to, until they state a payload type. */
export const withEarlierMeaning = (definition: Definition): Definition =>
  definition.payloadType === undefined ? { ...definition, repeatsMessage: false } : definition

/** Names what that release would refuse or run differently. Undefined if there is nothing. */
export function finalizingProblem(table: ConnectorTable, definition: Definition, schemas: SchemaCatalog): string | undefined {
  const { compiled, decode, repeatsMessage } = definition
  const expressions = [...(compiled?.values() ?? [])]
  const features = new Set([
    ...ADDED_KEYS.filter((key) => table[key] !== undefined),
    ...expressions.flatMap(({ addedFunctions }) => addedFunctions.map((name) => `${name}()`)),
  ])
  if (expressions.some(({ chainsMacros }) => chainsMacros)) features.add('chained list macros')
  if (readsAuthor(definition)) features.add('clientid or username in an expression')
  if (decode !== undefined && schemas.formatOf(decode) !== undefined) features.add(`decode = "${decode}"`)
  if (repeatsMessage === true) features.add('${payload} for the whole message of `each` (${item} is the element)')
  if (filtersOf(table).includes(CONNECTIONS_TOPIC)) features.add(`the filter ${CONNECTIONS_TOPIC}`)
  return features.size === 0 ? undefined : needsFinalizing(`a connector with ${[...features].join(', ')}`)
}
