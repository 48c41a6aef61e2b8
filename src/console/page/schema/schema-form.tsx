// SPDX-License-Identifier: Apache-2.0
// Form that creates a schema or adds a version, showing syntax and compatibility errors inline.
import { useState } from 'preact/hooks'
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { SchemaVersion } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { DialogForm, Field, TextAreaField, textIn } from '../../component/dialog-form.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { linkTo } from '../route.ts'
import { EXAMPLES, FORMAT_HINTS, prettyPrint, SCHEMA_TYPES } from './labels.ts'

interface SchemaFormProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
  readonly text: string
  /** The latest version, when adding to an existing schema. */
  readonly latest?: SchemaVersion
}

export function SchemaForm({ api, actions, text, latest }: SchemaFormProps) {
  const [type, setType] = useState<string>(latest?.type ?? 'json')
  const send = async (fields: FormData): Promise<void> => {
    const name = latest?.name ?? textIn(fields, 'name') ?? ''
    const path = `/schemas/${segmentOf(name)}`
    if (latest === undefined) await requireUnusedName(api, `The schema '${name}'`, { path })
    const added = api.send<SchemaVersion>('POST', path, { type, schema: String(fields.get('schema')) })
    const { version } = await added
    const isNew = version !== latest?.version
    await actions.send(added, isNew ? `Version ${version} of ${name} is active.` : `Version ${version} is identical, so nothing changed.`)
    if (latest === undefined) location.hash = linkTo(['schemas', name])
  }
  return (
    <DialogForm text={text} submitLabel="Add" isPrimary isLarge onSend={send}>
      {latest === undefined && <Field name="name" label="Name" placeholder="reading" isRequired />}
      {latest === undefined && (
        <label class="field">
          <span>Format</span>
          <select aria-label="Format" value={type} onChange={(event) => setType(event.currentTarget.value)}>
            {SCHEMA_TYPES.map(([value, label]) => (
              <option key={value} value={value}>
                {label}
              </option>
            ))}
          </select>
        </label>
      )}
      <TextAreaField
        name="schema"
        label="Schema"
        rows={14}
        {...(latest !== undefined && { value: prettyPrint(latest.schema) })}
        placeholder={EXAMPLES[type] ?? ''}
        note={FORMAT_HINTS[type] ?? ''}
        isRequired
      />
    </DialogForm>
  )
}
