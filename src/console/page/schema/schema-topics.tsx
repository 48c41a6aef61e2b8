// SPDX-License-Identifier: Apache-2.0
// Lists and edits a schema's topic bindings. A binding is part of a topic settings entry, which can hold other settings too.
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import { usePolled } from '../../api/polled.ts'
import type { ListAnswer, Role, SchemaTopics, TopicSettings } from '../../api/types.ts'
import type { Acting } from '../../part/act.ts'
import { ConfirmedButton } from '../../part/confirmed-button.tsx'
import { DialogForm, Field, SelectField, textIn } from '../../part/dialog-form.tsx'
import { Failure } from '../../part/failure.tsx'
import { may } from '../page.ts'
import { linkTo } from '../route.ts'
import { ON_INVALID, wordsOf } from './words.ts'

interface SchemaTopicsPanelProps {
  readonly api: AdminApi
  readonly role: Role
  readonly schema: string
  readonly topics: readonly SchemaTopics[]
  readonly acting: Acting
}

export function SchemaTopicsPanel({ api, role, schema, topics, acting }: SchemaTopicsPanelProps) {
  // The key includes the bindings, so a change triggers a reload.
  const settings = usePolled(`schema-topics ${JSON.stringify(topics)}`, 10_000, () => api.get<ListAnswer<TopicSettings>>('/topic-settings'))
  const all = settings.value?.data ?? []
  const change = ({ name, order }: Pick<TopicSettings, 'name' | 'order'>, values: object): Promise<unknown> =>
    api.send('PUT', `/topic-settings/${segmentOf(name)}`, { order, settings: values })
  const bind = (fields: FormData): Promise<unknown> => {
    const filter = textIn(fields, 'filter')
    const known = all.find((one) => one.settings['filter'] === filter)
    const place = known ?? { name: freeName(schema, all), order: 0 }
    const values = { ...known?.settings, filter, schema, on_invalid: fields.get('onInvalid') }
    return acting.send(change(place, values), `Messages on ${filter} are now validated.`)
  }
  /** Removes the binding but keeps the entry's other settings. */
  const release = (one: TopicSettings): Promise<unknown> => {
    const { schema: _, on_invalid: __, ...rest } = one.settings
    return Object.keys(rest).length > 1 ? change(one, rest) : api.remove(`/topic-settings/${segmentOf(one.name)}`)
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
                {own !== undefined && may(role, 'operator') && (
                  <ConfirmedButton
                    text="Remove"
                    question={`Stop validating messages on ${one.filter}?`}
                    explanation="Any payload will be accepted. The schema is kept."
                    onConfirmed={() => void acting.act(() => release(own), `Messages on ${one.filter} are no longer validated.`)}
                  />
                )}
              </li>
            )
          })}
        </ul>
      )}
      <Failure of={settings.failure} />
      {may(role, 'operator') && settings.value && (
        <div class="choices">
          <DialogForm text="Use for topics" send="Use" isMain={topics.length === 0} onSend={bind}>
            <Field
              name="filter"
              label="Topics"
              placeholder="plant/#"
              note="A topic filter. Only the first matching topic settings entry applies, and the configuration file comes last"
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
  readonly topics: SchemaTopics
}

function TopicsText({ schema, topics: { filter, onInvalid } }: TopicsTextProps) {
  const fate = wordsOf(onInvalid, ON_INVALID)
  return (
    <div>
      <code>{filter}</code>
      <div class="muted small">
        An invalid message {onInvalid === 'dead-letter' ? <a href={linkTo(['topics', `$dlq/schema/${schema}`])}>{fate}</a> : fate}
      </div>
    </div>
  )
}

/** Names a new topic settings entry after the schema, with a numeric suffix if that is taken. */
function freeName(schema: string, all: readonly TopicSettings[]): string {
  const base = schema.slice(0, 120)
  const names = [base, ...all.map((_, at) => `${base}-${at + 2}`)]
  return names.find((name) => !all.some((one) => one.name === name)) ?? base
}
