// SPDX-License-Identifier: Apache-2.0
// Lists payload schemas and the topics that use them.
import type { ListResponse, SchemaSummary } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { SHOWN_MAX, TruncationNotice } from '../../component/truncation-notice.tsx'
import { DeleteButton, ResourceForm } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { labelOf, ON_INVALID, SCHEMA_TYPES } from './labels.ts'
import { SchemaForm } from './schema-form.tsx'

const DELETION = {
  explanation: 'No topic is validated by it. Consumers can still fetch its versions by id, until robustmq ctl schemas delete erases them.',
  options: { keepIds: true },
}

export function SchemasPage({ api, role }: PageProps) {
  const schemas = usePolled('schemas', 5_000, () => api.get<ListResponse<SchemaSummary>>(`/schemas?limit=${SHOWN_MAX}`))
  const editor = useEditor({ api, role }, schemas.refresh)
  const columns: readonly Column<SchemaSummary>[] = [
    { title: 'Schema', kind: 'text', render: nameText },
    { title: 'Versions', kind: 'text', isWide: true, render: ({ versions }) => versions.toReversed().join(', ') },
    { title: 'Topics', kind: 'text', render: topicsText },
    {
      title: '',
      render: (schema) => schema.topics.length === 0 && <DeleteButton {...DELETION} editor={editor} resource="schemas" item={schema} />,
    },
  ]
  const all = schemas.value?.data ?? []
  return (
    <>
      <Title text="Schemas" note="Validate message payloads">
        <ResourceForm editor={editor} resource="schema-registry" item={{}} text="Defaults" notice={() => 'The defaults were saved.'} />
        <SchemaForm editor={editor} />
      </Title>
      <Outcome of={editor.actions} />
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
