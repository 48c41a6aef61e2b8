// SPDX-License-Identifier: Apache-2.0
// The bindings to a queue or from an exchange.
import { queryOf } from '../../api/admin-api.ts'
import type { AmqpBinding } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { ArgumentsField, argumentsIn, argumentsText } from './arguments.tsx'
import { resourceLink, resourceOf } from './vhost.tsx'

const DESTINATION_TYPES = [
  ['queue', 'Queue'],
  ['exchange', 'Exchange'],
] as const

const SOURCE_COLUMN: Column<AmqpBinding> = {
  title: 'Exchange',
  render: ({ vhost, source }) => <a href={resourceLink('exchanges', { vhost, name: source })}>{source}</a>,
}
const DESTINATION_COLUMN: Column<AmqpBinding> = {
  title: 'Destination',
  render: ({ vhost, destination, destinationType }) => (
    <>
      <a href={resourceLink(`${destinationType}s`, { vhost, name: destination })}>{destination}</a>{' '}
      <span class="muted">{destinationType}</span>
    </>
  ),
}
const MATCH_COLUMNS: readonly Column<AmqpBinding>[] = [
  { title: 'Routing key', kind: 'text', render: ({ routingKey }) => <code>{routingKey}</code> },
  { title: 'Arguments', kind: 'text', render: (binding) => argumentsText(binding.arguments) },
]

interface BindingsProps extends Pick<PageProps, 'api' | 'role' | 'route'> {
  /** Which end of the bindings the page's resource is. */
  readonly side: 'queue' | 'source'
}

export function Bindings({ api, role, route, side }: BindingsProps) {
  const { vhost, name } = resourceOf(route)
  const page = usePagedList<AmqpBinding>(api, '/amqp/bindings', { vhost, [side]: name }, route.query)
  const actions = useActionRunner(page.refresh)
  const bind = (fields: FormData): Promise<void> => {
    const other = textIn(fields, 'other')
    const ends = side === 'queue' ? { source: other, destination: name } : { source: name, destination: other }
    const body = { ...ends, destinationType: textIn(fields, 'type'), routingKey: textIn(fields, 'key'), arguments: argumentsIn(fields) }
    return actions.send(api.send('POST', `/amqp/bindings${queryOf({ vhost })}`, body), 'The binding was added.')
  }
  const unbindColumn: Column<AmqpBinding> = {
    title: '',
    render: ({ vhost: _, ...binding }) => (
      <ConfirmedButton
        text="Unbind"
        question={`Unbind ${binding.destination} from ${binding.source}?`}
        explanation="Messages that were already routed are not affected."
        api={api}
        actions={actions}
        change={['POST', `/amqp/bindings/delete${queryOf({ vhost })}`, binding]}
        notice="The binding was deleted."
      />
    ),
  }
  const mayChange = hasRole(role, 'operator')
  return (
    <>
      {mayChange && <BindForm side={side} onSend={bind} />}
      <Outcome of={actions} />
      <List
        label="Bindings"
        page={page}
        keyOf={(binding) => JSON.stringify(binding)}
        columns={[side === 'queue' ? SOURCE_COLUMN : DESTINATION_COLUMN, ...MATCH_COLUMNS, ...(mayChange ? [unbindColumn] : [])]}
        empty={side === 'queue' ? 'Only the default exchange routes to this queue.' : 'The exchange has no bindings.'}
        path={route.path}
        params={route.query}
      />
    </>
  )
}

const BindForm = ({ side, onSend }: Pick<BindingsProps, 'side'> & { readonly onSend: (fields: FormData) => Promise<void> }) => (
  <div>
    <DialogForm text="Add a binding" submitLabel="Bind" onSend={onSend}>
      {side === 'source' && <SelectField name="type" label="Route to" options={DESTINATION_TYPES} />}
      <Field name="other" label={side === 'queue' ? 'Exchange' : 'Name'} isRequired />
      <Field name="key" label="Routing key" placeholder="order.*" />
      <ArgumentsField example="x-match=any" />
    </DialogForm>
  </div>
)
