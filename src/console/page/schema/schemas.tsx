// SPDX-License-Identifier: Apache-2.0
// Lists payload schemas and the topics that use them.
import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, SchemaSummary } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { SHOWN_MAX, TruncationNotice } from '../../component/truncation-notice.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { labelOf, ON_INVALID, SCHEMA_TYPES } from './labels.ts'
import { SchemaForm } from './schema-form.tsx'

export function SchemasPage({ api, role }: PageProps) {
  const schemas = usePolled('schemas', 5_000, () => api.get<ListResponse<SchemaSummary>>(`/schemas?limit=${SHOWN_MAX}`))
  const actions = useActionRunner(() => schemas.refresh())
  const isAdmin = hasRole(role, 'admin')
  const columns: readonly Column<SchemaSummary>[] = [
    { title: 'Schema', kind: 'text', render: nameText },
    { title: 'Versions', kind: 'text', isWide: true, render: ({ versions }) => versions.toReversed().join(', ') },
    { title: 'Topics', kind: 'text', render: topicsText },
    ...(isAdmin
      ? [
          {
            title: '',
            render: ({ name, topics }: SchemaSummary) =>
              topics.length === 0 && (
                <div class="actions">
                  <ConfirmedButton
                    text="Delete"
                    question={`Delete the schema ${name}?`}
                    explanation="No topic is validated by it. Consumers can still fetch its versions by id, until robustmq ctl schemas delete erases them."
                    api={api}
                    actions={actions}
                    change={['DELETE', `/schemas/${segmentOf(name)}?keepIds=true`]}
                    notice={`${name} was deleted.`}
                  />
                </div>
              ),
          },
        ]
      : []),
  ]
  const all = schemas.value?.data ?? []
  return (
    <>
      <Title text="Schemas" note="Validate message payloads">
        {isAdmin && <SchemaForm api={api} actions={actions} text="Add a schema" />}
      </Title>
      <Outcome of={actions} />
      <Failure of={schemas.failure} />
      {all.length > 0 && (
        <Table
          label="Schemas"
          entries={all}
          keyOf={({ name }) => name}
          columns={columns}
          isHighlighted={({ problem }) => problem !== undefined}
        />
      )}
      <TruncationNotice of={schemas.value} />
      {schemas.value && all.length === 0 && <p class="empty">There are no schemas, so any payload is accepted.</p>}
    </>
  )
}

const nameText = ({ name, type }: SchemaSummary) => (
  <>
    <a href={linkTo(['schemas', name])}>{name}</a> <span class="muted">{labelOf(type, SCHEMA_TYPES)}</span>
  </>
)

const topicsText = ({ topics, problem }: SchemaSummary) => (
  <>
    {topics.length === 0 && <span class="muted">none yet</span>}
    {topics.map(({ filter, onInvalid }) => (
      <div key={filter}>
        <code>{filter}</code> <span class="muted">an invalid message {labelOf(onInvalid, ON_INVALID)}</span>
      </div>
    ))}
    {problem !== undefined && <div class="bad">Unusable: {problem}</div>}
  </>
)
