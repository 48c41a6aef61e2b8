// SPDX-License-Identifier: Apache-2.0
// Settings of a Kafka topic as they are typed into a form: a line `name=value` for each.

export const SETTINGS_NOTE = 'A line name=value for each, by the names that Kafka has for them'
export const SETTINGS_EXAMPLE = 'retention.ms=86400000\ncleanup.policy=compact'

export const settingsText = (settings: Readonly<Record<string, string>>): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name}=${value}`)
    .join('\n')

/** Throws for a line that is no setting. */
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
