// SPDX-License-Identifier: Apache-2.0
// Form that creates or edits a connector. Its fields depend on the connector type, and it can preview a sample message.

import { useRef, useState } from 'preact/hooks'
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import { indented } from '../../api/exact-json.ts'
import type { Connector, ConnectorType, Preview } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { MIRROR_TYPE } from './mirror.tsx'
import { readSettings, type Settings, SettingsFields } from './settings-fields.tsx'

interface ConnectorFormProps {
  readonly api: AdminApi
  readonly types: readonly ConnectorType[]
  /** Names of all existing connectors. */
  readonly names: readonly string[]
  readonly actions: ActionRunner
  readonly text: string
  /** The connector being edited; absent when creating one. */
  readonly existing?: Connector
}

export function ConnectorForm({ api, types, names, actions, text, existing }: ConnectorFormProps) {
  const [chosen, setChosen] = useState(existing?.type ?? '')
  const type = types.find((one) => one.type === chosen)
  const settingsIn = (fields: FormData): Settings => ({
    ...preservedSettings(existing, type),
    type: chosen,
    ...(textIn(fields, 'filter') !== undefined && { filter: filtersIn(fields) }),
    ...(textIn(fields, 'where') !== undefined && { where: textIn(fields, 'where') }),
    ...(fields.has('start') && { start: fields.get('start') }),
    ...readSettings(fields, type),
  })
  const send = async (fields: FormData): Promise<unknown> => {
    const name = existing?.name ?? textIn(fields, 'name') ?? ''
    if (existing === undefined)
      await requireUnusedName<Connector>(api, `The connector '${name}'`, { path: '/connectors', matches: (one) => one.name === name })
    const sent = api.send('PUT', `/connectors/${segmentOf(name)}`, { settings: settingsIn(fields) })
    return actions.send(sent, existing === undefined ? `${name} was added.` : `${name} was updated.`)
  }
  return (
    <DialogForm text={text} submitLabel={existing === undefined ? 'Add' : 'Change'} isPrimary={existing === undefined} onSend={send}>
      {existing === undefined && <TypeField types={types} chosen={chosen} onChosen={setChosen} />}
      {type !== undefined && (
        <>
          {existing === undefined && <Field key={chosen} name="name" label="Name" value={unusedName(chosen, names)} isRequired />}
          {type.direction !== 'both' && type.hasNoFilter !== true && type.settings.properties?.['filter'] === undefined && (
            <Field
              name="filter"
              label="Topics"
              placeholder="plant/#"
              note={`Comma-separated topic filters${type.direction === 'in' ? '. Empty: all remote topics' : ''}`}
              value={filtersText(existing)}
              isRequired={type.direction !== 'in'}
            />
          )}
          <SettingsFields key={`settings ${chosen}`} type={type} values={existing?.settings ?? {}}>
            {type.direction !== 'both' && chosen !== MIRROR_TYPE && (
              <Field
                name="where"
                label="Condition"
                placeholder="payload.temp > 30"
                note="A CEL expression. Empty: all messages"
                value={settingText(existing?.settings['where'])}
              />
            )}
            {existing === undefined && type.direction === 'out' && <SelectField name="start" label="Start from" options={STARTS} />}
          </SettingsFields>
          {chosen !== MIRROR_TYPE && <PreviewPanel api={api} name={existing?.name} settingsIn={settingsIn} />}
        </>
      )}
    </DialogForm>
  )
}

export const STARTS = [
  ['latest', 'New messages only'],
  ['earliest', 'The earliest stored message'],
] as const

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
  readonly settingsIn: (fields: FormData) => Settings
}

/** Previews the output for a sample message without contacting the sink. */
function PreviewPanel({ api, name, settingsIn }: PreviewPanelProps) {
  const fieldset = useRef<HTMLFieldSetElement>(null)
  const [outcome, setOutcome] = useState('')
  const show = async (): Promise<void> => {
    const form = fieldset.current?.form
    if (form === null || form === undefined) return
    try {
      const fields = new FormData(form)
      const request = {
        name,
        settings: settingsIn(fields),
        topic: textIn(fields, 'tryTopic') ?? 'test',
        payload: String(fields.get('tryPayload')),
      }
      const { isCarried, result, hints = [] } = await api.apply<Preview>('POST', '/connector-preview', request)
      setOutcome([isCarried ? indented(result ?? '') : 'This message is filtered out.', ...hints].join('\n\n'))
    } catch (failure) {
      setOutcome((failure as Error).message)
    }
  }
  return (
    <details>
      <summary>Test with a sample message</summary>
      <fieldset ref={fieldset} class="fields">
        <Field name="tryTopic" label="Sample topic" placeholder="plant/line1" />
        <Field name="tryPayload" label="Sample payload" placeholder='{"temp": 31.5}' />
        <button type="button" onClick={() => void show()}>
          Preview
        </button>
        <div role="status">{outcome !== '' && <pre class="payload">{outcome}</pre>}</div>
      </fieldset>
    </details>
  )
}

/** Existing settings that have no form field, which an edit must preserve. */
const preservedSettings = (existing: Connector | undefined, type: ConnectorType | undefined): Settings =>
  Object.fromEntries(
    Object.entries(existing?.settings ?? {}).filter(([name]) => name !== 'where' && !Object.hasOwn(type?.settings.properties ?? {}, name)),
  )

const filtersIn = (fields: FormData): string | readonly string[] => {
  const filters = (textIn(fields, 'filter') ?? '').split(',').map((filter) => filter.trim())
  return filters.length === 1 ? (filters[0] ?? '') : filters
}

const filtersText = (existing: Connector | undefined): string => [existing?.settings['filter'] ?? []].flat().join(', ')

const settingText = (value: unknown): string => (value === undefined ? '' : String(value))
