// SPDX-License-Identifier: Apache-2.0
// The bindings to a queue or from an exchange.
import type { AmqpBinding } from '../../api/types.ts'
import type { Column } from '../../component/table.tsx'
import { ResourcePage, summaryOf } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'
import { resourceLink, resourceOf } from './vhost.tsx'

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
  { title: 'Arguments', kind: 'text', render: (binding) => summaryOf(binding.arguments) },
]

interface BindingsProps extends Pick<PageProps, 'api' | 'role' | 'route'> {
  /** Which end of the bindings the page's resource is. */
  readonly side: 'queue' | 'source'
}

export function Bindings({ side, ...props }: BindingsProps) {
  const { vhost, name } = resourceOf(props.route)
  const preset = side === 'queue' ? { vhost, destination: name, destinationType: 'queue' } : { vhost, source: name }
  return (
    <ResourcePage<AmqpBinding>
      {...props}
      resource="bindings"
      title="Bindings"
      isTab
      filter={{ vhost, [side]: name }}
      columns={[side === 'queue' ? SOURCE_COLUMN : DESTINATION_COLUMN, ...MATCH_COLUMNS]}
      empty={side === 'queue' ? 'Only the default exchange routes to this queue.' : 'The exchange has no bindings.'}
      addition={{
        text: 'Add a binding',
        submitLabel: 'Bind',
        isPrimary: false,
        preset,
        hidden: Object.keys(preset),
        notice: () => 'The binding was added.',
      }}
      deletion={({ source, destination }) => ({
        text: 'Unbind',
        question: `Unbind ${destination} from ${source}?`,
        explanation: 'Messages that were already routed are not affected.',
        notice: 'The binding was deleted.',
      })}
    />
  )
}
