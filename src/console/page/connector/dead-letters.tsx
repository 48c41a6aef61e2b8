// SPDX-License-Identifier: Apache-2.0
// Lists a connector's dead letters and lets operators replay them.
import { segmentOf } from '../../api/admin-api.ts'
import type { DeadLetter, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { PayloadLine } from '../../component/payload.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

export function DeadLettersPage({ api, role, name }: PageProps & { readonly name: string }) {
  const path = `/connectors/${segmentOf(name)}`
  const deadLetters = usePolled(`dead-letters ${name}`, 2_000, () => api.get<ListResponse<DeadLetter>>(`${path}/dead-letters`))
  const actions = useActionRunner(() => deadLetters.refresh())
  const replay = (id?: string): void =>
    void actions.run(() => api.send('POST', `${path}/replay`, { id }), 'Replay started. Messages that fail again will reappear here.')
  const columns: readonly Column<DeadLetter>[] = [
    { title: 'Topic', kind: 'text', render: ({ topic }) => <a href={linkTo(['topics', topic])}>{topic}</a> },
    { title: 'Payload', kind: 'text', render: (deadLetter) => <PayloadLine of={deadLetter} /> },
    {
      title: 'Reason',
      kind: 'text',
      render: ({ refusedAt, reason }) => (
        <>
          {reason}
          <div class="muted">{formatTime(refusedAt)}</div>
        </>
      ),
    },
    {
      title: '',
      render: ({ id }) =>
        hasRole(role, 'operator') && (
          <div class="actions">
            <button type="button" onClick={() => replay(id)}>
              Replay
            </button>
          </div>
        ),
    },
  ]
  const all = deadLetters.value?.data ?? []
  return (
    <>
      <p class="way">
        <a href={linkTo(['connectors'])}>Connectors</a>
      </p>
      <Title text={name} note="Dead letters, newest first">
        {hasRole(role, 'operator') && all.length > 0 && (
          <button type="button" onClick={() => replay()}>
            Replay all
          </button>
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={deadLetters.failure} />
      {all.length > 0 && <Table label="Dead letters" entries={all} keyOf={({ id }) => id} columns={columns} />}
      {deadLetters.value && all.length === 0 && <p class="empty">There are no dead letters.</p>}
    </>
  )
}
