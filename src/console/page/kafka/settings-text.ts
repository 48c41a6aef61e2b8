// SPDX-License-Identifier: Apache-2.0
// Converts Kafka topic settings to and from `name=value` lines.

export const SETTINGS_NOTE = 'Kafka topic configs, one name=value per line'
export const SETTINGS_EXAMPLE = 'retention.ms=86400000\ncleanup.policy=compact'

export const isInMemory = (settings: Readonly<Record<string, string>>): boolean => settings['robustmq.storage'] === 'memory'

export const settingsText = (settings: Readonly<Record<string, string>>): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name}=${value}`)
    .join('\n')

/** Throws on a line without '='. */
export function settingsIn(fields: FormData): Readonly<Record<string, string>> {
  const lines = String(fields.get('settings'))
    .split('\n')
    .filter((line) => line.trim() !== '')
  return Object.fromEntries(
    lines.map((line) => {
      const at = line.indexOf('=')
      if (at === -1) throw new Error(`Expected name=value: ${line}`)
      return [line.slice(0, at).trim(), line.slice(at + 1).trim()]
    }),
  )
}
