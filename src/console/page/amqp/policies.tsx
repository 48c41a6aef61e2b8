// SPDX-License-Identifier: Apache-2.0
// All AMQP policies and operator policies.
import { queryOf, segmentOf } from '../../api/admin-api.ts'
import type { AmqpPolicy } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { CheckField, DialogForm, Field, SelectField, TextAreaField, textIn } from '../../component/dialog-form.tsx'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { argumentsIn, argumentsLines, argumentsText } from './arguments.tsx'
import { useVhosts, VhostField, VhostFilter, vhostColumns } from './vhost.tsx'

type Identity = Pick<AmqpPolicy, 'vhost' | 'name' | 'operator'>

const APPLY_TO = {
  all: 'All',
  queues: 'Queues and streams',
  classic_queues: 'Classic queues',
  quorum_queues: 'Quorum queues',
  streams: 'Streams',
  exchanges: 'Exchanges',
} satisfies Record<AmqpPolicy['applyTo'], string>

const NAME_COLUMN: Column<AmqpPolicy> = {
  title: 'Policy',
  kind: 'text',
  render: ({ name, operator }) => (
    <>
      {name} {operator && <span class="muted">operator</span>}
    </>
  ),
}
const COLUMNS: readonly Column<AmqpPolicy>[] = [
  { title: 'Pattern', kind: 'text', render: ({ pattern }) => <code>{pattern}</code> },
  { title: 'Applies to', isWide: true, render: ({ applyTo }) => APPLY_TO[applyTo] },
  { title: 'Priority', kind: 'number', isWide: true, render: ({ priority }) => String(priority) },
  { title: 'Definition', kind: 'text', render: ({ definition }) => <code>{argumentsText(definition)}</code> },
]

const pathOf = ({ vhost, name, operator }: Identity): string =>
  `/amqp/policies/${segmentOf(name)}${queryOf({ vhost, operator: String(operator) })}`

export function PoliciesPage({ api, role, route }: PageProps) {
  const { path, query } = route
  const vhosts = useVhosts(api)
  const page = usePagedList<AmqpPolicy>(api, '/amqp/policies', { vhost: query.get('vhost') ?? undefined }, query)
  const actions = useActionRunner(page.refresh)
  const canChange = hasRole(role, 'operator')
  const save = (policy: Identity, fields: FormData): Promise<unknown> => {
    const body = {
      pattern: fields.get('pattern'),
      applyTo: fields.get('applyTo'),
      priority: Number(textIn(fields, 'priority') ?? 0),
      definition: argumentsIn(fields),
    }
    return actions.send(api.send('PUT', pathOf(policy), body), `Policy ${policy.name} was saved.`)
  }
  const create = async (fields: FormData): Promise<unknown> => {
    const policy = { vhost: String(fields.get('vhost')), name: textIn(fields, 'name') ?? '', operator: fields.has('operator') }
    await requireUnusedName(api, `The policy '${policy.name}'`, { path: pathOf(policy) })
    return save(policy, fields)
  }
  const buttons: Column<AmqpPolicy> = {
    title: '',
    render: (policy) => (
      <div class="line">
        <DialogForm text="Edit" submitLabel="Save" onSend={(fields) => save(policy, fields)}>
          <PolicyFields policy={policy} />
        </DialogForm>
        <ConfirmedButton
          text="Delete"
          question={`Delete the policy ${policy.name}?`}
          explanation="Its queues and exchanges get the next matching policy, if there is one."
          api={api}
          actions={actions}
          change={['DELETE', pathOf(policy)]}
          notice={`Policy ${policy.name} was deleted.`}
        />
      </div>
    ),
  }
  return (
    <>
      <Title text="Policies" note="The matching policy with the highest priority applies">
        <VhostFilter vhosts={vhosts} route={route} />
        {canChange && (
          <DialogForm text="Add a policy" submitLabel="Save" isPrimary onSend={create}>
            <VhostField vhosts={vhosts} route={route} />
            <Field name="name" label="Name" isRequired />
            <PolicyFields />
            <CheckField name="operator" label="Operator policy: caps the other limits" />
          </DialogForm>
        )}
      </Title>
      <Outcome of={actions} />
      <List<AmqpPolicy>
        label="Policies"
        page={page}
        keyOf={pathOf}
        columns={[NAME_COLUMN, ...vhostColumns(vhosts), ...COLUMNS, ...(canChange ? [buttons] : [])]}
        empty="There are no policies."
        path={path}
        params={query}
      />
    </>
  )
}

const PolicyFields = ({ policy }: { readonly policy?: AmqpPolicy }) => (
  <>
    <Field
      name="pattern"
      label="Pattern"
      value={policy?.pattern ?? ''}
      placeholder="^orders\."
      note="A regular expression for the names. Empty: all"
    />
    <SelectField name="applyTo" label="Applies to" options={Object.entries(APPLY_TO)} value={policy?.applyTo ?? 'all'} />
    <Field name="priority" label="Priority" type="number" value={String(policy?.priority ?? 0)} />
    <TextAreaField
      name="settings"
      label="Definition"
      rows={3}
      value={argumentsLines(policy?.definition ?? {})}
      placeholder={'max-length=100000\ndead-letter-exchange=dead'}
      note="One key=value per line. A lower length limit drops the oldest messages at once"
      isRequired
    />
  </>
)
