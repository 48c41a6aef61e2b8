// SPDX-License-Identifier: Apache-2.0
// Lists and edits runtime topic settings: retention, storage type, QoS and archive.
import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, TopicSettings } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { TopicSettingsForm } from './topic-settings-form.tsx'

export function TopicSettingsList({ api, role }: PageProps) {
  const all = usePolled('topic-settings', 10_000, () => api.get<ListResponse<TopicSettings>>('/topic-settings'))
  const actions = useActionRunner(() => all.refresh())
  const isAllowed = hasRole(role, 'operator')
  const columns: readonly Column<TopicSettings>[] = [
    { title: 'Name', render: ({ name }) => name },
    { title: 'Order', kind: 'number', isWide: true, render: ({ order }) => order },
    { title: 'Settings', kind: 'text', render: ({ settings }) => <code>{settingsText(settings)}</code> },
    ...(isAllowed
      ? [
          {
            title: '',
            render: (entry: TopicSettings) => (
              <div class="actions">
                <TopicSettingsForm api={api} actions={actions} entry={entry} />
                <ConfirmedButton
                  text="Remove"
                  question={`Remove the settings ${entry.name}?`}
                  explanation="Affected topics fall back to the next matching entry or to the configuration file."
                  api={api}
                  actions={actions}
                  change={['DELETE', `/topic-settings/${segmentOf(entry.name)}`]}
                  notice={`${entry.name} was removed.`}
                />
              </div>
            ),
          },
        ]
      : []),
  ]
  return (
    <>
      <div class="line">
        {isAllowed && <TopicSettingsForm api={api} actions={actions} />}
        <span class="muted">
          The first matching entry applies; with <code>inherit</code>, the next one supplies its missing keys. The configuration file comes
          last.
        </span>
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

/** Formats settings in the style of the configuration file. */
const settingsText = (settings: TopicSettings['settings']): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
    .join(', ')
