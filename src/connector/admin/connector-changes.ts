// SPDX-License-Identifier: Apache-2.0
// The effects of editing a connector, and the confirming and undoing of held edits.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { ChangeHolder } from '#contract/change/held-change'
import { type ConnectorTable, filtersOf, remoteFiltersOf } from '../definition/definition.ts'
import { isCovered } from '../link/cursor.ts'
import { LINK } from '../link/link-type.ts'
import type { Connectors } from '../run/connectors.ts'
import type { KeyedChange } from '../run/hold/connector-holds.ts'
import { linesToRestore } from '../run/hold/filter-change.ts'

/** The effects of an edit, other than the loss of local filters. */
export function settingEffects(name: string, before: ConnectorTable, after: ConnectorTable): readonly Effect[] {
  const effects: Effect[] = []
  const remote = remoteFiltersOf(before)
    .filter((filter) => !isCovered(filter, remoteFiltersOf(after)))
    .join(', ')
  if (remote !== '' && after['unsubscribe'] !== false) {
    const message =
      before['type'] === LINK.type
        ? `the hub gives up the backlog of ${remote} for the link '${name}', once its operator confirms that`
        : `the remote broker no longer keeps ${remote} for the connector '${name}'`
    effects.push({ kind: 'backlog-loss', message })
  }
  if (after['store_qos0'] === false && before['store_qos0'] !== false)
    effects.push({ kind: 'data-loss', message: `new QoS 0 messages are no longer stored for the connector '${name}'` })
  if (after['start'] !== undefined && after['start'] !== (before['start'] ?? 'latest'))
    effects.push({ kind: 'no-effect', message: `the connector '${name}' keeps its offsets, because start applies only to a new connector` })
  return effects
}

/** `save` stores a connector as the API does. */
export function connectorChanges(connectors: Connectors, save: (name: string, table: ConnectorTable) => Promise<void>): ChangeHolder {
  const { holds } = connectors
  return {
    heldChanges: () => holds.changes.map((held) => holds.describe(held)),
    catchUp: () => holds.catchUp(),
    effectsOfUndo(id) {
      const held = holds.find(id)
      if (held?.change.origin !== 'api') return []
      const restored = filtersOf(tableBefore(connectors, held))
      return holds.effectsOfRemoving(
        held.key,
        held.change.after.filter((filter) => !isCovered(filter, restored)),
      )
    },
    async confirmChange(id) {
      const held = holds.find(id)
      if (held !== undefined) await holds.end(held)
      return held !== undefined
    },
    async undoChange(id) {
      const held = holds.find(id)
      if (held === undefined) return undefined
      if (held.change.origin !== 'api') return { kind: 'edit-file', lines: linesToRestore(held.key, held.change) }
      await save(held.key, tableBefore(connectors, held))
      return { kind: 'restored' }
    },
  }
}

/** The connector's present table with its earlier filters. Throws conflict. */
function tableBefore({ known }: Connectors, { key, change: { before, after, filters } }: KeyedChange): ConnectorTable {
  const table = known.get(key)?.table ?? {}
  // The table still has the earlier filters if the edit failed after it was recorded.
  const isUnchanged = [after, before.filters].some((list) => JSON.stringify(list) === JSON.stringify(filtersOf(table)))
  if (table['type'] === before.settings?.['type'] && isUnchanged) return { ...table, ...before.settings }
  throw new PlatformError(
    ERROR_CODES.conflict,
    `the connector '${key}' has another type or other filters now: add ${filters.join(', ')} to it again`,
  )
}
