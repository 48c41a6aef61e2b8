// SPDX-License-Identifier: Apache-2.0
// Creates or changes a connector. What it asks for follows from the type; a try shows what a message would become.

import { useRef, useState } from 'preact/hooks'
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { Connector, ConnectorType } from '../../api/answers.ts'
import { indented } from '../../api/exact-json.ts'
import type { Acting } from '../../part/act.ts'
import { DialogForm, Field, SelectField, textIn } from '../../part/dialog-form.tsx'
import { readSettings, type Settings, SettingsFields } from './settings-fields.tsx'

interface ConnectorFormProps {
  readonly api: AdminApi
  readonly types: readonly ConnectorType[]
  /** Of all connectors that there are. */
  readonly names: readonly string[]
  readonly acting: Acting
  readonly text: string
  /** One that is changed. */
  readonly before?: Connector
}

export function ConnectorForm({ api, types, names, acting, text, before }: ConnectorFormProps) {
  const [chosen, setChosen] = useState(before?.type ?? '')
  const type = types.find((one) => one.type === chosen)
  const settingsIn = (fields: FormData): Settings => ({
    ...keptOf(before, type),
    type: chosen,
    ...(textIn(fields, 'filter') !== undefined && { filter: filtersIn(fields) }),
    ...(textIn(fields, 'where') !== undefined && { where: textIn(fields, 'where') }),
    ...(fields.has('start') && { start: fields.get('start') }),
    ...readSettings(fields, type),
  })
  const send = (fields: FormData): Promise<unknown> => {
    const name = before?.name ?? textIn(fields, 'name') ?? ''
    const sent = api.send('PUT', `/connectors/${segmentOf(name)}`, { settings: settingsIn(fields) })
    return acting.send(sent, before === undefined ? `${name} is added.` : `${name} is changed.`)
  }
  return (
    <DialogForm text={text} send={before === undefined ? 'Add' : 'Change'} isMain={before === undefined} onSend={send}>
      {before === undefined && <TypeField types={types} chosen={chosen} onChosen={setChosen} />}
      {type !== undefined && (
        <>
          {before === undefined && <Field key={chosen} name="name" label="Name" value={freeName(chosen, names)} isRequired />}
          {type.settings.properties?.['filter'] === undefined && (
            <Field
              name="filter"
              label="Topics"
              placeholder="plant/#"
              note={`One topic filter, or several with commas between${type.direction === 'in' ? '. Empty: all topics there' : ''}`}
              value={filtersText(before)}
              isRequired={type.direction !== 'in'}
            />
          )}
          <SettingsFields key={`settings ${chosen}`} type={type} values={before?.settings ?? {}}>
            <Field
              name="where"
              label="Only where"
              placeholder="payload.temp > 30"
              note="An expression of CEL. Empty: all messages"
              value={settingText(before?.settings['where'])}
            />
            {before === undefined && type.direction === 'out' && <SelectField name="start" label="Begin" options={STARTS} />}
          </SettingsFields>
          <Try api={api} settingsIn={settingsIn} />
        </>
      )}
    </DialogForm>
  )
}

const STARTS = [
  ['latest', 'with what is published from now on'],
  ['earliest', 'with all that is stored'],
] as const

interface TypeFieldProps {
  readonly types: readonly ConnectorType[]
  readonly chosen: string
  readonly onChosen: (type: string) => void
}

/** The other fields follow from it. */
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
          Which system?
        </option>
        {group('out', 'Messages go to')}
        {group('in', 'Messages come from')}
      </select>
      <small>{types.find(({ type }) => type === chosen)?.summary}</small>
    </label>
  )
}

/** A connector has the name of its type, unless somebody has a better one. */
function freeName(type: string, names: readonly string[]): string {
  let name = type
  for (let number = 2; names.includes(name); number++) name = `${type}-${number}`
  return name
}

interface Preview {
  readonly isCarried: boolean
  /** JSON text. */
  readonly result?: string
}

/** Sends nothing to the target. */
function Try({ api, settingsIn }: { readonly api: AdminApi; readonly settingsIn: (fields: FormData) => Settings }) {
  const place = useRef<HTMLFieldSetElement>(null)
  const [outcome, setOutcome] = useState('')
  const show = async (): Promise<void> => {
    const form = place.current?.form
    if (form === null || form === undefined) return
    try {
      const fields = new FormData(form)
      const asked = { settings: settingsIn(fields), topic: textIn(fields, 'tryTopic') ?? 'test', payload: String(fields.get('tryPayload')) }
      const { isCarried, result } = await api.send<Preview>('POST', '/connector-preview', asked)
      setOutcome(isCarried ? indented(result ?? '') : 'This message is not carried.')
    } catch (failure) {
      setOutcome((failure as Error).message)
    }
  }
  return (
    <details>
      <summary>Try it with a message</summary>
      <fieldset ref={place} class="fields">
        <Field name="tryTopic" label="Its topic" placeholder="plant/line1" />
        <Field name="tryPayload" label="Its payload" placeholder='{"temp": 31.5}' />
        <button type="button" onClick={() => void show()}>
          Show what is sent
        </button>
        <div role="status">{outcome !== '' && <pre class="payload">{outcome}</pre>}</div>
      </fieldset>
    </details>
  )
}

/** What the form does not ask for stays as it was. */
const keptOf = (before: Connector | undefined, type: ConnectorType | undefined): Settings =>
  Object.fromEntries(
    Object.entries(before?.settings ?? {}).filter(([name]) => name !== 'where' && !Object.hasOwn(type?.settings.properties ?? {}, name)),
  )

const filtersIn = (fields: FormData): string | readonly string[] => {
  const filters = (textIn(fields, 'filter') ?? '').split(',').map((filter) => filter.trim())
  return filters.length === 1 ? (filters[0] ?? '') : filters
}

const filtersText = (before: Connector | undefined): string => [before?.settings['filter'] ?? []].flat().join(', ')

const settingText = (value: unknown): string => (value === undefined ? '' : String(value))
