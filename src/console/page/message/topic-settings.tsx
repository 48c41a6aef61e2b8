// SPDX-License-Identifier: Apache-2.0
// Settings of topics that are changed while nodes run: how long messages are kept, and where.
import { segmentOf } from '../../api/admin-api.ts'
import type { ListAnswer, TopicSettings } from '../../api/answers.ts'
import { usePolled } from '../../api/polled.ts'
import { useActing } from '../../part/act.ts'
import { ConfirmedButton } from '../../part/confirmed-button.tsx'
import { DialogForm, Field, textIn } from '../../part/dialog-form.tsx'
import { Failure } from '../../part/failure.tsx'
import { type Column, Table } from '../../part/table.tsx'
import { Outcome } from '../../part/title.tsx'
import { may, type PageProps } from '../page.ts'

export function TopicSettingsList({ api, role }: PageProps) {
  const all = usePolled('topic-settings', 10_000, () => api.get<ListAnswer<TopicSettings>>('/topic-settings'))
  const acting = useActing(() => all.askNow())
  const isAllowed = may(role, 'operator')
  const set = (fields: FormData): Promise<unknown> => {
    const settings = {
      filter: textIn(fields, 'filter'),
      max_age: textIn(fields, 'max_age'),
      max_bytes: textIn(fields, 'max_bytes'),
      storage: textIn(fields, 'storage'),
      archive: textIn(fields, 'archive'),
      keep_local: textIn(fields, 'keep_local'),
    }
    const name = segmentOf(textIn(fields, 'name') ?? '')
    const order = Number(textIn(fields, 'order') ?? 0)
    return acting.send(api.send('PUT', `/topic-settings/${name}`, { order, settings }), 'The settings are in force.')
  }
  const columns: readonly Column<TopicSettings>[] = [
    { title: 'Name', show: ({ name }) => name },
    { title: 'Order', kind: 'number', isWide: true, show: ({ order }) => order },
    { title: 'Settings', kind: 'text', show: ({ settings }) => <code>{settingsText(settings)}</code> },
    ...(isAllowed
      ? [
          {
            title: '',
            show: ({ name }: TopicSettings) => (
              <ConfirmedButton
                text="Remove"
                question={`Remove the settings ${name}?`}
                explanation="Its topics follow the next settings that fit, or those of the configuration file."
                onConfirmed={() => void acting.act(() => api.remove(`/topic-settings/${segmentOf(name)}`), `${name} is removed.`)}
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
          <DialogForm text="Set" send="Set" isMain onSend={set}>
            <Field name="name" label="Name" isRequired note="One that exists is changed" />
            <Field name="filter" label="Topic filter" placeholder="plant/#" isRequired />
            <Field name="max_age" label="Keep messages for" placeholder="1h" note="Left empty: as for all topics" />
            <Field name="max_bytes" label="Keep at most" placeholder="16MiB" />
            <Field name="storage" label="Storage" placeholder="segment, rocksdb or memory" />
            <Field name="archive" label="Archive" note="Name of an [[archive]] table: older messages move there" />
            <Field name="keep_local" label="Keep on the nodes for" placeholder="1d" note="With an archive only" />
            <Field name="order" label="Order" type="number" value="0" note="Lower ones are looked at first" />
          </DialogForm>
        )}
        <span class="muted">The first that fits a topic counts, before those of the configuration file.</span>
      </div>
      <Outcome of={acting} />
      <Failure of={all.failure} />
      {all.value && all.value.data.length > 0 && (
        <Table label="Settings of topics" entries={all.value.data} keyOf={({ name }) => name} columns={columns} />
      )}
      {all.value?.data.length === 0 && <p class="empty">None was set at run time.</p>}
    </>
  )
}

/** As in a configuration file. */
const settingsText = (settings: TopicSettings['settings']): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
    .join(', ')
