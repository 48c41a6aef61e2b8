// SPDX-License-Identifier: Apache-2.0
// The Transforms page: edits a `republish` connector, and shows what it makes of the newest stored messages while the user types.

import type { TargetedSubmitEvent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { Connector, ListResponse, Preview } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Field, listIn, SelectField, TextAreaField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatTime } from '../../component/format.ts'
import { PayloadTypeField } from '../../component/payload-type-field.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { STARTS } from './connector-form.tsx'
import type { Settings } from './settings-fields.tsx'

const PREVIEWED = 100
const DEBOUNCE_MS = 300
const TEXT_KEYS = ['payload_type', 'decode', 'each', 'where', 'topic', 'payload'] as const

type PreviewedMessage = NonNullable<Preview['messages']>[number]

const RULE_COLUMNS: readonly Column<Connector>[] = [
  { title: 'Transform', kind: 'text', render: ({ name }) => <a href={linkTo(['transforms'], new URLSearchParams({ name }))}>{name}</a> },
  { title: 'From', kind: 'text', render: ({ settings }) => String(settings['filter']) },
  { title: 'To', kind: 'text', render: ({ settings }) => String(settings['topic']) },
  { title: 'State', render: ({ state }) => state },
  { title: 'Published', kind: 'number', isWide: true, render: ({ written }) => formatCount(written) },
  { title: 'Filtered out', kind: 'number', isWide: true, render: ({ inputs }) => formatCount(inputs?.filtered ?? 0) },
  { title: 'Condition errors', kind: 'number', isWide: true, render: ({ whereErrors = 0 }) => formatCount(whereErrors) },
  {
    title: 'Dead letters',
    kind: 'number',
    isWide: true,
    render: ({ name, deadLetters }) => (deadLetters > 0 ? <a href={linkTo(['connectors', name])}>{formatCount(deadLetters)}</a> : 0),
  },
]

export function TransformsPage({ api, role, route: { query } }: PageProps) {
  const connectors = usePolled('connectors', 2_000, () => api.get<ListResponse<Connector>>('/connectors'))
  const actions = useActionRunner(() => connectors.refresh())
  const all = connectors.value?.data ?? []
  const rules = all.filter(({ type }) => type === 'republish')
  const existing = rules.find(({ name }) => name === query.get('name'))
  const save = (name: string, settings: Settings): void =>
    void actions.run(async () => {
      if (existing === undefined)
        await requireUnusedName<Connector>(api, `The connector '${name}'`, { path: '/connectors', matches: (one) => one.name === name })
      await api.send('PUT', `/connectors/${segmentOf(name)}`, { settings })
      location.hash = linkTo(['transforms'], new URLSearchParams({ name }))
    }, `${name} was saved.`)
  return (
    <>
      <Title text="Transforms" note="Filter, decode and reshape messages into other topics">
        {existing !== undefined && <a href={linkTo(['transforms'])}>New transform</a>}
        <a href={linkTo(['connectors'])}>Pause or delete</a>
      </Title>
      <Outcome of={actions} />
      <Failure of={connectors.failure} />
      {rules.length > 0 && <Table label="Transforms" entries={rules} keyOf={({ name }) => name} columns={RULE_COLUMNS} />}
      {connectors.value && hasRole(role, 'admin') && <Editor key={existing?.name} api={api} existing={existing} onSave={save} />}
      {connectors.value && !hasRole(role, 'admin') && rules.length === 0 && <p class="empty">There are no transforms.</p>}
    </>
  )
}

interface EditorProps {
  readonly api: AdminApi
  readonly existing: Connector | undefined
  readonly onSave: (name: string, settings: Settings) => void
}

function Editor({ api, existing, onSave }: EditorProps) {
  const saved: Settings = existing?.settings ?? {}
  const [draft, setDraft] = useState<Settings | Error>(saved)
  const text = (key: string): string => [saved[key] ?? []].flat().join(', ')
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    if (!(draft instanceof Error)) onSave(existing?.name ?? textIn(new FormData(event.currentTarget), 'name') ?? '', draft)
  }
  const lines = Object.entries(saved['set'] ?? {}).map(([name, expression]) => `${name} = ${String(expression).replace(/\n\s*/g, ' ')}`)
  return (
    <>
      <form
        class="panel fields"
        onInput={({ currentTarget }) => setDraft(settingsIn(new FormData(currentTarget), saved))}
        onSubmit={submit}
      >
        <h2>{existing?.name ?? 'New transform'}</h2>
        <div class="question">
          <Field name="filter" label="Topics" value={text('filter')} placeholder="raw/+" isRequired />
          <Field name="decode" label="Decode with schema" value={text('decode')} placeholder="reading, reading:3 or auto" />
          <Field name="each" label="For each element of" value={text('each')} placeholder="payload.samples" />
          <PayloadTypeField name="payload_type" value={text('payload_type')} />
        </div>
        <Field name="where" label="Condition" value={text('where')} placeholder="payload.temp > 30" />
        <TextAreaField name="set" label="Fields" rows={3} value={lines.join('\n')} note="One per line: f = payload.temp * 1.8 + 32" />
        <div class="question">
          <Field name="topic" label="Output topic" value={text('topic')} placeholder="alerts/${topic.1}" isRequired />
          <Field name="payload" label="Output payload" value={text('payload')} placeholder="${fields}" />
        </div>
        <div class="question">
          {existing === undefined && <Field name="name" label="Name" isRequired />}
          {existing === undefined && <SelectField name="start" label="Start from" options={STARTS} />}
          <button type="submit" class="main" disabled={draft instanceof Error}>
            Save
          </button>
        </div>
      </form>
      {draft instanceof Error ? <Failure of={draft} /> : <LivePreview api={api} name={existing?.name} settings={draft} />}
    </>
  )
}

