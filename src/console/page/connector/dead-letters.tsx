// SPDX-License-Identifier: Apache-2.0
// Lists a connector's dead letters and lets operators replay them.
import { segmentOf } from '../../api/admin-api.ts'
import type { DeadLetter } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatCount, formatTime } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { PayloadLine } from '../../component/payload.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

export function DeadLettersPage({ api, role, route, name }: PageProps & { readonly name: string }) {
  const path = `/connectors/${segmentOf(name)}`
  const deadLetters = usePagedList<DeadLetter>(api, `${path}/dead-letters`, {}, route.query)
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
  const total = deadLetters.value?.meta.total ?? 0
  return (
    <>
      <p class="way">
        <a href={linkTo(['connectors'])}>Connectors</a>
      </p>
      <Title
        text={name}
        note={total === 0 ? 'Dead letters' : `${formatCount(total)} dead ${total === 1 ? 'letter' : 'letters'}, newest first`}
      >
        {hasRole(role, 'operator') && total > 0 && (
          <button type="button" onClick={() => replay()}>
            Replay all
          </button>
        )}
      </Title>
      <Outcome of={actions} />
      <List
        label="Dead letters"
        page={deadLetters}
        keyOf={({ id }) => id}
        columns={columns}
        empty="There are no dead letters."
        path={route.path}
        params={route.query}
      />
    </>
  )
}
