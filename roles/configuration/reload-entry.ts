// SPDX-License-Identifier: Apache-2.0
// Describes a reload of the configuration for the audit log.
import type { LoadedConfig } from '#base/config/load'
import { keysOf, SCHEMA } from '#base/config/schema'
import { MASK } from '#base/secret/mask'
import type { AuditInput } from '#contract/client/audit'

/** A reload may be what repairs the node. */
export const RELOAD: AuditInput = { api: 'node', action: 'reload', target: '', actor: '', login: 'local', address: '', isRepair: true }

/** Lists are only named, because they may be long and hold secrets. */
export function reloadEntry(before: LoadedConfig, after: LoadedConfig, changed: readonly string[]): AuditInput {
  if (changed.length === 0) return RELOAD
  const keys = new Map(keysOf(SCHEMA).map(({ path, key }) => [path, key]))
  const valuesIn = ({ settings }: LoadedConfig) =>
    Object.fromEntries(
      changed.map((path) => {
        const setting = settings.get(path)
        const text = setting && keys.get(path)?.format(setting.written ?? setting.value)
        return [path, text?.replace(/^"(.*)"$/s, '$1') ?? MASK]
      }),
    )
  return { ...RELOAD, target: changed.join(' '), before: valuesIn(before), after: valuesIn(after) }
}
