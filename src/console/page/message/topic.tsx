// SPDX-License-Identifier: Apache-2.0
// Detail page of a topic: storage use, a message browser, effective settings and a publish form.

import { segmentOf } from '../../api/admin-api.ts'
import type { KafkaTopic, ListResponse, MeasuredTopic } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { CheckField, DialogForm, Field, SelectField, TextAreaField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCappedCount } from '../../component/format.ts'
import { Outcome, Tabs, tabIn } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { PlacementLink } from '../cluster/placement.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { MessagesDownload } from './downloads.tsx'
import { MessageBrowser } from './message-browser.tsx'
import { totalText, useTopicSizes } from './stored-sizes.tsx'
import { KafkaTestMessage } from './test-message.tsx'
import { EXPLANATION_TAB, TopicExplanationTables } from './topic-explanation.tsx'

const TABS = [['messages', 'Messages'], EXPLANATION_TAB] as const

export function TopicPage({ api, role, route, name: topic }: PageProps & { readonly name: string }) {
  const name = segmentOf(topic)
  const isFilter = /[+#]/.test(topic)
  const measured = usePolled(`topic ${name}`, 5000, async () =>
    isFilter ? undefined : ((await api.find<ListResponse<MeasuredTopic>>(`/topics/${name}`)) ?? null),
  )
  // Kafka consumers read only the partitions, which an MQTT message of the same topic does not enter. A view has none of its own.
  const kafka = usePolled(`kafka topic ${name}`, 5000, async () => {
    const found = await api.find<KafkaTopic>(`/kafka/topics/${name}`)
    return found !== undefined && found.filter === undefined ? found : null
  })
  const actions = useActionRunner(() => measured.refresh())
  const stored = measured.value?.data ?? []
  const publish = (fields: FormData): Promise<unknown> =>
    actions.send(api.apply('POST', '/publish', messageIn(fields, topic)), 'The message was published.')
  return (
    <>
      <p class="way">
        <a href={linkTo(['topics'])}>Topics</a>
      </p>
      <div class="title">
        <h1>{topic}</h1>
        {isFilter ? (
          <FilterSize api={api} filter={topic} />
        ) : (
          <span class="muted">{stored.length > 0 ? sizeText(stored) : measured.value === null && 'Nothing is stored'}</span>
        )}
        <div class="actions">
          <a class="button" href={linkTo(['subscriptions'], new URLSearchParams({ text: topic }))}>
            Subscribers
          </a>
          {kafka.value && (
            <a class="button" href={linkTo(['kafka-topics', topic])}>
              Kafka topic
            </a>
          )}
          {api.tenant === undefined && <PlacementLink protocol={kafka.value ? 'kafka' : 'mqtt'} name={topic} />}
          <MessagesDownload api={api} actions={actions} of={{ topic }} />
          {hasRole(role, 'operator') && (
            <>
              {kafka.value && <KafkaTestMessage api={api} actions={actions} topic={kafka.value} text="Publish" />}
              {kafka.value === null && <PublishForm onSend={publish} />}
              {stored.some(({ partition }) => partition === undefined) && (
                <ConfirmedButton
                  text="Delete messages"
                  question={`Delete all stored messages of ${topic}?`}
                  explanation="Undelivered messages will be lost. The retained message is kept."
                  api={api}
                  actions={actions}
                  change={['DELETE', `/topics/${name}`]}
                  notice="The messages were deleted."
                />
              )}
            </>
          )}
        </div>
      </div>
      <Outcome of={actions} />
      <Failure of={measured.failure ?? kafka.failure} />
      <Tabs path={route.path} params={route.query} tabs={TABS} />
      {tabIn(route.query, TABS) === 'retention' ? (
        <TopicExplanationTables api={api} topic={topic} />
      ) : (
        <MessageBrowser api={api} topic={topic} route={route} />
      )}
    </>
  )
}

const PublishForm = ({ onSend }: { readonly onSend: (fields: FormData) => Promise<unknown> }) => (
  <DialogForm text="Publish" submitLabel="Publish" isPrimary onSend={onSend}>
    <TextAreaField name="payload" label="Payload" rows={5} />
    <SelectField name="qos" label="QoS" value="1" options={QOS} />
    <Field name="expiry" label="Message expiry (seconds)" type="number" />
    <CheckField name="retain" label="Retain" />
  </DialogForm>
)

function FilterSize({ api, filter }: Pick<PageProps, 'api'> & { readonly filter: string }) {
  const { value } = useTopicSizes(api, filter)
  return <a href={linkTo(['topics'], new URLSearchParams({ show: 'sizes', text: filter }))}>{value ? totalText(value) : 'Stored size'}</a>
}

/** The totals over all logs and partitions that hold the topic. */
function sizeText(parts: readonly MeasuredTopic[]): string {
  const sum = (unit: 'messages' | 'bytes'): number => parts.reduce((total, { stored }) => total + stored[unit], 0)
  const count = formatCappedCount({ messages: sum('messages'), isMore: parts.some(({ stored }) => stored.isMore) })
  const storages = [...new Set(parts.map(({ storage }) => storage))]
  return `${count} ${count === '1' ? 'message' : 'messages'}, ${formatBytes(sum('bytes'))}, in ${storages.join(' and ')}`
}

const messageIn = (fields: FormData, topic: string): object => ({
  topic,
  payload: String(fields.get('payload')),
  qos: Number(fields.get('qos')),
  retain: fields.has('retain'),
  ...(textIn(fields, 'expiry') !== undefined && { expiry: Number(textIn(fields, 'expiry')) }),
})

export const QOS = [
  ['0', '0, at most once'],
  ['1', '1, at least once'],
  ['2', '2, exactly once'],
] as const
