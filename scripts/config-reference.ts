// SPDX-License-Identifier: Apache-2.0
// Renders the configuration schema as the Markdown reference of all keys.
import type { Column, Key, Kind, OtherKeys, Presence, Section, Tables } from '#base/config/key'
import { SCHEMA, snakeCase } from '#base/config/schema'
import { type KeyGroup, keyGroupsOf } from './connector-keys.ts'

export const REFERENCE_PAGE = 'docs/reference/configuration-keys.md'

const INTRODUCTION = `# Configuration keys

<!-- Generated from src/base/config and src/connector by "npm run config". Do not edit. -->

The file is TOML in UTF-8, with or without a byte order mark. Every key has a default, so an empty file is valid. [\`config.toml\`](../../config.toml) is a starting point.

- \`ROBUSTMQ_<SECTION>__<KEY>\` variables override the file, and \`--set section.key=value\` overrides both. Both take a list of tables as JSON: \`ROBUSTMQ_TOPIC='[{"filter": "a/#", "storage": "memory"}]'\`.
- The *change* column says when a new value takes effect: \`reload\` on SIGHUP, \`restart\` at the next start. A \`fixed\` key cannot change once the node holds data.
- Size units are powers of 1024: \`"10GiB"\`, \`"10GB"\`, \`"10Gi"\` and \`"10g"\` are equal. Durations look like \`"90s"\`, \`"1h 30m"\` or \`"7 days"\`. Where a key has no infinite value, \`"never"\` and \`"unlimited"\` stand for its maximum.
- Key names, units and enumerated values are case-insensitive. A leading \`~/\` in a path is the home directory.

## Top-level keys
`

export const renderReference = (): string => INTRODUCTION + renderSection(SCHEMA, '')

function renderSection({ entries }: Section, prefix: string): string {
  let rows = ''
  let children = ''
  for (const [property, entry] of Object.entries(entries)) {
    const name = snakeCase(property)
    const path = prefix + name
    if ('entries' in entry) children += `\n## \`[${path}]\`\n\n${escaped(entry.text)}\n${renderSection(entry, `${path}.`)}`
    else if ('columns' in entry) children += renderTables(path, entry)
    else rows += keyRow(name, entry)
  }
  return tableHeader('key', 'default', 'change', 'description', 'values') + rows + children
}

function keyRow(name: string, key: Key<unknown>): string {
  const change = key.fixed ? 'fixed' : key.reload ? 'reload' : 'restart'
  return row(code(name), key.defaultText ?? code(key.format(key.default)), change, escaped(key.text), acceptedValues(key))
}

function renderTables(path: string, { text, columns, reload }: Tables): string {
  const heading = `\n## \`[[${path}]]\`\n\n${escaped(text)}\n\nRepeatable; none by default. Change: ${reload ? 'reload' : 'restart'}.\n`
  const rows = Object.entries(columns).map(([name, column]) => columnRow(snakeCase(name), column))
  return (
    heading +
    tableHeader('key', 'example', 'presence', 'description', 'values') +
    rows.join('') +
    keyGroupsOf(path).map(renderGroup).join('')
  )
}

function renderGroup({ title, summary, keys }: KeyGroup): string {
  const rows = keys.map((key) => {
    const fallback = key.default === undefined ? (key.isRequired ? 'required' : 'optional') : code(JSON.stringify(key.default))
    return row(code(key.name), fallback, escaped(key.description), escaped(key.values))
  })
  return `\n### ${title}\n\n${escaped(summary)}\n${tableHeader('key', 'default', 'description', 'values')}${rows.join('')}`
}

function columnRow(name: string, column: Column<unknown, Presence>): string {
  const description = escaped(column.text)
  if (column.takesOthers !== true)
    return row(code(name), code(column.format(column.example)), column.presence, description, acceptedValues(column))
  const examples = Object.entries(column.example as OtherKeys).map(([key, value]) => code(`${key} = ${JSON.stringify(value)}`))
  return row('other keys', examples.join('<br>'), column.presence, description, acceptedValues(column))
}

const acceptedValues = ({ expected, secret }: Kind<unknown>): string =>
  escaped(expected) + (secret === undefined ? '' : '; accepts `${env:NAME}` and `${file:PATH}`')

const tableHeader = (...names: readonly string[]): string => `\n${row(...names)}${'|---'.repeat(names.length)}|\n`
const row = (...cells: readonly string[]): string => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`
const code = (text: string): string => `\`${text}\``
/** Descriptions are plain text: "$SYS" must not start a formula, nor "*" an emphasis. */
const escaped = (text: string): string => text.replaceAll(/[\\*$<~`]|\b_\b/g, '\\$&')
