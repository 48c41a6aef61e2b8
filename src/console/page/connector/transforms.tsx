// SPDX-License-Identifier: Apache-2.0
// The Transforms page: edits a `republish` connector, and shows what it makes of the newest stored messages while the user types.

import type { TargetedSubmitEvent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { AdminApi } from '../../api/admin-api.ts'
import { stringifyExactly } from '../../api/exact-json.ts'
import type { Connector, ConnectorType, ListResponse, Preview } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatTime } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import type { Item } from '../../resource/declarations.ts'
import { DraftField, DraftStatus } from '../../resource/draft-fields.tsx'
import { useDraft } from '../../resource/use-draft.ts'
import { type Editor, type Target, targetOf, useEditor } from '../../resource/use-editor.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { schemasOf } from './connector-form.tsx'

const PREVIEWED = 100
const DEBOUNCE_MS = 300
const TYPE = 'republish'

/** The editor's fields, row by row. The connector's form has all of them. */
const LAYOUT = [
  ['settings.filter', 'settings.payload_type'],
  ['settings.decode', 'settings.each'],
  ['settings.where'],
  ['settings.set'],
  ['settings.topic', 'settings.payload'],
  ['name', 'settings.start'],
]
const LABELS = {
  'settings.payload_type': { title: 'Payload type' },
  'settings.decode': { title: 'Decode with schema' },
  'settings.each': { title: 'For each element of' },
  'settings.set': { title: 'Fields', description: 'CEL expressions, for ${fields.NAME}.', examples: [{ f: 'payload.temp * 1.8 + 32' }] },
  'settings.topic': { title: 'Output topic' },
  'settings.payload': { title: 'Output payload' },
}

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
  const types = usePolled('connector-types', 3_600_000, () => api.get<ListResponse<ConnectorType>>('/connector-types'))
  const editor = useEditor({ api, role }, connectors.refresh)
  const rules = connectors.value?.data.filter(({ type }) => type === TYPE) ?? []
  const existing = rules.find(({ name }) => name === query.get('name'))
  const type = types.value?.data.find((one) => one.type === TYPE)
  const target = targetOf(editor, 'connectors', ['put'])
  return (
    <>
      <Title text="Transforms" note="Filter, decode and reshape messages into other topics">
        {existing !== undefined && <a href={linkTo(['transforms'])}>New transform</a>}
        <a href={linkTo(['connectors'])}>Pause or delete</a>
      </Title>
      <Outcome of={editor.actions} />
      <Failure of={connectors.failure ?? types.failure} />
      {rules.length > 0 && <Table label="Transforms" entries={rules} keyOf={({ name }) => name} columns={RULE_COLUMNS} />}
      {connectors.value && type && target && (
        <TransformEditor key={existing?.name} editor={editor} target={target} type={type} existing={existing} />
      )}
      {connectors.value && !hasRole(role, 'admin') && rules.length === 0 && <p class="empty">There are no transforms.</p>}
    </>
  )
}

interface TransformEditorProps {
  readonly editor: Editor
  readonly target: Target
  readonly type: ConnectorType
  readonly existing: Connector | undefined
}

function TransformEditor({ editor: { api, actions }, target, type, existing }: TransformEditorProps) {
  const only = LAYOUT.flat().filter((id) => existing === undefined || id !== 'settings.start')
  const draft = useDraft(api, target, {
    item: existing,
    preset: { settings: { type: TYPE } },
    schemas: { ...schemasOf(type), ...LABELS },
    only,
  })
  const [failure, setFailure] = useState<Error>()
  useEffect(draft.open, [])
  const save = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault()
    setFailure(undefined)
    const name = String(draft.item['name'])
    try {
      await actions.send(draft.save(), `Transform ${name} was saved.`)
      if (existing === undefined) location.hash = linkTo(['transforms'], new URLSearchParams({ name }))
      else draft.open()
    } catch (error) {
      setFailure(error as Error)
    }
  }
  return (
    <>
      <form class="panel fields" onSubmit={(event) => void save(event)}>
        <h2>{existing?.name ?? 'New transform'}</h2>
        <DraftStatus draft={draft} />
        {LAYOUT.map((ids) => (
          <div key={ids[0]} class="field-row">
            {ids
              .flatMap((id) => draft.fields.filter((field) => field.id === id))
              .map((field) => (
                <DraftField key={field.id} draft={draft} field={field} />
              ))}
          </div>
        ))}
        <Failure of={failure} />
        <div class="choices">
          <button type="submit" class="main" disabled={!draft.isLoaded}>
            Save
          </button>
        </div>
      </form>
      {draft.isLoaded && <LivePreview api={api} name={existing?.name} settings={draft.item['settings'] as Item} />}
    </>
  )
}

const PREVIEW_COLUMNS: readonly Column<PreviewedMessage & { readonly at: number }>[] = [
  { title: 'Input', kind: 'text', render: ({ topic, storedAt, input }) => shown(`${topic}, ${formatTime(storedAt)}`, input) },
  { title: 'Output', kind: 'text', render: outputOf },
]

/** The previous result stays until the next one arrives, so that typing does not make the page jump. */
function LivePreview({ api, name, settings }: { readonly api: AdminApi; readonly name: string | undefined; readonly settings: Item }) {
  const [preview, setPreview] = useState<Preview>()
  const [failure, setFailure] = useState<Error>()
  const hasInput = (settings['filter'] ?? '') !== ''
  useEffect(() => {
    let isCurrent = true
    const load = async (): Promise<void> => {
      const body = { name, settings: { ...settings, topic: settings['topic'] || 'output/${topic}' }, last: PREVIEWED }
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
  }, [stringifyExactly(settings)])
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
