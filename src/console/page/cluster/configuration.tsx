// SPDX-License-Identifier: Apache-2.0
// The Configuration page: effective values with their sources, differences between nodes, runtime overrides and their history.

import type { ClusterMember, ConfigVersion, ListResponse, Setting, SettingDifference } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Tabs, Title, tabIn } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { useEditor } from '../../resource/use-editor.ts'
import type { PageProps } from '../page.ts'
import { SettingButtons } from './setting-buttons.tsx'

const PATH = ['configuration']
const TABS = [
  ['values', 'Effective values'],
  ['differences', 'Differences between nodes'],
  ['history', 'Change history'],
] as const

export function ConfigurationPage(props: PageProps) {
  const { query } = props.route
  const tab = tabIn(query, TABS)
  return (
    <>
      <Title text="Configuration" />
      <Tabs path={['configuration']} params={query} tabs={TABS} />
      {tab === 'values' && <Values {...props} />}
      {tab === 'differences' && <Differences {...props} />}
      {tab === 'history' && <History {...props} />}
    </>
  )
}

function Values({ api, role, route: { query } }: PageProps) {
  const node = query.get('node') ?? ''
  const settings = usePolled(`config ${node}`, 10_000, () =>
    api.get<ListResponse<Setting>>(node === '' ? '/config' : `/config?node=${encodeURIComponent(node)}`),
  )
  const nodes = usePolled('nodes', 30_000, () => api.get<ListResponse<ClusterMember>>('/nodes'))
  const editor = useEditor({ api, role }, settings.refresh)
  const text = searchTextOf(query, 'path', true)?.toLowerCase() ?? ''
  const section = query.get('section') ?? ''
  const all = settings.value?.data ?? []
  const isSummary = section === '' && text === ''
  const shown = isSummary
    ? all.filter(({ origin, next }) => origin !== 'default' || next !== undefined)
    : matching(section === '' ? all : all.filter((setting) => sectionOf(setting) === section), text)
  const sections = [...new Set(all.map(sectionOf))].sort().map((name) => [name, name] as const)
  const buttons: Column<Setting> = {
    title: '',
    render: (setting) => <SettingButtons editor={editor} setting={setting} all={all} />,
  }
  return (
    <>
      <Search path={PATH} params={query} by={[['path', 'Search settings']]}>
        <FilterSelect
          path={PATH}
          params={query}
          name="section"
          label="Section"
          options={[['', text === '' ? 'Not at the default' : 'All sections'], ...sections]}
        />
        {nodes.value && nodes.value.data.length > 1 && (
          <FilterSelect
            path={PATH}
            params={query}
            name="node"
            label="Node"
            options={[['', 'This node'], ...nodes.value.data.map(({ nodeId }) => [String(nodeId), `Node ${nodeId}`] as const)]}
          />
        )}
      </Search>
      <Outcome of={editor.actions} />
      <Failure of={settings.failure} />
      {settings.value && isSummary && (
        <p class="muted">The other {all.length - shown.length} settings have their defaults. Choose a section or search to see them.</p>
      )}
      {shown.length > 0 && <Table label="Settings" entries={shown} keyOf={({ path }) => path} columns={[...SETTING_COLUMNS, buttons]} />}
      {settings.value && !isSummary && shown.length === 0 && <p class="empty">No matching settings.</p>}
    </>
  )
}

const sectionOf = ({ path }: Setting): string => /^[^[]+(?=[.[])/.exec(path)?.[0] ?? '(top level)'

/** Settings that match only by their description come last. */
function matching(settings: readonly Setting[], text: string): readonly Setting[] {
  const direct = settings.filter(({ path, value, source }) => `${path} ${value} ${source}`.toLowerCase().includes(text))
  return [...new Set([...direct, ...settings.filter(({ description = '' }) => description.toLowerCase().includes(text))])]
}

const SETTING_COLUMNS: readonly Column<Setting>[] = [
  { title: 'Setting', kind: 'text', render: ({ path }) => <code>{path}</code> },
  {
    title: 'Value',
    kind: 'text',
    render: ({ value, next, source, origin }) => (
      <>
        <code>{value}</code>
        {next !== undefined && <span class="warn"> {next} after a restart</span>}
        {origin !== 'default' && <div class="detail muted">from {source}</div>}
      </>
    ),
  },
  { title: 'Description', kind: 'text', render: ({ description }) => description && <div class="detail description">{description}</div> },
]

const DIFFERENCE_COLUMNS: readonly Column<SettingDifference>[] = [
  { title: 'Setting', kind: 'text', render: ({ path }) => <code>{path}</code> },
  { title: 'Value', kind: 'text', render: ({ value }) => (value === null ? <span class="muted">not set</span> : <code>{value}</code>) },
  { title: 'Nodes', kind: 'text', render: ({ nodes }) => nodes.join(', ') },
  {
    title: 'Agreed by the cluster',
    kind: 'text',
    render: ({ value, agreed }) => agreed !== undefined && <code class={agreed === value ? '' : 'warn'}>{agreed}</code>,
  },
]

function Differences({ api }: PageProps) {
  const differences = usePolled('config differences', 10_000, () => api.get<ListResponse<SettingDifference>>('/config/differences'))
  const { data, meta } = differences.value ?? {}
  return (
    <>
      <Failure of={differences.failure} />
      <MissingNodes nodes={meta?.missingNodes} />
      {data !== undefined && data.length > 0 && (
        <Table label="Differences" entries={data} keyOf={({ path, value }) => `${path} ${value}`} columns={DIFFERENCE_COLUMNS} />
      )}
      {data?.length === 0 && <p class="empty">All nodes have the same settings, apart from addresses, ports and secrets.</p>}
    </>
  )
}

function History({ api }: PageProps) {
  const history = usePolled(
    'config history',
    10_000,
    async () => (await api.find<ListResponse<ConfigVersion>>('/config/history')) ?? { data: [] },
  )
  const actions = useActionRunner(() => history.refresh())
  const columns: readonly Column<ConfigVersion>[] = [
    { title: 'Version', render: ({ version }) => version },
    { title: 'Time', render: ({ changedAt }) => formatTime(changedAt) },
    { title: 'Changed by', isWide: true, render: ({ changedBy, address }) => `${changedBy}, ${address}` },
    {
      title: 'Changes',
      kind: 'text',
      render: ({ changes }) =>
        changes.map(({ path, before, after }) => (
          <div key={path}>
            <code>
              {path}: {before ?? 'file value'} → {after ?? 'file value'}
            </code>
          </div>
        )),
    },
    {
      title: '',
      render: ({ version }) => (
        <ConfirmedButton
          text="Roll back"
          question={`Roll back to version ${version}?`}
          explanation="All later runtime changes will be undone on every node."
          api={api}
          actions={actions}
          change={['POST', '/config/rollback', { version }]}
          notice={`Rolled back to version ${version}.`}
        />
      ),
    },
  ]
  return (
    <>
      <Outcome of={actions} />
      <Failure of={history.failure} />
      {history.value && history.value.data.length > 0 && (
        <Table label="Changes" entries={history.value.data} keyOf={({ version }) => version} columns={columns} />
      )}
      {history.value?.data.length === 0 && <p class="empty">There are no runtime changes.</p>}
    </>
  )
}
