// SPDX-License-Identifier: Apache-2.0
// Finds the keys and values in a configuration that an earlier release rejects. It refuses to start with one of them, from any source.
import { type RollbackRisk, riskOf, spellingRisk } from '#base/compatibility/rollback-risk'
import { FEATURES, RELEASES } from '#base/compatibility/table'
import { hasConfiguredLogins } from '#base/config/authentication'
import { exposingKeys } from '#base/config/check/listener-check'
import { formatSource, type Source } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import type { Row } from '#base/config/read-tables'
import { sourceInTable } from '#base/config/setting'
import { FORMER_MESSAGE_BYTES_MAX } from '#base/message-size'

interface AddedSetting {
  /** A key, or a value with its key. It does not depend on the source, nor on the order of tables. */
  readonly subject: string
  readonly since: number
  readonly source: Source
}

const addedKeysIn = ({ settings }: LoadedConfig): readonly AddedSetting[] =>
  RELEASES.flatMap(({ version: since, addedKeys }) =>
    addedKeys.flatMap((path) => {
      const [name = path, column] = path.split('[].')
      const { source, value } = settings.get(name) ?? {}
      if (source === undefined || source.kind === 'default' || source.kind === 'stored') return []
      const isSet = column === undefined || (value as readonly Row[]).some((row) => row[column] !== undefined)
      return isSet ? { subject: path, since, source } : []
    }),
  )

const addedValuesIn = ({ settings }: LoadedConfig): readonly AddedSetting[] =>
  [...settings].flatMap(([path, setting]) =>
    (setting.addedValues ?? []).map(({ feature, table, key, text }) => {
      const name = (setting.value as readonly Row[])[table]?.['name']
      const subject = `${path}[].${key} = ${text}${name === undefined ? '' : ` of '${name}'`}`
      return { subject, since: FEATURES[feature].since, source: sourceInTable(setting, table, key) }
    }),
  )

const raisedLimitsIn = ({ settings }: LoadedConfig): readonly AddedSetting[] =>
  ['amqp.message_bytes_max', 'kafka.batch_bytes_max'].flatMap((path) => {
    const { source, value } = settings.get(path) ?? {}
    const isRaised = source !== undefined && Number(value) > FORMER_MESSAGE_BYTES_MAX
    return isRaised ? { subject: `${path} above 16MiB`, since: FEATURES.largeMessages.since, source } : []
  })

/** The keys and values that the operator has set. */
const addedSettingsIn = (loaded: LoadedConfig): readonly AddedSetting[] => [
  ...addedKeysIn(loaded),
  ...addedValuesIn(loaded),
  ...raisedLimitsIn(loaded),
]

/** The keys that expose a listener, if only stored users say who may connect. */
function exposedKeysIn({ config, settings }: LoadedConfig): readonly string[] {
  const isDecided = !['default', 'stored'].includes(settings.get('security.allow_anonymous')?.source.kind ?? 'default')
  return isDecided || hasConfiguredLogins(config) ? [] : exposingKeys(config).map(({ path }) => path)
}

/** Names what a change of the runtime overrides introduces too soon. What is overridden already blocks no other change. */
export function prematureOverrides(before: LoadedConfig | undefined, after: LoadedConfig, clusterVersion: number): readonly string[] {
  const subjectsIn = (loaded: LoadedConfig): readonly string[] => [
    ...addedSettingsIn(loaded)
      .filter(({ source, since }) => source.kind === 'runtime' && since > clusterVersion)
      .map(({ subject }) => `a runtime override of ${subject}`),
    ...(FEATURES.exposureWithStoredUsers.since > clusterVersion ? exposedKeysIn(loaded) : []).map(
      (path) => `exposing a listener by ${path} without security.allow_anonymous`,
    ),
  ]
  const existing = before === undefined ? [] : subjectsIn(before)
  return subjectsIn(after).filter((subject) => !existing.includes(subject))
}

const spellingRisksIn = ({ settings }: LoadedConfig): readonly RollbackRisk[] =>
  [...settings].flatMap(([path, setting]) =>
    (setting.respellings ?? []).map((respelling) => {
      const { cell } = respelling
      const source = cell === undefined ? setting.source : sourceInTable(setting, cell.table, cell.key)
      return riskOf(formatSource(source), spellingRisk(cell === undefined ? path : `${path}[].${cell.key}`, respelling))
    }),
  )

export const configRollbackRisks = (loaded: LoadedConfig): readonly RollbackRisk[] => [
  ...addedSettingsIn(loaded).map(({ subject, since, source }) => ({
    since,
    text: `the node does not start until ${subject} is removed from the configuration: ${formatSource(source)}`,
  })),
  ...spellingRisksIn(loaded),
  ...exposedKeysIn(loaded).map((path) => ({
    since: FEATURES.exposureWithStoredUsers.since,
    text: `the node does not start until security.allow_anonymous is set, because ${path} exposes a listener`,
  })),
]
