// SPDX-License-Identifier: Apache-2.0
// Validates the [[connector]] tables. Their keys depend on the connector type, which the configuration schema does not know.

import { formatSource } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import { rowPath } from '#base/config/schema'
import { sourceInTable } from '#base/config/setting'
import { checkTable } from '#connector'

/** Returns one message per error. */
export async function checkConnectors(
  { config, settings }: LoadedConfig,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<readonly string[]> {
  const setting = settings.get('connector')
  if (setting === undefined) return []
  const problems = config.connector.map(async ({ settings: table }, index) =>
    (await checkTable(table, environment)).map(({ key, problem }) => {
      const source = sourceInTable(setting, index, key.split('.', 1)[0])
      return `${formatSource(source)}: ${rowPath('connector', index)}.${key}${problem}`
    }),
  )
  return (await Promise.all(problems)).flat()
}
