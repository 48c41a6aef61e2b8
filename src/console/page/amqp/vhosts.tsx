// SPDX-License-Identifier: Apache-2.0
// All AMQP virtual hosts.
import type { AmqpVhost } from '../../api/types.ts'
import { formatCount } from '../../component/format.ts'
import type { Column } from '../../component/table.tsx'
import { ResourcePage } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const DELETION = {
  explanation: 'Its queues with all their messages, its exchanges, policies and permissions will be deleted, and its connections closed.',
}
const STATES = { open: '', closed: 'closed: not in amqp.virtual_hosts', deleting: 'being deleted' }

const COLUMNS: readonly Column<AmqpVhost>[] = [
  {
    title: 'Virtual host',
    kind: 'text',
    render: ({ name, state }) => (
      <>
        <a href={linkTo(['queues'], new URLSearchParams({ vhost: name }))}>{name}</a> <span class="muted">{STATES[state]}</span>
      </>
    ),
  },
  { title: 'Queues', kind: 'number', isWide: true, render: ({ queues }) => formatCount(queues) },
  { title: 'Default queue type', isWide: true, render: ({ defaultQueueType }) => defaultQueueType },
  { title: 'Tags', kind: 'text', isWide: true, render: ({ tags }) => tags.join(', ') },
  { title: 'Description', kind: 'text', render: ({ description }) => description },
]

export const VhostsPage = (props: PageProps) => (
  <ResourcePage
    {...props}
    resource="vhosts"
    title="Virtual hosts"
    note="Each has its own queues, exchanges, policies and permissions"
    columns={COLUMNS}
    form={{ footer: ({ stored }) => stored['state'] === 'closed' && <p class="notice warn">Saving opens this virtual host again.</p> }}
    addition={{ text: 'Create a virtual host', submitLabel: 'Create' }}
    deletion={({ configured }) => (configured ? undefined : DELETION)}
  />
)
