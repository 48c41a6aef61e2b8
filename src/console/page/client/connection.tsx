// SPDX-License-Identifier: Apache-2.0
// Detail page of a Kafka, AMQP or RocketMQ connection: its traffic and what it consumes, with actions to trace, disconnect or ban it.
import { segmentOf } from '../../api/admin-api.ts'
import type { Connection, ConnectionDetail } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount, formatSince, formatTime } from '../../component/format.ts'
import { PropertyList } from '../../component/property-list.tsx'
import { protocolLabel } from '../../component/protocol.ts'
import { Outcome, Title } from '../../component/title.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import { resourceLink } from '../amqp/vhost.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { BanButton } from './ban-button.tsx'
import { ClientQuestion } from './findings.tsx'

const POLL_INTERVAL_MS = 3_000
const PAUSES = {
  rate: 'it exceeds a rate limit',
  disk: 'the node is low on disk space',
  memory: 'the node is low on memory',
  quota: 'its tenant has used up its storage quota',
  backlog: 'earlier messages are still being stored',
} as const

export const nameOf = ({ id, clientId, clientIds }: Connection): string => clientIds?.join(', ') ?? (clientId || `Connection ${id}`)

export function ConnectionPage({ api, role, name: id }: PageProps & { readonly name: string }) {
  const path = `/connections/${segmentOf(id)}`
  const polled = usePolled(path, POLL_INTERVAL_MS, async () => (await api.find<ConnectionDetail>(path)) ?? null)
  const editor = useEditor({ api, role }, polled.refresh)
  const { actions } = editor
  const connection = polled.value
  return (
    <>
      <p class="way">
        <a href={linkTo(['clients'])}>Clients</a>
      </p>
      <Title text={connection ? nameOf(connection) : `Connection ${id}`} note={connection && protocolLabel(connection.protocol)}>
        {connection && hasRole(role, 'operator') && (
          <>
            <a class="button" href={linkTo(['trace'], new URLSearchParams(traceTarget(connection)))}>
              Trace
            </a>
            <ConfirmedButton
              text="Disconnect"
              question={`Disconnect ${nameOf(connection)}?`}
              explanation="Only this connection is closed. Unacknowledged messages will be delivered again."
              api={api}
              actions={actions}
              change={['DELETE', path]}
              notice="Disconnected. Most clients reconnect automatically."
            />
            <BanButton editor={editor} client={connection} />
          </>
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={polled.failure} />
      {connection === null && <p class="empty">This connection is closed. A client that reconnects gets a new one.</p>}
      {connection?.paused && <p class="notice">The client's publishes are paused, because {PAUSES[connection.paused]}.</p>}
      {connection && (
        <>
          <div class="columns">
            <Properties {...connection} />
            <Subscriptions {...connection} />
          </div>
          <ClientQuestion api={api} clientId={id} protocol={connection.protocol} />
        </>
      )}
    </>
  )
}

/** A client id also covers the client's other and later connections. */
const traceTarget = ({ protocol, clientId, clientIds, address }: Connection): Record<string, string> =>
  clientId && clientIds === undefined ? { clientId, protocol } : { address, protocol }

function Properties({ id, username, address, node, listener, library, vhost, connectedAt, messages, bytes }: ConnectionDetail) {
  const rows = [
    ['Id', id],
    ['User', username ?? 'none'],
    ['Address', address],
    ['Node', String(node)],
    ['Listener', listener],
    ['Virtual host', vhost],
    ['Library', library],
    ['Connected for', formatSince(connectedAt), `since ${formatTime(connectedAt)}`],
    ['Messages in', messages && formatCount(messages.received), `in total; ${formatBytes(bytes?.received ?? 0)}`],
    ['Messages out', messages && formatCount(messages.sent), `in total; ${formatBytes(bytes?.sent ?? 0)}`],
  ] as const
  return (
    <section class="panel">
      <h2>Connection</h2>
      <PropertyList rows={rows.filter(([, value]) => value !== undefined)} />
    </section>
  )
}

function Subscriptions({ protocol, vhost, subscriptions }: ConnectionDetail) {
  const linkOf = (name: string): string =>
    vhost === undefined ? linkTo([protocol === 'kafka' ? 'kafka-topics' : 'topics', name]) : resourceLink('queues', { vhost, name })
  return (
    <section class="panel" aria-label="Consumes">
      <h2>Consumes</h2>
      <ul class="filters">
        {subscriptions?.map(({ name, group, state }, at) => (
          <li key={at}>
            <a href={linkOf(name)}>{name}</a>
            <span class="muted">
              {group !== undefined && (
                <>
                  group <a href={linkTo([`${protocol}-groups`, group])}>{group}</a>,{' '}
                </>
              )}
              {state}
            </span>
          </li>
        ))}
        {subscriptions === undefined && <li class="muted">Not available for this connection.</li>}
        {subscriptions?.length === 0 && (
          <li class="muted">{protocol === 'amqp' ? 'No consumers.' : 'No subscriptions in a consumer group.'}</li>
        )}
      </ul>
    </section>
  )
}
