// SPDX-License-Identifier: Apache-2.0
// Lists, creates and lifts client bans.
import type { Ban } from '../../api/types.ts'
import { formatTime } from '../../component/format.ts'
import type { Column } from '../../component/table.tsx'
import type { FormOptions } from '../../resource/resource-form.tsx'
import { ResourcePage } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'

const KINDS = { 'client-id': 'Client id', username: 'User name', address: 'Address or network' } satisfies Record<Ban['kind'], string>

const COLUMNS: readonly Column<Ban>[] = [
  { title: 'Value', kind: 'text', render: ({ value }) => value },
  { title: 'Type', render: ({ kind }) => KINDS[kind] },
  { title: 'Until', render: ({ until }) => (until === undefined ? 'permanent' : formatTime(until)) },
  { title: 'Reason', kind: 'text', isWide: true, render: ({ reason }) => reason },
  { title: 'Created by', isWide: true, render: ({ by }) => by },
]

export const BAN_FORM: FormOptions = {
  operation: 'create',
  schemas: { kind: { title: 'Type' }, until: { description: 'Leave empty for a permanent ban.' } },
  notice: ({ value }) => `${value} is banned.`,
}

export const Bans = (props: PageProps) => (
  <ResourcePage
    {...props}
    resource="bans"
    title="Bans"
    isTab
    note="A ban also disconnects matching clients."
    columns={COLUMNS}
    empty="There are no bans."
    form={BAN_FORM}
    addition={{ submitLabel: 'Ban', preset: { kind: 'client-id' } }}
    deletion={({ value }) => ({
      text: 'Unban',
      question: `Unban ${value}?`,
      explanation: 'Matching clients can connect again immediately.',
      notice: `${value} may connect again.`,
    })}
  />
)
