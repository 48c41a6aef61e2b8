// SPDX-License-Identifier: Apache-2.0
// Detail page of an MQTT client: connection, session and subscriptions, with actions to disconnect it or end its session.
import { segmentOf } from '../../api/admin-api.ts'
import type { Client, PageResponse, SessionDetail, Subscription } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCappedCount, formatCount, formatDuration, formatRate, formatSince, formatTime } from '../../component/format.ts'
import { PropertyList } from '../../component/property-list.tsx'
import { Outcome } from '../../component/title.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { BanButton } from './ban-button.tsx'
import { ClientQuestion } from './findings.tsx'
import { QueuedMessages } from './queued-messages.tsx'
import { optionsOf } from './subscriptions.tsx'

/** The Session Expiry Interval of a session that never expires (MQTT 5.0, 3.1.2.11.2). */
const EXPIRY_NEVER = 0xffffffff

const SESSION_STAYS = 'Its persistent session is kept, including subscriptions and queued messages.'

export function ClientPage({ api, name: clientId, role, route }: PageProps & { readonly name: string }) {
  const name = segmentOf(clientId)
  const client = usePolled(`client ${name}`, 2000, async () => (await api.find<Client>(`/clients/${name}`)) ?? null)
  const session = usePolled(`session ${name}`, 5000, async () => (await api.find<SessionDetail>(`/sessions/${name}`)) ?? null)
  const subscriptions = usePolled(`subscriptions ${name}`, 5000, () =>
    api.get<PageResponse<Subscription>>(`/subscriptions?clientId=${encodeURIComponent(clientId)}`),
  )
  const editor = useEditor({ api, role }, () => {
    for (const polled of [client, session, subscriptions]) polled.refresh()
  })
  const { actions } = editor
  const isConnected = client.value !== undefined && client.value !== null
  const isPersistent = client.value?.sessionExpiry !== 0
  const isGone = client.value === null && session.value === null
  return (
    <>
      <p class="way">
        <a href={linkTo(['clients'])}>Clients</a>
      </p>
      <div class="title">
        <h1>{clientId}</h1>
        {client.value !== undefined && (
          <span class={`pill ${isConnected ? 'good' : ''}`}>{isConnected ? 'Connected' : 'Not connected'}</span>
        )}
        {hasRole(role, 'operator') && (
          <div class="actions">
            <a class="button" href={linkTo(['trace'], new URLSearchParams({ clientId }))}>
              Trace
            </a>
            {isConnected && (
              <ConfirmedButton
                text="Disconnect"
                question={`Disconnect ${clientId}?`}
                explanation={isPersistent ? SESSION_STAYS : 'Its session ends with the connection.'}
                api={api}
                actions={actions}
                change={['DELETE', `/clients/${name}`]}
                notice="Disconnected. Most clients reconnect automatically."
              />
            )}
            <BanButton editor={editor} client={client.value ?? { clientId }} />
            {session.value && isPersistent && (
              <ConfirmedButton
                text="End session"
                question={`End the session of ${clientId}?`}
                explanation="Its subscriptions and queued messages will be discarded."
                api={api}
                actions={actions}
                change={['DELETE', `/sessions/${name}`]}
                notice="The session was ended."
              />
            )}
          </div>
        )}
      </div>
      <Outcome of={actions} />
      <Failure of={client.failure ?? session.failure ?? subscriptions.failure} />
      {isGone && <Absent clientId={clientId} />}
      <div class="columns">
        {client.value && <Connection client={client.value} />}
        <div class="stack">
          {session.value && <Session session={session.value} />}
          {subscriptions.value && !isGone && <Subscriptions page={subscriptions.value} />}
        </div>
      </div>
      <ClientQuestion api={api} clientId={clientId} protocol={isGone ? undefined : 'mqtt'} />
      {(session.value?.waiting.messages ?? 0) > 0 && <QueuedMessages api={api} route={route} clientId={clientId} />}
    </>
  )
}

const Absent = ({ clientId }: { readonly clientId: string }) => (
  <p class="empty">
    No MQTT client with this id is connected, and it has no session.{' '}
    <a href={linkTo(['clients'], new URLSearchParams({ text: clientId }))}>Search all protocols</a>
  </p>
)

const Connection = ({ client }: { readonly client: Client }) => (
  <section class="panel">
    <h2>Connection</h2>
    <PropertyList
      rows={[
        ['User', client.username ?? 'none'],
        ['Address', client.address],
        ['Node', String(client.node)],
        ['Listener', client.listener],
        ['Protocol', client.protocol],
        ['Connected for', formatSince(client.connectedAt), `since ${formatTime(client.connectedAt)}`],
        ['Keep alive', client.keepAlive === 0 ? 'none' : formatDuration(client.keepAlive)],
        ['Messages in', formatCount(client.messages.received), trafficText(client, 'received')],
        ['Messages out', formatCount(client.messages.sent), trafficText(client, 'sent')],
        ['Unacknowledged', formatCount(client.inFlight.out), 'by the client'],
        ['Session expiry', expiryText(client.sessionExpiry)],
      ]}
    />
  </section>
)

const trafficText = ({ messages, bytes }: Client, direction: 'sent' | 'received'): string =>
  `in total, ${formatRate(messages[`${direction}Rate`])}/s now; ${formatBytes(bytes[direction])}`

const expiryText = (seconds: number): string =>
  seconds === 0 ? 'on disconnect' : seconds === EXPIRY_NEVER ? 'never' : formatDuration(seconds)

const Session = ({ session }: { readonly session: SessionDetail }) => (
  <section class="panel">
    <h2>Session</h2>
    <PropertyList
      rows={[
        ...(session.disconnectedAt === undefined ? [] : [['Offline for', formatSince(session.disconnectedAt)] as const]),
        ...(session.expiresAt === undefined ? [] : [['Expires', formatTime(session.expiresAt)] as const]),
        // The backlog is only counted for persistent sessions.
        ...(session.expiry === 0 ? [] : [['Backlog', formatCappedCount(session.waiting), 'QoS 1 and 2 messages'] as const]),
        ...(session.connected ? [] : [['Unacknowledged', formatCount(session.inFlight), 'to resend on reconnect'] as const]),
        ['Will message', session.hasWill ? 'yes' : 'no'],
      ]}
    />
  </section>
)

const Subscriptions = ({ page }: { readonly page: PageResponse<Subscription> }) => (
  <section class="panel">
    <h2>Subscriptions</h2>
    <ul class="filters">
      {page.data.map((subscription) => (
        <li key={subscription.filter}>
          <code>{subscription.filter}</code>
          <span class="muted">
            QoS {subscription.qos}
            {optionsOf(subscription) !== '' && `, ${optionsOf(subscription)}`}
          </span>
        </li>
      ))}
      {page.data.length === 0 && <li class="muted">None.</li>}
      {page.meta.next !== undefined && <li class="muted">Showing the first {page.data.length}.</li>}
    </ul>
  </section>
)
