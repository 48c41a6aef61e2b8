// SPDX-License-Identifier: Apache-2.0
// Form that creates a schema or adds a version, showing syntax and compatibility errors beside the text.
import { useState } from 'preact/hooks'
import type { SchemaVersion } from '../../api/types.ts'
import { ResourceForm } from '../../resource/resource-form.tsx'
import type { Editor } from '../../resource/use-editor.ts'
import { linkTo } from '../route.ts'
import { EXAMPLES, FORMAT_HINTS, SCHEMA_TYPES } from './labels.ts'

interface SchemaFormProps {
  readonly editor: Editor
  /** The latest version, when adding to an existing schema. */
  readonly latest?: SchemaVersion
}

export function SchemaForm({ editor, latest }: SchemaFormProps) {
  const [chosen, setChosen] = useState('json')
  const type = latest?.type ?? chosen
  const format = (
    <label class="field">
      <span>Format</span>
      <select aria-label="Format" value={type} onChange={(event) => setChosen(event.currentTarget.value)}>
        {SCHEMA_TYPES.map(([value, label]) => (
          <option key={value} value={value}>
            {label}
          </option>
        ))}
      </select>
    </label>
  )
  return (
    <ResourceForm<SchemaVersion>
      editor={editor}
      resource="schemas"
      operation="create"
      item={latest}
      text={latest === undefined ? 'Add a schema' : 'Add a version'}
      submitLabel="Add"
      isPrimary
      isLarge
      header={latest === undefined && format}
      preset={{ type }}
      // The schema is read as the list of its versions, the newest first.
      prefill={({ data }) => ({ ...(data as readonly SchemaVersion[])[0] })}
      hidden={['type']}
      schemas={{ schema: { 'x-multiline': true, description: FORMAT_HINTS[type] ?? '', examples: [EXAMPLES[type]] } }}
      notice={({ name, version }) =>
        version === latest?.version ? `Version ${version} is identical, so nothing changed.` : `Version ${version} of ${name} is active.`
      }
      onSaved={({ name }) => location.assign(linkTo(['schemas', name]))}
    />
  )
}
