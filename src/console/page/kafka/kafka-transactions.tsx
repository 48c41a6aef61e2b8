// SPDX-License-Identifier: Apache-2.0
// Lists open Kafka transactions, and lets operators abort them.
import { segmentOf } from '../../api/admin-api.ts'
import type { KafkaTransaction } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { formatCount, formatSince } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

const COLUMNS: readonly Column<KafkaTransaction>[] = [
  { title: 'Transactional id', kind: 'name', render: ({ transactionalId }) => transactionalId },
  { title: 'State', isWide: true, render: ({ state }) => state },
  { title: 'Topics', kind: 'text', isWide: true, render: ({ topics }) => topics.join(', ') },
  { title: 'Partitions', kind: 'number', isWide: true, render: ({ partitionCount }) => formatCount(partitionCount) },
  { title: 'Open for', kind: 'number', render: ({ startedAt }) => startedAt !== undefined && formatSince(startedAt) },
]

export function KafkaTransactionsPage({ api, role, route: { path, query } }: PageProps) {
  const page = usePagedList<KafkaTransaction>(api, '/kafka/transactions', {}, query)
  const actions = useActionRunner(() => page.refresh())
  const abort: Column<KafkaTransaction> = {
    title: 'Actions',
    render: ({ transactionalId, state }) =>
      state === 'Ongoing' && (
        <ConfirmedButton
          text="Abort"
          question={`Abort the transaction of ${transactionalId}?`}
          explanation="Its messages and offsets will be discarded. The producer will be fenced, and may have to be restarted."
          api={api}
          actions={actions}
          change={['POST', `/kafka/transactions/${segmentOf(transactionalId)}/abort`]}
          notice="The transaction was aborted."
        />
      ),
  }
  return (
    <>
      <Title text="Transactions" note="An open transaction delays later messages of its partitions for read-committed consumers" />
      <Outcome of={actions} />
      <List
        label="Transactions"
        page={page}
        keyOf={({ transactionalId }) => transactionalId}
        columns={hasRole(role, 'operator') ? [...COLUMNS, abort] : COLUMNS}
        empty="There are no open transactions."
        path={path}
        params={query}
      />
    </>
  )
}