/** Keeps the saved settings that have no field. */
function settingsIn(fields: FormData, saved: Settings): Settings | Error {
  const lines = (textIn(fields, 'set') ?? '').split('\n').filter((line) => line.trim() !== '')
  const pairs = lines.map((line) => /^\s*(\w+)\s*=(?!=)\s*(.*)$/s.exec(line)?.slice(1, 3))
  if (pairs.includes(undefined)) return new Error(`Fields: expected NAME = EXPRESSION in "${lines[pairs.indexOf(undefined)]}".`)
  return {
    ...saved,
    ...Object.fromEntries(TEXT_KEYS.map((key) => [key, textIn(fields, key)])),
    ...(fields.has('start') && { start: fields.get('start') }),
    type: 'republish',
    filter: listIn(fields, 'filter'),
    set: pairs.length === 0 ? undefined : Object.fromEntries(pairs as string[][]),
  }
}

const PREVIEW_COLUMNS: readonly Column<PreviewedMessage & { readonly at: number }>[] = [
  { title: 'Input', kind: 'text', render: ({ topic, storedAt, input }) => shown(`${topic}, ${formatTime(storedAt)}`, input) },
  { title: 'Output', kind: 'text', render: outputOf },
]

/** The previous result stays until the next one arrives, so that typing does not make the page jump. */
function LivePreview({ api, name, settings }: { readonly api: AdminApi; readonly name: string | undefined; readonly settings: Settings }) {
  const [preview, setPreview] = useState<Preview>()
  const [failure, setFailure] = useState<Error>()
  const hasInput = settings['filter'] !== undefined
  useEffect(() => {
    let isCurrent = true
    const load = async (): Promise<void> => {
      const body = { name, settings: { ...settings, topic: settings['topic'] ?? 'output/${topic}' }, last: PREVIEWED }
      const result = await api.apply<Preview>('POST', '/connector-preview', body).catch((error: Error) => error)
      if (!isCurrent) return
      setFailure(result instanceof Error ? result : undefined)
      if (!(result instanceof Error)) setPreview(result)
    }
    const timer = hasInput ? window.setTimeout(() => void load(), DEBOUNCE_MS) : undefined
    return () => {
      isCurrent = false
      clearTimeout(timer)
    }
  }, [JSON.stringify(settings)])
  if (!hasInput) return <p class="empty">Enter the topics to see the newest stored messages and their outputs.</p>
  const { messages = [], counts, hints = [] } = preview ?? {}
  return (
    <section class="fields" aria-label="Preview">
      <Failure of={failure} />
      {hints.map((hint) => (
        <p key={hint} class="notice warn">
          {hint}
        </p>
      ))}
      <p role="status">
        {counts && `${counts.matched} matched, ${counts.filtered} filtered, ${counts.failed} failed. Nothing was published.`}
      </p>
      {messages.length > 0 && (
        <Table
          label="Inputs and outputs"
          entries={messages.map((message, at) => ({ ...message, at }))}
          keyOf={({ at }) => at}
          columns={PREVIEW_COLUMNS}
          isHighlighted={({ outcome }) => outcome === 'failed'}
        />
      )}
      {preview && messages.length === 0 && (
        <p class="empty">These topics have no stored messages. QoS 0 is stored once a transform reads it.</p>
      )}
    </section>
  )
}

const shown = (heading: string, payload: string) => (
  <div>
    <span class="muted">{heading}</span>
    <pre class="payload">{payload}</pre>
  </div>
)

function outputOf({ outcome, outputs, outputCount, reason }: PreviewedMessage) {
  if (outcome !== 'matched') return <span class={outcome === 'failed' ? 'bad' : 'muted'}>{reason ?? 'Filtered out'}</span>
  return (
    <>
      {(outputs as readonly { readonly topic: string; readonly payload: string }[]).map(({ topic, payload }) => shown(topic, payload))}
      {outputCount > outputs.length && <span class="muted">and {formatCount(outputCount - outputs.length)} more</span>}
    </>
  )
}
