// SPDX-License-Identifier: Apache-2.0
// The connectors and links that an earlier release would reject after a rollback, whether they run, are paused or are blocked.
import type { LoopShare } from '#base/async/loop-share'
import { notExamined, type RollbackRisk, riskOf, riskWithout, spellingRisk } from '#base/compatibility/rollback-risk'
import { isPlatformError } from '#base/error'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { SchemaCatalog } from '#schema'
import { type ConnectorTable, readDefinition } from '../definition/definition.ts'
import {
  addedFeaturesOf,
  addedSettingsOf,
  laterFeaturesOf,
  readEarlierDefinition,
  withPortableValues,
} from '../definition/previous-release.ts'
import type { SecretStores } from '../definition/secrets.ts'
import { type ConnectorEntry, openConnectorEntries } from './connector-entries.ts'
import { hasCurrentDefaults, type ProgressStore } from './progress-store.ts'

interface FileRiskDeps {
  readonly progress: Pick<ProgressStore, 'readStale'>
  readonly secrets: SecretStores
  readonly schemas: SchemaCatalog
  readonly share: LoopShare
}

function settingRisks(subject: string, table: ConnectorTable): readonly RollbackRisk[] {
  const added = addedSettingsOf(table)
  return added.length === 0 ? [] : [riskWithout('addedSinkSettings', `${subject} is rejected while it has ${added.join(', ')}`)]
}

/** Every release has refused to store the features of `addedFeaturesOf` before finalizing. */
export const entryRisks = (entries: ReadonlyMap<string, ConnectorEntry>): readonly RollbackRisk[] =>
  [...entries].flatMap(([name, { table = {} }]) => settingRisks(`the connector '${name}'`, table))

/** For a tenant that is not running. */
export async function storedConnectorRisks(tables: ClusterTables): Promise<readonly RollbackRisk[]> {
  const table = openConnectorEntries(tables)
  await table.watch(() => undefined)
  return entryRisks(table.entries)
}

export async function fileConnectorRisks(name: string, table: ConnectorTable, deps: FileRiskDeps): Promise<readonly RollbackRisk[]> {
  const subject = `the connector '${name}' in the configuration file`
  const risks = [...settingRisks(subject, table)]
  if (table['server_name'] !== undefined) risks.push(riskWithout('connectorServerName', `${subject} is rejected while it has server_name`))
  for (const [key, portable] of Object.entries(withPortableValues(table)))
    if (typeof portable === 'string' && portable !== table[key])
      risks.push(riskOf(subject, spellingRisk(key, { written: String(table[key]), portable })))
  try {
    const read = hasCurrentDefaults((await deps.progress.readStale(name))?.progress) ? readDefinition : readEarlierDefinition
    const definition = await read(name, table, deps.secrets, deps.share)
    const [features, later] = [addedFeaturesOf(table, definition, deps.schemas), laterFeaturesOf(definition, deps.schemas)]
    if (later.length > 0) risks.push(riskWithout('addedTransformSyntax', `${subject} cannot run while it has ${later.join(', ')}`))
    if (features.length > 0)
      risks.push(riskWithout('addedConnectorSettings', `${subject} is rejected or misread while it has ${features.join(', ')}`))
  } catch (error) {
    if (!isPlatformError(error)) throw error
    risks.push(notExamined(subject, error.message))
  }
  return risks
}
