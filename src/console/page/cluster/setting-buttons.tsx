// SPDX-License-Identifier: Apache-2.0
// The buttons that override a configuration key at run time, or reset it. A list of tables is overridden as a whole.
import type { Setting } from '../../api/types.ts'
import type { Schema } from '../../docs/open-api.ts'
import type { Item } from '../../resource/declarations.ts'
import { ResourceForm } from '../../resource/resource-form.tsx'
import type { Editor } from '../../resource/use-editor.ts'

interface SettingButtonsProps {
  readonly editor: Editor
  readonly setting: Setting
  readonly all: readonly Setting[]
}

export function SettingButtons({ editor, setting, all }: SettingButtonsProps) {
  if (!setting.isChangeable) return null
  const { api, actions } = editor
  const path = setting.path.replace(/\[.*/, '')
  const isList = path !== setting.path || setting.value.startsWith('#')
  const [value, schema] = isList ? listField(path, all) : [unquoted(setting.value), { description: setting.description ?? '' }]
  const reset = () => api.send('PATCH', '/config', { values: { [path]: null } })
  return (
    <span class="line">
      <ResourceForm<AdminApiResponses['PATCH /config']>
        editor={editor}
        resource="config"
        item={{}}
        text="Change"
        submitLabel="Change"
        isLarge={isList}
        schemas={{
          values: { 'x-keys': { properties: { [path]: { type: 'string', ...schema } }, required: [path], additionalProperties: false } },
        }}
        prefill={({ values }) => ({ values: { [path]: value, ...(values as Item) } })}
        notice={({ afterRestart }) =>
          afterRestart.length > 0 ? `${path} was saved. Restart each node to apply it.` : `${path} was changed on all nodes.`
        }
      />
      {(setting.origin === 'runtime' || setting.origin === 'cluster' || setting.next !== undefined) && (
        <button type="button" onClick={() => void actions.run(reset, `${path} was reset to its file value.`)}>
          {isList ? 'Reset list' : 'Reset'}
        </button>
      )}
    </span>
  )
}

/** The node parses the text as it does a command-line argument, where a string has no quotes or escapes. */
function unquoted(value: string): string {
  try {
    return value.startsWith('"') ? JSON.parse(value) : value
  } catch {
    return value
  }
}

function listField(path: string, all: readonly Setting[]): readonly [text: string | undefined, schema: Schema] {
  const schema = { 'x-multiline': true, minLength: 1 }
  // A row with the list's own path stands for the tables that the API leaves out.
  if (all.some((setting) => setting.path === path))
    return [undefined, { ...schema, description: 'The list in effect is too long to show. A JSON list here replaces all of it.' }]
  const tables: string[][] = []
  for (const { path: cell, value, origin } of all) {
    const [, list, index, key] = /^([^[]+)\[(\d+)\]\.(.+)$/.exec(cell) ?? []
    if (list === path && origin !== 'default') tables[Number(index)] = [...(tables[Number(index)] ?? []), `"${key}": ${value}`]
  }
  return [`[\n${tables.map((cells) => `  {${cells.join(', ')}}`).join(',\n')}\n]`, { ...schema, description: 'The whole list, as JSON.' }]
}
