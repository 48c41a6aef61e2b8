// SPDX-License-Identifier: Apache-2.0
// The former behaviours of the connectors that release 0.2.0 has saved.
import type { Compatibility } from '#base/compatibility/compatibility'
import type { ListedBehaviour } from '#base/compatibility/listed-behaviours'
import type { KeptBehaviour } from '#contract/change/kept-behaviour'
import { type ConnectorTable, insertsPayloadForEach, lacksTimeZone } from '../definition/definition.ts'
import type { Connectors, KnownConnector } from '../run/connectors.ts'
import type { ProgressStore } from '../run/progress-store.ts'
import { HTTP_SINK } from '../sink/http/http-sink.ts'
import type { ConnectorService } from './connector-service.ts'

/** Each has the settings with which such a connector differs from a new one. */
const DIFFERENCES: readonly (readonly [ListedBehaviour, (table: ConnectorTable) => boolean])[] = [
  ['unescapedCsvFormulas', (table) => table['type'] === HTTP_SINK.type && HTTP_SINK.formerDefaultsRisk?.(table) !== undefined],
  ['payloadIsElement', (table) => table['payload_type'] === undefined && insertsPayloadForEach(table)],
  ['machineTimeZone', lacksTimeZone],
]

export interface ConnectorBehaviourDeps {
  readonly connectors: Pick<Connectors, 'known'> & { readonly progress: Pick<ProgressStore, 'hasEarlierDefaults'> }
  readonly service: Pick<ConnectorService, 'effectsOfSet' | 'set'>
  readonly compatibility: Compatibility
}

export async function connectorBehaviours(deps: ConnectorBehaviourDeps): Promise<readonly KeptBehaviour[]> {
  const kept: KeptBehaviour[] = []
  for (const [name, connector] of deps.connectors.known) {
    const differences = DIFFERENCES.filter(([, differs]) => differs(connector.table))
    if (differences.length === 0 || !(await deps.connectors.progress.hasEarlierDefaults(name))) continue
    const objects = [`connector '${name}'${connector.isFileDefined ? ' of the configuration file' : ''}`]
    for (const [behaviour] of differences)
      kept.push({ behaviour, objects, ...(behaviour === 'unescapedCsvFormulas' && escaping(deps, name, connector)) })
  }
  return kept
}

/** Waits for finalizing, because release 0.2.0 would refuse the key after a failover or a rollback. */
function escaping(
  { connectors, service, compatibility }: ConnectorBehaviourDeps,
  name: string,
  { table, isFileDefined }: KnownConnector,
): Pick<KeptBehaviour, 'step' | 'effects' | 'adopt'> {
  if (isFileDefined) return { step: 'Set escape_formulas = true in the [[connector]] tables of the configuration file, and reload' }
  const message = `the connector '${name}' puts an apostrophe before each CSV cell that would start a formula`
  return {
    step: compatibility.refusal('addedConnectorSettings', 'adopting it'),
    effects: async () => [{ kind: 'notice', message }, ...(await service.effectsOfSet(name, { ...table, escape_formulas: true }))],
    adopt: async () => {
      // The connector may have been edited or deleted while others were adopted.
      const current = connectors.known.get(name)
      if (current !== undefined) await service.set(name, { escape_formulas: true, ...current.table })
    },
  }
}
