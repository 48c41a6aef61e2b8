// SPDX-License-Identifier: Apache-2.0
// An in-browser MQTT client for testing subscriptions, publishing and permissions.
import type { IPublishPacket, MqttClient } from 'mqtt'
import type { TargetedSubmitEvent } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { AdminApi } from '../../api/admin-api.ts'
import { connectMqtt } from '../../api/mqtt-connection.ts'
import type { NodeStatus, Payload } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { CheckField, Field, SelectField, TextAreaField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatClock } from '../../component/format.ts'
import { PayloadLine } from '../../component/payload.tsx'
import { Title } from '../../component/title.tsx'
import { QOS } from '../message/topic.tsx'
import { hasRole, type PageProps } from '../page.ts'

interface Received extends Pick<IPublishPacket, 'topic' | 'qos' | 'retain'> {
  readonly payload: Payload
  readonly number: number
  readonly time: string
}

const SHOWN_MAX = 200

export function MqttClientPage({ api, role }: PageProps) {
  const node = usePolled('node', 60_000, async () => (api.tenant === undefined ? await api.get<NodeStatus>('/node') : undefined))
  const client = useMqttClient(api)
  if (!hasRole(role, 'operator')) return <p class="empty">The MQTT client requires the operator role.</p>
  if (node.value && !node.value.addresses.some((address) => address.startsWith('ws ')))
    return (
      <>
        <Title text="MQTT client" />
        <p class="empty">
          This node has no WebSocket listener, which a browser needs. Set <code>mqtt.ws_port = 8083</code> in the configuration and restart
          the node.
        </p>
      </>
    )
  const isOpen = client.state === 'open'
  return (
    <>
      <Title text="MQTT client" note="Connects as a regular client, subject to ACL rules">
        <span class={`pill ${isOpen ? 'good' : ''}`}>{isOpen ? 'Connected' : 'Not connected'}</span>
        {isOpen && (
          <button type="button" onClick={client.disconnect}>
            Disconnect
          </button>
        )}
      </Title>
      <Failure of={client.error ?? node.failure} />
      {isOpen ? (
        <div class="columns">
          <SubscribeForm client={client} />
          <PublishForm client={client} />
        </div>
      ) : (
        <ConnectForm client={client} tenant={api.tenant} />
      )}
      {client.received.length > 0 && <ReceivedList messages={client.received} />}
      {isOpen && client.received.length === 0 && <p class="empty">Received messages appear here.</p>}
    </>
  )
}

interface Client {
  readonly state: 'closed' | 'connecting' | 'open'
  readonly error: Error | undefined
  /** The newest first. */
  readonly received: readonly Received[]
  /** The active subscriptions. */
  readonly filters: readonly string[]
  readonly connect: (fields: FormData) => Promise<void>
  readonly subscribe: (fields: FormData) => Promise<void>
  readonly unsubscribe: (filter: string) => Promise<void>
  readonly publish: (fields: FormData) => Promise<void>
  readonly disconnect: () => void
}

function useMqttClient(api: AdminApi): Client {
  const [state, setState] = useState<Client['state']>('closed')
  const [error, setError] = useState<Error>()
  const [received, setReceived] = useState<readonly Received[]>([])
  const [filters, setFilters] = useState<readonly string[]>([])
  const connection = useRef<MqttClient | undefined>(undefined)
  const controller = useRef<AbortController | undefined>(undefined)
  const disconnect = (): void => controller.current?.abort()
  useEffect(() => disconnect, [])
  const onMessage = ({ topic, qos, retain }: IPublishPacket, bytes: Uint8Array): void =>
    setReceived((before) => {
      const number = (before[0]?.number ?? 0) + 1
      return [{ topic, qos, retain, payload: payloadOf(bytes), number, time: new Date().toISOString() }, ...before].slice(0, SHOWN_MAX)
    })
  /** Runs an action and shows its error, if any, above the forms. */
  const attempt = async (action: () => Promise<unknown> | undefined): Promise<void> => {
    setError(undefined)
    try {
      await action()
    } catch (thrown) {
      // If the broker disconnected, its reason says more than the failure of the pending request.
      setError((shown) => shown ?? (thrown as Error))
    }
  }
  const onClosed = (cause: Error | undefined): void => {
    setState('closed')
    setFilters([])
    setError(cause)
  }
  const connect = async (fields: FormData): Promise<void> => {
    setState('connecting')
    setError(undefined)
    const field = (name: string): string => String(fields.get(name))
    const prefix = api.tenant === undefined || field('username').startsWith(`${api.tenant}+`) ? '' : `${api.tenant}+`
    const credentials = { clientId: field('clientId'), username: prefix + field('username'), password: field('password') }
    const listener = { onConnected: () => setState('open'), onMessage, onClosed }
    controller.current = new AbortController()
    try {
      connection.current = await connectMqtt(api, credentials, controller.current.signal, listener)
    } catch (cause) {
      onClosed(cause as Error)
    }
  }
  const without = (filter: string) => (before: readonly string[]) => before.filter((known) => known !== filter)
  return {
    ...{ state, error, received, filters, connect, disconnect },
    subscribe: (fields) =>
      attempt(async () => {
        const filter = textIn(fields, 'filter') ?? ''
        await connection.current?.subscribeAsync(filter, { qos: qosIn(fields) })
        setFilters((before) => [...without(filter)(before), filter])
      }),
    unsubscribe: (filter) =>
      attempt(async () => {
        await connection.current?.unsubscribeAsync(filter)
        setFilters(without(filter))
      }),
    publish: (fields) =>
      attempt(() =>
        connection.current?.publishAsync(textIn(fields, 'topic') ?? '', String(fields.get('payload')), {
          qos: qosIn(fields),
          retain: fields.has('retain'),
        }),
      ),
  }
}

