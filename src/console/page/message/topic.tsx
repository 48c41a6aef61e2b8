// SPDX-License-Identifier: Apache-2.0
// Detail page of a topic: storage use, a message browser, effective settings and a publish form.

import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, MeasuredTopic } from '../../api/types.ts'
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
import { MessageBrowser } from './message-browser.tsx'
import { EXPLANATION_TAB, TopicExplanationTables } from './topic-explanation.tsx'

const TABS = [['messages', 'Messages'], EXPLANATION_TAB] as const

export function TopicPage({ api, role, route, name: topic }: PageProps & { readonly name: string }) {
  const name = segmentOf(topic)
  const measured = usePolled(`topic ${name}`, 5000, async () => (await api.find<ListResponse<MeasuredTopic>>(`/topics/${name}`)) ?? null)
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
        <span class="muted">
          {stored.length > 0
            ? stored
                .map(
                  ({ stored: { messages, isMore, bytes }, storage }) =>
                    `${formatCappedCount({ messages, isMore })} messages, ${formatBytes(bytes)}, in ${storage}`,
                )
                .join('; ')
            : measured.value === null && 'Nothing is stored'}
        </span>
        <div class="actions">
          <a class="button" href={linkTo(['subscriptions'], new URLSearchParams({ text: topic }))}>
            Subscribers
          </a>
          {api.tenant === undefined && <PlacementLink protocol="mqtt" name={topic} />}
          {hasRole(role, 'operator') && (
            <>
              <DialogForm text="Publish" submitLabel="Publish" isPrimary onSend={publish}>
                <TextAreaField name="payload" label="Payload" rows={5} />
                <SelectField name="qos" label="QoS" value="1" options={QOS} />
                <Field name="expiry" label="Message expiry (seconds)" type="number" />
                <CheckField name="retain" label="Retain" />
              </DialogForm>
              {stored.length > 0 && (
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
      <Failure of={measured.failure} />
      <Tabs path={route.path} params={route.query} tabs={TABS} />
      {tabIn(route.query, TABS) === 'retention' ? (
        <TopicExplanationTables api={api} topic={topic} />
      ) : (
        <MessageBrowser api={api} topic={topic} route={route} />
      )}
    </>
  )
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
