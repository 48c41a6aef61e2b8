// SPDX-License-Identifier: Apache-2.0
// Form that creates or edits a connector. Its fields depend on the connector type, and it can preview a sample message.
import { useState } from 'preact/hooks'
import type { AdminApi } from '../../api/admin-api.ts'
import { indented } from '../../api/exact-json.ts'
import type { Connector, ConnectorType, Preview } from '../../api/types.ts'
import { Field, textIn } from '../../component/dialog-form.tsx'
import type { Schemas } from '../../resource/declarations.ts'
import { ResourceForm } from '../../resource/resource-form.tsx'
import type { Editor } from '../../resource/use-editor.ts'
import { MIRROR_TYPE } from './mirror.tsx'

interface ConnectorFormProps {
  readonly editor: Editor
  readonly types: readonly ConnectorType[]
  /** Names of all existing connectors. */
  readonly names: readonly string[]
  /** The connector being edited; absent when creating one. */
  readonly existing?: Connector
}

/** Describes the keys of a connector's settings to a form. */
export function schemasOf(type: ConnectorType | undefined): Schemas {
  const parts = type === undefined ? [] : [type.settings, type.commonSettings]
  const properties = Object.fromEntries(parts.flatMap((part) => Object.entries(part.properties ?? {})))
  return { settings: { 'x-keys': { properties, required: parts.flatMap(({ required = [] }) => required) } } }
}

export function ConnectorForm({ editor, types, names, existing }: ConnectorFormProps) {
  const [chosen, setChosen] = useState('')
  const type = types.find((one) => one.type === (existing?.type ?? chosen))
  return (
    <ResourceForm
      editor={editor}
      resource="connectors"
      item={existing}
      text={existing === undefined ? 'Add a connector' : 'Edit'}
      isLarge
      preset={{ name: unusedName(chosen, names), settings: { type: chosen } }}
      schemas={schemasOf(type)}
      primary={['name', 'settings.filter']}
      // Only a new connector has a start.
      hidden={['settings.type', ...(type === undefined ? ['name'] : []), ...(existing === undefined ? [] : ['settings.start'])]}
      header={existing === undefined && <TypeField types={types} chosen={chosen} onChosen={setChosen} />}
      footer={({ item }) =>
        type && type.type !== MIRROR_TYPE && <PreviewPanel api={editor.api} name={existing?.name} settings={item['settings']} />
      }
    />
  )
}

interface TypeFieldProps {
  readonly types: readonly ConnectorType[]
  readonly chosen: string
  readonly onChosen: (type: string) => void
}

function TypeField({ types, chosen, onChosen }: TypeFieldProps) {
  const group = (direction: ConnectorType['direction'], label: string) => (
    <optgroup label={label}>
      {types
        .filter((one) => one.direction === direction)
        .map(({ type }) => (
          <option key={type} value={type}>
            {type}
          </option>
        ))}
    </optgroup>
  )
  return (
    <label class="field">
      <span>Type</span>
      <select aria-label="Type" value={chosen} onChange={(event) => onChosen(event.currentTarget.value)} required>
        <option value="" disabled>
          Select a type
        </option>
        {group('out', 'Sinks')}
        {group('in', 'Sources')}
        {group('both', 'Bridges and links')}
      </select>
      <small>{types.find(({ type }) => type === chosen)?.summary}</small>
    </label>
  )
}

/** Suggests the type as the connector's name, with a numeric suffix if that is taken. */
function unusedName(type: string, names: readonly string[]): string {
  let name = type
  for (let number = 2; names.includes(name); number++) name = `${type}-${number}`
  return name
}

interface PreviewPanelProps {
  readonly api: AdminApi
  readonly name: string | undefined
  readonly settings: unknown
}

/** Previews the output for a sample message without contacting the sink. */
function PreviewPanel({ api, name, settings }: PreviewPanelProps) {
  const [outcome, setOutcome] = useState('')
  const show = async (form: HTMLFormElement | null): Promise<void> => {
    try {
      const fields = new FormData(form ?? undefined)
      const request = { name, settings, topic: textIn(fields, 'tryTopic') ?? 'test', payload: String(fields.get('tryPayload')) }
      const { isCarried, result, hints = [] } = await api.apply<Preview>('POST', '/connector-preview', request)
      setOutcome([isCarried ? indented(result ?? '') : 'This message is filtered out.', ...hints].join('\n\n'))
    } catch (failure) {
      setOutcome((failure as Error).message)
    }
  }
  /** Enter in an input would otherwise submit the enclosing form. */
  const showOnEnter = (event: KeyboardEvent): void => {
    if (event.key !== 'Enter' || !(event.target instanceof HTMLInputElement)) return
    event.preventDefault()
    void show(event.target.form)
  }
  return (
    <details>
      <summary>Test with a sample message</summary>
      <fieldset class="fields" onKeyDown={showOnEnter}>
        <Field name="tryTopic" label="Sample topic" placeholder="plant/line1" />
        <Field name="tryPayload" label="Sample payload" placeholder='{"temp": 31.5}' />
        <button type="button" onClick={({ currentTarget }) => void show(currentTarget.form)}>
          Preview
        </button>
        <div role="status">{outcome !== '' && <pre class="payload">{outcome}</pre>}</div>
      </fieldset>
    </details>
  )
}
