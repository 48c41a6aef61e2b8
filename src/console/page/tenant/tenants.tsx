// SPDX-License-Identifier: Apache-2.0
// The Tenants page, and the page of one tenant with its settings, usage, suspension and deletion.
import { queryOf, segmentOf } from '../../api/admin-api.ts'
import type { Tenant } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, TextAreaField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { PropertyList } from '../../component/property-list.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { settingsIn } from '../kafka/settings-text.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { Usage } from './usage.tsx'

const PATH = ['tenants']
const STATE_CLASSES = { active: 'good', suspended: 'warn', deleting: 'bad' } as const

const linesOf = ({ settings }: Tenant): readonly string[] => Object.entries(settings).map(([name, value]) => `${name}=${String(value)}`)

function settingOf(name: string, text: string): unknown {
  if (text === 'unlimited' || text === '') return null
  if (name === 'connector_hosts' || name === 'archives') return text.split(',').map((item) => item.trim())
  return /^\d+$/.test(text) ? Number(text) : text
}

const bodyOf = (fields: FormData) => ({
  settings: Object.fromEntries(Object.entries(settingsIn(fields)).map(([name, text]) => [name, settingOf(name, text)])),
})

const SettingsField = ({ value = '' }: { readonly value?: string }) => (
  <TextAreaField
    name="settings"
    label="Settings"
    rows={8}
    value={value}
    placeholder={
      'connections=5000\nbyte_rate=10MiB\nstored_bytes=50GiB\narchives=cold\narchived_bytes=1TiB\nconnector_hosts=db.acme.example,10.1.0.0/16'
    }
    note="Keys of a [[tenant]] table, one name=value per line. A quota that is left out is unlimited"
  />
)

const State = ({ state }: Tenant) => <span class={`pill ${STATE_CLASSES[state]}`}>{state}</span>

const COLUMNS: readonly Column<Tenant>[] = [
  { title: 'Tenant', render: ({ name, state }) => (state === 'deleting' ? name : <a href={linkTo([...PATH, name])}>{name}</a>) },
  { title: 'State', render: (tenant) => <State {...tenant} /> },
  { title: 'Settings', kind: 'text', render: (tenant) => linesOf(tenant).join(', ') || 'unlimited' },
  { title: 'Created', isWide: true, render: ({ createdAt }) => formatTime(createdAt) },
]

export function TenantsPage({ api, role, route: { query } }: PageProps) {
  const page = usePagedList<Tenant>(api, '/tenants', {}, query)
  const actions = useActionRunner(() => page.refresh())
  const create = (fields: FormData): Promise<unknown> => {
    const name = textIn(fields, 'name') ?? ''
    return actions.send(api.send('POST', '/tenants', { name, ...bodyOf(fields) }), `${name} was saved.`)
  }
  return (
    <>
      <Title text="Tenants" note="Each has its own users, data and quotas">
        {hasRole(role, 'admin') && (
          <DialogForm text="Create tenant" submitLabel="Create" isPrimary onSend={create}>
            <Field name="name" label="Name" isRequired note="Lower-case letters, digits and “-”" />
            <SettingsField />
          </DialogForm>
        )}
      </Title>
      <Outcome of={actions} />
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
  const actions = useActionRunner(refresh)
  const remove = async (fields: FormData): Promise<void> => {
    await api.remove(path + queryOf({ confirm: textIn(fields, 'confirm') }))
    location.hash = linkTo(PATH)
    if (api.tenant === name) selectTenant(undefined)
  }
  const save = (fields: FormData): Promise<void> => actions.send(api.send('PUT', path, bodyOf(fields)), 'The settings were saved.')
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
            <DialogForm text="Change settings" submitLabel="Save" onSend={save}>
              <SettingsField value={linesOf(tenant).join('\n')} />
            </DialogForm>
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
            <DialogForm text="Delete tenant" submitLabel="Delete" onSend={remove}>
              <p>This erases all messages, users, operators and settings of {name}, and cannot be undone.</p>
              <Field name="confirm" label="Name of the tenant" isRequired />
            </DialogForm>
          </>
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={failure} />
      {tenant && (
        <>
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
          <Usage api={api} tenant={name} />
        </>
      )}
    </>
  )
}