const qosIn = (fields: FormData) => Number(fields.get('qos')) as IPublishPacket['qos']

/** A submit handler that leaves the form filled in, so it can be resubmitted. */
const submitHandler =
  (action: (fields: FormData) => Promise<void>) =>
  (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    void action(new FormData(event.currentTarget))
  }

const ConnectForm = ({ client, tenant }: { readonly client: Client; readonly tenant: string | undefined }) => {
  const [clientId] = useState(() => `console-${Math.random().toString(36).slice(2, 8)}`)
  return (
    <form class="panel question" onSubmit={submitHandler(client.connect)}>
      <Field name="clientId" label="Client id" value={clientId} isRequired />
      <Field
        name="username"
        label="User name"
        placeholder={tenant === undefined ? 'none' : `${tenant}+NAME`}
        isRequired={tenant !== undefined}
      />
      <Field name="password" label="Password" type="password" />
      <button type="submit" class="main" disabled={client.state === 'connecting'}>
        Connect
      </button>
    </form>
  )
}

const SubscribeForm = ({ client }: { readonly client: Client }) => (
  <form class="panel fields" onSubmit={submitHandler(client.subscribe)}>
    <h2>Subscribe</h2>
    <Field name="filter" label="Topic filter" placeholder="plant/#" isRequired />
    <SelectField name="qos" label="QoS" value="1" options={QOS} />
    <div class="choices">
      <button type="submit" class="main">
        Subscribe
      </button>
    </div>
    <ul class="filters">
      {client.filters.map((filter) => (
        <li key={filter}>
          <code>{filter}</code>
          <button type="button" onClick={() => void client.unsubscribe(filter)}>
            Unsubscribe
          </button>
        </li>
      ))}
    </ul>
  </form>
)

const PublishForm = ({ client }: { readonly client: Client }) => (
  <form class="panel fields" onSubmit={submitHandler(client.publish)}>
    <h2>Publish</h2>
    <Field name="topic" label="Topic" placeholder="plant/line1" isRequired />
    <TextAreaField name="payload" label="Payload" rows={3} />
    <SelectField name="qos" label="QoS" value="1" options={QOS} />
    <CheckField name="retain" label="Retain" />
    <div class="choices">
      <button type="submit" class="main">
        Publish
      </button>
    </div>
  </form>
)

const ReceivedList = ({ messages }: { readonly messages: readonly Received[] }) => (
  <ol class="panel stream" aria-label="Received messages">
    {messages.map((message) => (
      <li key={message.number}>
        <time class="muted">{formatClock(message.time)}</time>
        <code>{message.topic}</code>
        <span class="muted">
          QoS {message.qos}
          {message.retain && ', retained'}
        </span>
        <span class="rest">
          <PayloadLine of={message.payload} />
        </span>
      </li>
    ))}
  </ol>
)

/** Decodes a payload as UTF-8, falling back to hex. */
function payloadOf(bytes: Uint8Array): Payload {
  const common = { payloadBytes: bytes.length }
  try {
    return { ...common, payload: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes), payloadEncoding: 'text' }
  } catch {
    return { ...common, payload: [...bytes].map((byte) => byte.toString(16).padStart(2, '0')).join(''), payloadEncoding: 'hex' }
  }
}
