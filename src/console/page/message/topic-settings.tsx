// SPDX-License-Identifier: Apache-2.0
// Lists and edits runtime topic settings: retention, storage type, QoS and archive.
import type { TopicSettings } from '../../api/types.ts'
import type { Column } from '../../component/table.tsx'
import { ResourcePage, summaryOf } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'

const PRIMARY = ['name', ...['filter', 'inherit', 'max_age', 'max_bytes', 'storage', 'archive'].map((key) => `settings.${key}`)]

const COLUMNS: readonly Column<TopicSettings>[] = [
  { title: 'Name', render: ({ name }) => name },
  { title: 'Order', kind: 'number', isWide: true, render: ({ order }) => order },
  { title: 'Settings', kind: 'text', render: ({ settings }) => <code>{summaryOf(settings)}</code> },
]

export const TopicSettingsList = (props: PageProps) => (
  <ResourcePage
    {...props}
    resource="topic-settings"
    title="Topic settings"
    isTab
    note={
      <>
        The first matching entry applies; with <code>inherit</code>, the next one supplies its missing keys. The configuration file comes
        last.
      </>
    }
    columns={COLUMNS}
    empty="There are no runtime topic settings."
    form={{ primary: PRIMARY, submitLabel: 'Save' }}
    // An update places a new entry before those that cover its filter.
    addition={{
      text: 'Add settings',
      operation: 'update',
      preset: { settings: { inherit: true } },
      schemas: { order: { default: undefined } },
    }}
    deletion={() => ({ explanation: 'Affected topics fall back to the next matching entry or to the configuration file.' })}
  />
)
