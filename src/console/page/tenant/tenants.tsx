// SPDX-License-Identifier: Apache-2.0
// The Tenants page, and the page of one tenant with its settings, usage, suspension and deletion.
import { segmentOf } from '../../api/admin-api.ts'
import type { Tenant } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { PropertyList } from '../../component/property-list.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { ResourceForm } from '../../resource/resource-form.tsx'
import { summaryOf } from '../../resource/resource-page.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { Usage } from './usage.tsx'

const PATH = ['tenants']
const PRIMARY = ['name', ...['connections', 'message_rate', 'byte_rate', 'stored_bytes'].map((key) => `settings.${key}`)]
const STATE_CLASSES = { active: 'good', suspended: 'warn', deleting: 'bad' } as const

const State = ({ state }: Tenant) => <span class={`pill ${STATE_CLASSES[state]}`}>{state}</span>

const COLUMNS: readonly Column<Tenant>[] = [
  { title: 'Tenant', render: ({ name, state }) => (state === 'deleting' ? name : <a href={linkTo([...PATH, name])}>{name}</a>) },
  { title: 'State', render: (tenant) => <State {...tenant} /> },
  { title: 'Settings', kind: 'text', render: ({ settings }) => summaryOf(settings) || 'unlimited' },
  { title: 'Created', isWide: true, render: ({ createdAt }) => formatTime(createdAt) },
]

export function TenantsPage({ api, role, route: { query } }: PageProps) {
  const page = usePagedList<Tenant>(api, '/tenants', {}, query)
  const editor = useEditor({ api, role }, page.refresh)
  return (
    <>
      <Title text="Tenants" note="Each has its own users, data and quotas">
        <ResourceForm editor={editor} resource="tenants" text="Create tenant" submitLabel="Create" primary={PRIMARY} />
      </Title>
      <Outcome of={editor.actions} />
      <List
        label="Tenants"
        page={page}
        keyOf={({ id }) => String(id)}
        columns={COLUMNS}
        empty="There is only the tenant default."
        path={PATH}
        params={query}
      />
    </>
  )
}

export function TenantPage({ api, role, name, selectTenant }: PageProps & { readonly name: string }) {
  const path = `/tenants/${segmentOf(name)}`
  const { value: tenant, failure, refresh } = usePolled(path, 5000, () => api.get<Tenant>(path))
  const editor = useEditor({ api, role }, refresh)
  const { actions } = editor
  const leave = (): void => {
    location.hash = linkTo(PATH)
    if (api.tenant === name) selectTenant(undefined)
  }
  const open = (): void => {
    location.hash = linkTo([])
    selectTenant(name)
  }
  return (
    <>
      <Title text={name} note={tenant && <State {...tenant} />}>
        {tenant?.state === 'active' && (
          <button type="button" onClick={open}>
            Open
          </button>
        )}
        {tenant && hasRole(role, 'admin') && (
          <>
            <ResourceForm editor={editor} resource="tenants" item={tenant} primary={PRIMARY} />
            {tenant.state === 'suspended' ? (
              <button type="button" onClick={() => void actions.run(() => api.remove(`${path}/suspend`), `${name} was resumed.`)}>
                Resume
              </button>
            ) : (
              <ConfirmedButton
                text="Suspend"
                question={`Suspend the tenant ${name}?`}
                explanation="Its clients and operators are disconnected, and its connectors pause. Its data on disk is kept."
                api={api}
                actions={actions}
                change={['PUT', `${path}/suspend`]}
                notice={`${name} was suspended.`}
              />
            )}
            <ResourceForm
              editor={editor}
              resource="tenants"
              operation="delete"
              item={tenant}
              text="Delete tenant"
              submitLabel="Delete"
              header={<p>This erases all messages, users, operators and settings of {name}, and cannot be undone.</p>}
              schemas={{ confirm: { title: 'Name of the tenant', description: '', minLength: 1 } }}
              notice={() => `${name} is being deleted.`}
              onSaved={leave}
            />
          </>
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={failure} />
      {tenant && (
        <>
          <Facts tenant={tenant} />
          <Usage api={api} tenant={name} />
        </>
      )}
    </>
  )
}

const Facts = ({ tenant }: { readonly tenant: Tenant }) => (
  <section class="panel">
    <PropertyList
      rows={[
        ['Created', formatTime(tenant.createdAt)],
        ['When storage is full', String(tenant.settings['on_full'] ?? 'reject')],
        ['Archives', [tenant.settings['archives'] ?? []].flat().join(', ') || 'none'],
        ['Connector hosts', [tenant.settings['connector_hosts'] ?? 'none'].flat().join(', ')],
      ]}
    />
  </section>
)
