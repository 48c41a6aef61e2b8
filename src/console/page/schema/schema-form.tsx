// SPDX-License-Identifier: Apache-2.0
// Form that creates a schema or adds a version, showing syntax and compatibility errors inline.
import { useState } from 'preact/hooks'
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { SchemaVersion } from '../../api/types.ts'
import type { Acting } from '../../part/act.ts'
import { DialogForm, Field, LongField, textIn } from '../../part/dialog-form.tsx'
import { linkTo } from '../route.ts'
import { EXAMPLES, FORMS, readable, SCHEMA_TYPES } from './words.ts'

interface SchemaFormProps {
  readonly api: AdminApi
  readonly acting: Acting
  readonly text: string
  /** The latest version, when adding to an existing schema. */
  readonly before?: SchemaVersion
}

export function SchemaForm({ api, acting, text, before }: SchemaFormProps) {
  const [type, setType] = useState<string>(before?.type ?? 'json')
  const send = async (fields: FormData): Promise<void> => {
    const name = before?.name ?? textIn(fields, 'name') ?? ''
    const added = api.send<SchemaVersion>('POST', `/schemas/${segmentOf(name)}`, { type, schema: String(fields.get('schema')) })
    const { version } = await added
    const isNew = version !== before?.version
    await acting.send(added, isNew ? `Version ${version} of ${name} is active.` : `Version ${version} is identical, so nothing changed.`)
    if (before === undefined) location.hash = linkTo(['schemas', name])
  }
  return (
    <DialogForm text={text} send="Add" isMain isLarge onSend={send}>
      {before === undefined && <Field name="name" label="Name" placeholder="reading" isRequired />}
      {before === undefined && (
        <label class="field">
          <span>Format</span>
          <select aria-label="Format" value={type} onChange={(event) => setType(event.currentTarget.value)}>
            {SCHEMA_TYPES.map(([value, words]) => (
              <option key={value} value={value}>
                {words}
              </option>
            ))}
          </select>
        </label>
      )}
      <LongField
        name="schema"
        label="Schema"
        rows={14}
        {...(before !== undefined && { value: readable(before.schema) })}
        placeholder={EXAMPLES[type] ?? ''}
        note={FORMS[type] ?? ''}
        isRequired
      />
    </DialogForm>
  )
}
