// SPDX-License-Identifier: Apache-2.0
// Shows who can log in on each listener, and which rule decides a user's request.
import { useState } from 'preact/hooks'
import { queryOf, withParameter } from '../../api/admin-api.ts'
import type { AccessVerdict, ListenerAccess, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { QOS } from '../message/topic.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { AnonymousSwitch } from './anonymous-switch.tsx'

const ACTIONS = [
  ['publish', 'Publish'],
  ['subscribe', 'Subscribe'],
] as const

const LISTENER_COLUMNS: readonly Column<ListenerAccess>[] = [
  { title: 'Listener', kind: 'name', render: ({ name }) => name },
  { title: 'Protocol', render: ({ protocol }) => protocol },
  { title: 'Address', isWide: true, render: ({ address }) => address },
  { title: 'Who can log in', kind: 'text', render: ({ logins }) => logins },
  { title: 'Anonymous clients', render: ({ anonymous }) => (anonymous ? 'accepted' : 'refused') },
  { title: 'Decided by', kind: 'text', isWide: true, render: ({ anonymousSetting }) => anonymousSetting },
]

const VERDICT_COLUMNS: readonly Column<AccessVerdict>[] = [
  { title: 'Protocol', kind: 'name', render: ({ protocol }) => protocol },
  { title: 'Verdict', render: ({ allowed }) => (allowed ? 'allowed' : 'denied') },
  { title: 'Decided by', kind: 'text', render: ({ decidedBy }) => decidedBy },
]

export function Listeners({ api, role }: PageProps) {
  const listeners = usePolled('access', 10_000, () => api.get<ListResponse<ListenerAccess>>('/access'))
  const [{ query, run }, setQuestion] = useState({ query: '', run: 0 })
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    const fields = new FormData(event.currentTarget as HTMLFormElement)
    const user = String(new URLSearchParams({ user: textIn(fields, 'user') ?? '' }))
    const others = Object.fromEntries(['action', 'name', 'clientId', 'address', 'qos'].map((name) => [name, textIn(fields, name)]))
    setQuestion({ query: withParameter(queryOf(others), user), run: run + 1 })
  }
  return (
    <>
      {api.tenant === undefined && hasRole(role, 'admin') && <AnonymousSwitch api={api} onChanged={listeners.refresh} />}
      <Failure of={listeners.failure} />
      {listeners.value && (
        <Table
          label="Listeners"
          entries={listeners.value.data}
          keyOf={({ protocol, name }) => `${protocol} ${name}`}
          columns={LISTENER_COLUMNS}
        />
      )}
      <h2>Check a request</h2>
      <form class="panel question" onSubmit={submit}>
        <Field name="user" label="User" placeholder="anonymous" />
        <Field name="clientId" label="Client id" />
        <Field name="address" label="Client address" value="127.0.0.1" isRequired />
        <SelectField name="action" label="Action" options={ACTIONS} />
        <Field name="name" label="Topic, queue or exchange" placeholder="plant/line1" isRequired />
        <SelectField name="qos" label="MQTT QoS" value="1" options={QOS} />
        <button type="submit" class="main">
          Check
        </button>
      </form>
      {query !== '' && <Verdicts key={run} api={api} query={query} />}
    </>
  )
}

function Verdicts({ api, query }: Pick<PageProps, 'api'> & { readonly query: string }) {
  const verdicts = usePolled(query, 10_000, () => api.get<ListResponse<AccessVerdict>>(`/access/check${query}`))
  return (
    <>
      <Failure of={verdicts.failure} />
      {verdicts.value && (
        <Table label="Verdicts" entries={verdicts.value.data} keyOf={({ protocol }) => protocol} columns={VERDICT_COLUMNS} />
      )}
    </>
  )
}
