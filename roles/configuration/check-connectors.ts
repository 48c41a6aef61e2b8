// SPDX-License-Identifier: Apache-2.0
// Validates the [[connector]] and [[link]] tables. Their keys depend on the connector type, which the configuration schema does not know.

import { formatSource } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import { rowPath } from '#base/config/schema'
import { sourceInTable } from '#base/config/setting'
import { checkTable, fileConnectors } from '#connector'

/** Returns one message per error. */
export async function checkConnectors(
  { config, settings }: LoadedConfig,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<readonly string[]> {
  const problems = fileConnectors(config).map(async ({ list, index, name, table }) => {
    const setting = settings.get(list)
    const isNameTaken = list === 'link' && config.connector.some((connector) => connector.name === name)
    const errors = [
      ...(await checkTable(table, environment)),
      ...(isNameTaken ? [{ key: 'name', problem: ': a connector has this name' }] : []),
    ]
    return errors.flatMap(({ key, problem }) =>
      setting === undefined
        ? []
        : `${formatSource(sourceInTable(setting, index, key.split(/[.[]/, 1)[0]))}: ${rowPath(list, index)}.${key}${problem}`,
    )
  })
  return (await Promise.all(problems)).flat()
}
