// SPDX-License-Identifier: Apache-2.0
// Lists connectors with their state, lag and last error, and lets operators manage them.
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { Connector, ConnectorType, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatTime } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { DeleteButton } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { ConnectorEnds } from './connector-ends.tsx'
import { ConnectorForm } from './connector-form.tsx'
import { MIRROR_TYPE } from './mirror.tsx'

const FAILING_STATES: readonly Connector['state'][] = ['blocked', 'retrying']

export function ConnectorsPage({ api, role }: PageProps) {
  const connectors = usePolled('connectors', 2_000, () => api.get<ListResponse<Connector>>('/connectors'))
  const types = usePolled('connector-types', 3_600_000, () => api.get<ListResponse<ConnectorType>>('/connector-types'))
  const editor = useEditor({ api, role }, connectors.refresh)
  const { actions } = editor
  const all = connectors.value?.data ?? []
  const names = all.map(({ name }) => name)
  const columns: readonly Column<Connector>[] = [
    { title: 'Connector', kind: 'text', render: (connector) => nameText(connector, types.value?.data ?? []) },
    { title: 'State', kind: 'text', render: stateText },
    { title: 'Lag', kind: 'number', render: lagText },
    { title: 'Rate /s', kind: 'number', isWide: true, render: ({ rate }) => (rate === undefined ? '' : formatCount(rate)) },
    { title: 'Sent', kind: 'number', isWide: true, render: ({ written }) => formatCount(written) },
    { title: 'Dead letters', kind: 'number', render: deadLettersText },
    {
      title: '',
      render: (connector) => (
        <div class="actions">
          {hasRole(role, 'operator') && <StateButtons api={api} actions={actions} connector={connector} />}
          {types.value && <ConnectorForm editor={editor} types={types.value.data} names={names} existing={connector} />}
          <DeleteButton
            editor={editor}
            resource="connectors"
            item={connector}
            explanation="Messages in its backlog will not be forwarded."
          />
        </div>
      ),
    },
  ]
  return (
    <>
      <Title text="Connectors" note="Forward messages to and from other systems">
        {types.value && connectors.value && <ConnectorForm editor={editor} types={types.value.data} names={names} />}
      </Title>
      <Outcome of={actions} />
      <Failure of={connectors.failure ?? types.failure} />
      <MissingNodes nodes={connectors.value?.meta?.missingNodes} />
      {all.length > 0 && (
        <Table
          label="Connectors"
          entries={all}
          keyOf={({ name }) => name}
          columns={columns}
          isHighlighted={({ state }) => FAILING_STATES.includes(state)}
        />
      )}
      {connectors.value && all.length === 0 && <p class="empty">There are no connectors.</p>}
    </>
  )
}

interface StateButtonsProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
  readonly connector: Connector
}

function StateButtons({ api, actions, connector: { name, state } }: StateButtonsProps) {
  const act = (verb: 'pause' | 'resume', notice: string): void =>
    void actions.run(() => api.send('POST', `/connectors/${segmentOf(name)}/${verb}`), `${name} ${notice}.`)
  return (
    <>
      {FAILING_STATES.includes(state) && (
        <button type="button" onClick={() => act('resume', 'is retrying')}>
          Try again
        </button>
      )}
      {state === 'paused' ? (
        <button type="button" onClick={() => act('resume', 'was resumed')}>
          Resume
        </button>
      ) : (
        <button type="button" onClick={() => act('pause', 'was paused, and its backlog is kept')}>
          Pause
        </button>
      )}
    </>
  )
}

const nameText = (connector: Connector, types: readonly ConnectorType[]) => (
  <>
    {connector.name} <span class="muted">{connector.type}</span>
    <ConnectorEnds of={connector} types={types} />
  </>
)

const stateText = ({ state, node, lastError }: Connector) => (
  <>
    <span class={FAILING_STATES.includes(state) ? 'bad' : undefined}>{state}</span>
    {node !== undefined && <span class="muted"> on node {node}</span>}
    {lastError !== undefined && (
      <div class="muted">
        {lastError.at !== undefined && `${formatTime(lastError.at)}: `}
        {lastError.message}
      </div>
    )}
  </>
)

function lagText({ name, type, lag }: Connector) {
  if (lag === undefined) return null
  return type === MIRROR_TYPE ? <a href={linkTo(['connectors', name])}>{formatCount(lag.records)}</a> : formatCount(lag.records)
}

const deadLettersText = ({ name, deadLetters, waitingDeadLetters: waiting, lost, whereErrors = 0 }: Connector) => (
  <>
    {waiting === 0 ? 0 : <a href={linkTo(['connectors', name])}>{waiting === undefined ? 'unknown' : formatCount(waiting)}</a>}
    {deadLetters > (waiting ?? 0) && <div class="muted">{formatCount(deadLetters)} so far</div>}
    {lost > 0 && <div class="bad">{formatCount(lost)} lost</div>}
    {whereErrors > 0 && <div class="bad">{formatCount(whereErrors)} condition errors</div>}
  </>
)
