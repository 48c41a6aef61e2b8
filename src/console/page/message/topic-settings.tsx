// SPDX-License-Identifier: Apache-2.0
// Lists and edits runtime topic settings: retention, storage type, QoS and archive.
import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, TopicSettings } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

const QOS_CAPS = [
  ['', 'No limit'],
  ['1', 'QoS 1'],
  ['0', 'QoS 0'],
] as const

const COPIES = [
  ['', 'Default'],
  ['3', 'At least three'],
  ['1', 'One: lost with its disk'],
] as const

export function TopicSettingsList({ api, role }: PageProps) {
  const all = usePolled('topic-settings', 10_000, () => api.get<ListResponse<TopicSettings>>('/topic-settings'))
  const actions = useActionRunner(() => all.refresh())
  const isAllowed = hasRole(role, 'operator')
  const set = (fields: FormData): Promise<unknown> => {
    const settings = settingsIn(fields)
    const name = segmentOf(textIn(fields, 'name') ?? '')
    const order = Number(textIn(fields, 'order') ?? 0)
    return actions.send(api.send('PUT', `/topic-settings/${name}`, { order, settings }), 'The settings were saved.')
  }
  const columns: readonly Column<TopicSettings>[] = [
    { title: 'Name', render: ({ name }) => name },
    { title: 'Order', kind: 'number', isWide: true, render: ({ order }) => order },
    { title: 'Settings', kind: 'text', render: ({ settings }) => <code>{settingsText(settings)}</code> },
    ...(isAllowed
      ? [
          {
            title: '',
            render: ({ name }: TopicSettings) => (
              <ConfirmedButton
                text="Remove"
                question={`Remove the settings ${name}?`}
                explanation="Affected topics fall back to the next matching entry or to the configuration file."
                api={api}
                actions={actions}
                change={['DELETE', `/topic-settings/${segmentOf(name)}`]}
                notice={`${name} was removed.`}
              />
            ),
          },
        ]
      : []),
  ]
  return (
    <>
      <div class="line">
        {isAllowed && (
          <DialogForm text="Add settings" submitLabel="Save" isPrimary onSend={set}>
            <Field name="name" label="Name" isRequired note="Replaces an existing entry with this name" />
            <Field name="filter" label="Topic filter" placeholder="plant/#" isRequired />
            <Field name="max_age" label="Retention time" placeholder="1h" note="Leave empty for the default" />
            <Field name="max_bytes" label="Retention size" placeholder="16MiB" />
            <Field name="storage" label="Storage" placeholder="segment, rocksdb, memory or external" />
            <SelectField name="max_qos" label="Maximum QoS" options={QOS_CAPS} />
            <SelectField name="copies" label="Copies in a cluster" options={COPIES} />
            <Field
              name="archive"
              label="Archive"
              note="Name of an [[archive]] table: older messages move there, or with external storage all payloads"
            />
            <Field name="keep_local" label="Local retention" placeholder="1d" note="With an archive only, and not with external storage" />
            <Field name="order" label="Order" type="number" value="0" note="Lower numbers are evaluated first" />
          </DialogForm>
        )}
        <span class="muted">The first matching entry applies. These take precedence over the configuration file.</span>
      </div>
      <Outcome of={actions} />
      <Failure of={all.failure} />
      {all.value && all.value.data.length > 0 && (
        <Table label="Topic settings" entries={all.value.data} keyOf={({ name }) => name} columns={columns} />
      )}
      {all.value?.data.length === 0 && <p class="empty">There are no runtime topic settings.</p>}
    </>
  )
}

function settingsIn(fields: FormData): object {
  const maxQos = textIn(fields, 'max_qos')
  const copies = textIn(fields, 'copies')
  return {
    filter: textIn(fields, 'filter'),
    max_age: textIn(fields, 'max_age'),
    max_bytes: textIn(fields, 'max_bytes'),
    storage: textIn(fields, 'storage'),
    max_qos: maxQos === undefined ? undefined : Number(maxQos),
    copies: copies === undefined ? undefined : Number(copies),
    replicas: copies === '1' ? 1 : undefined,
    archive: textIn(fields, 'archive'),
    keep_local: textIn(fields, 'keep_local'),
  }
}

/** Formats settings in the style of the configuration file. */
const settingsText = (settings: TopicSettings['settings']): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
    .join(', ')
