// SPDX-License-Identifier: Apache-2.0
// Lists and edits a schema's topic bindings. A binding is part of a topic settings entry, which can hold other settings too.
import { type AdminApi, type Change, segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, Role, SchemaBinding, TopicSettings } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { hasRole } from '../page.ts'
import { linkTo } from '../route.ts'
import { labelOf, ON_INVALID } from './labels.ts'

interface SchemaTopicsPanelProps {
  readonly api: AdminApi
  readonly role: Role
  readonly schema: string
  readonly topics: readonly SchemaBinding[]
  readonly actions: ActionRunner
}

const pathOf = (name: string): string => `/topic-settings/${segmentOf(name)}`

export function SchemaTopicsPanel({ api, role, schema, topics, actions }: SchemaTopicsPanelProps) {
  // The key includes the bindings, so a change triggers a reload.
  const settings = usePolled(`schema-topics ${JSON.stringify(topics)}`, 10_000, () =>
    api.get<ListResponse<TopicSettings>>('/topic-settings'),
  )
  const all = settings.value?.data ?? []
  const bind = async (fields: FormData): Promise<unknown> => {
    // An outdated list could offer the name of another entry.
    const { data: current } = await api.get<ListResponse<TopicSettings>>('/topic-settings')
    const filter = textIn(fields, 'filter')
    const known = current.find((one) => one.settings['filter'] === filter)
    const path = pathOf(known?.name ?? unusedName(schema, current))
    const { condition } = known === undefined ? ({ condition: { 'if-none-match': '*' } } as const) : await api.read(path)
    const body = { settings: { filter, schema, on_invalid: fields.get('onInvalid') } }
    return actions.send(api.send('PATCH', path, body, condition), `Messages on ${filter} are now validated.`)
  }
  /** Removes the binding but keeps the entry's other settings, also those that were added since the list was loaded. */
  const unbind = async ({ name }: TopicSettings): Promise<Change> => {
    const { item, condition } = await api.read(pathOf(name))
    const hasOthers = Object.keys(item['settings'] ?? {}).some((key) => !['filter', 'inherit', 'schema', 'on_invalid'].includes(key))
    return hasOthers
      ? ['PATCH', pathOf(name), { settings: { schema: null, on_invalid: null } }, condition]
      : ['DELETE', pathOf(name), undefined, condition]
  }
  return (
    <section class="panel">
      <h2>Topics</h2>
      {topics.length === 0 && <p class="muted">No topic uses this schema yet.</p>}
      {topics.length > 0 && (
        <ul class="filters" aria-label="Topics">
          {topics.map((one) => {
            const own = all.find(({ settings: { filter, schema: its } }) => filter === one.filter && its === schema)
            return (
              <li key={one.filter}>
                <TopicsText schema={schema} topics={one} />
                {own === undefined && settings.value && <span class="muted small">in the configuration file</span>}
                {own !== undefined && hasRole(role, 'operator') && (
                  <ConfirmedButton
                    text="Remove"
                    question={`Stop validating messages on ${one.filter}?`}
                    explanation="Any payload will be accepted, unless other settings name a schema. The schema is kept."
                    api={api}
                    actions={actions}
                    change={() => unbind(own)}
                    notice={`Messages on ${one.filter} are no longer validated.`}
                  />
                )}
              </li>
            )
          })}
        </ul>
      )}
      <Failure of={settings.failure} />
      {hasRole(role, 'operator') && settings.value && (
        <div class="choices">
          <DialogForm text="Use for topics" submitLabel="Use" isPrimary={topics.length === 0} onSend={bind}>
            <Field
              name="filter"
              label="Topics"
              placeholder="plant/#"
              note="A topic filter. These topics keep their other settings"
              isRequired
            />
            <SelectField name="onInvalid" label="An invalid message" options={ON_INVALID} />
          </DialogForm>
        </div>
      )}
    </section>
  )
}

interface TopicsTextProps {
  readonly schema: string
  readonly topics: SchemaBinding
}

function TopicsText({ schema, topics: { filter, onInvalid } }: TopicsTextProps) {
  const policy = labelOf(onInvalid, ON_INVALID)
  return (
    <div>
      <code>{filter}</code>
      <div class="muted small">
        An invalid message {onInvalid === 'dead-letter' ? <a href={linkTo(['topics', `$dlq/schema/${schema}`])}>{policy}</a> : policy}
      </div>
    </div>
  )
}

/** Names a new topic settings entry after the schema, with a numeric suffix if that is taken. */
function unusedName(schema: string, all: readonly TopicSettings[]): string {
  const base = schema.slice(0, 120)
  const names = [base, ...all.map((_, at) => `${base}-${at + 2}`)]
  return names.find((name) => !all.some((one) => one.name === name)) ?? base
}
