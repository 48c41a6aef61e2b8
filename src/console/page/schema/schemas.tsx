// SPDX-License-Identifier: Apache-2.0
// Lists payload schemas and the topics that use them.
import { segmentOf } from '../../api/admin-api.ts'
import { usePolled } from '../../api/polled.ts'
import type { ListAnswer, SchemaSummary } from '../../api/types.ts'
import { useActing } from '../../part/act.ts'
import { Beginning, SHOWN_MAX } from '../../part/beginning.tsx'
import { ConfirmedButton } from '../../part/confirmed-button.tsx'
import { Failure } from '../../part/failure.tsx'
import { type Column, Table } from '../../part/table.tsx'
import { Outcome, Title } from '../../part/title.tsx'
import { may, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { SchemaForm } from './schema-form.tsx'
import { ON_INVALID, SCHEMA_TYPES, wordsOf } from './words.ts'

export function SchemasPage({ api, role }: PageProps) {
  const schemas = usePolled('schemas', 5_000, () => api.get<ListAnswer<SchemaSummary>>(`/schemas?limit=${SHOWN_MAX}`))
  const acting = useActing(() => schemas.askNow())
  const isAdmin = may(role, 'admin')
  const columns: readonly Column<SchemaSummary>[] = [
    { title: 'Schema', kind: 'text', show: nameText },
    { title: 'Versions', kind: 'text', isWide: true, show: ({ versions }) => versions.toReversed().join(', ') },
    { title: 'Topics', kind: 'text', show: topicsText },
    ...(isAdmin
      ? [
          {
            title: '',
            show: ({ name, topics }: SchemaSummary) =>
              topics.length === 0 && (
                <div class="actions">
                  <ConfirmedButton
                    text="Delete"
                    question={`Delete the schema ${name}?`}
                    explanation="All its versions will be deleted. No topic uses it."
                    onConfirmed={() => void acting.act(() => api.remove(`/schemas/${segmentOf(name)}`), `${name} was deleted.`)}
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
        {isAdmin && <SchemaForm api={api} acting={acting} text="Add a schema" />}
      </Title>
      <Outcome of={acting} />
      <Failure of={schemas.failure} />
      {all.length > 0 && (
        <Table
          label="Schemas"
          entries={all}
          keyOf={({ name }) => name}
          columns={columns}
          isMarked={({ problem }) => problem !== undefined}
        />
      )}
      <Beginning of={schemas.value} />
      {schemas.value && all.length === 0 && <p class="empty">There are no schemas, so any payload is accepted.</p>}
    </>
  )
}

const nameText = ({ name, type }: SchemaSummary) => (
  <>
    <a href={linkTo(['schemas', name])}>{name}</a> <span class="muted">{wordsOf(type, SCHEMA_TYPES)}</span>
  </>
)

const topicsText = ({ topics, problem }: SchemaSummary) => (
  <>
    {topics.length === 0 && <span class="muted">none yet</span>}
    {topics.map(({ filter, onInvalid }) => (
      <div key={filter}>
        <code>{filter}</code> <span class="muted">an invalid message {wordsOf(onInvalid, ON_INVALID)}</span>
      </div>
    ))}
    {problem !== undefined && <div class="bad">Not validated: {problem}</div>}
  </>
)
