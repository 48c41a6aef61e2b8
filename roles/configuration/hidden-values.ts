// SPDX-License-Identifier: Apache-2.0
// Warns of values in the configuration file that have no effect, because a later layer sets their key.
import { formatSource } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import { isSame } from '#base/config/same-value'
import type { Setting } from '#base/config/setting'

/** The warnings at startup. They cover only runtime overrides, since the operator can see environment variables and arguments. */
export const hiddenValues = ({ settings }: LoadedConfig): readonly string[] =>
  [...settings].flatMap(([path, setting]) => (setting.source.kind === 'runtime' ? warningOf(path, setting) : []))

/** The warnings after a reload, for edited keys that another source overrides. */
export const hiddenEdits = (running: LoadedConfig, next: LoadedConfig): readonly string[] =>
  [...next.settings].flatMap(([path, setting]) => {
    const before = running.settings.get(path)
    const wasInFile = before?.source.kind === 'file' ? before.value : (before?.hidden?.value ?? before?.value)
    return isSame(wasInFile, setting.hidden?.value) ? [] : warningOf(path, setting)
  })

function warningOf(path: string, { source, hidden }: Setting): readonly string[] {
  if (hidden === undefined) return []
  const remedy = source.kind === 'runtime' ? `; robustmq ctl config unset ${path} removes the override` : ''
  const winner = source.kind === 'runtime' ? `it was ${formatSource(source)}` : `${formatSource(source)} sets it`
  return [`${path} in ${formatSource(hidden.source)} has no effect, because ${winner}${remedy}`]
}
