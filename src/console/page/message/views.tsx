// SPDX-License-Identifier: Apache-2.0
// Lists, creates and deletes the names under which Kafka and RocketMQ clients read MQTT filters.
import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, View } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const POLL_INTERVAL_MS = 5_000

interface ViewsProps extends PageProps {
  readonly title: string
  readonly note: string
  readonly noun: string
  readonly path: string
  /** The page that shows one view. */
  readonly detailPage?: string
}

export const KafkaViewsPage = (props: PageProps) => (
  <Views
    {...props}
    title="Kafka views"
    note="Read-only Kafka topics that show stored MQTT messages"
    noun="view"
    path="/kafka/views"
    detailPage="kafka-topics"
  />
)

export const RocketmqTopicsPage = (props: PageProps) => (
  <Views
    {...props}
    title="RocketMQ topics"
    note="Names for MQTT filters. Any other name is the MQTT topic of that name"
    noun="topic"
    path="/rocketmq/topics"
  />
)

function Views({ api, role, title, note, noun, path, detailPage }: ViewsProps) {
  const polled = usePolled(path, POLL_INTERVAL_MS, () => api.get<ListResponse<View>>(path))
  const actions = useActionRunner(() => polled.refresh())
  const mayChange = hasRole(role, 'admin')
  const views = polled.value?.data
  const create = (fields: FormData): Promise<void> =>
    actions.send(api.send('POST', path, { name: fields.get('name'), filter: fields.get('filter') }), `The ${noun} was created.`)
  const deletion = ({ name }: View) => (
    <ConfirmedButton
      text="Delete"
      question={`Delete the ${noun} ${name}?`}
      explanation="The MQTT messages stay stored."
      api={api}
      actions={actions}
      change={['DELETE', `${path}/${segmentOf(name)}`]}
      notice={`The ${noun} was deleted.`}
    />
  )
  const columns: readonly Column<View>[] = [
    {
      title: 'Name',
      kind: 'name',
      render: ({ name }) => (detailPage === undefined ? name : <a href={linkTo([detailPage, name])}>{name}</a>),
    },
    { title: 'MQTT filter', kind: 'text', render: ({ filter }) => <code>{filter}</code> },
    {
      title: '',
      render: (view) => (view.source === 'file' ? <span class="muted">in the configuration</span> : mayChange && deletion(view)),
    },
  ]
  return (
    <>
      <Title text={title} note={note}>
        {mayChange && (
          <DialogForm text={`Create a ${noun}`} submitLabel="Create" isPrimary onSend={create}>
            <Field name="name" label="Name" placeholder="telemetry" isRequired />
            <Field name="filter" label="MQTT filter" placeholder="sensors/#" note="Matching messages are stored at every QoS" isRequired />
          </DialogForm>
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={polled.failure} />
      {views?.length === 0 && <p class="empty">No MQTT filter has a {noun} yet.</p>}
      {views !== undefined && views.length > 0 && <Table label={title} entries={views} keyOf={({ name }) => name} columns={columns} />}
    </>
  )
}
