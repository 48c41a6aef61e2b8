// SPDX-License-Identifier: Apache-2.0
// Publishes to a RabbitMQ queue or exchange with publisher confirms. The record id is the message id.

import type { ChannelModel, ConfirmChannel } from 'amqplib'
import * as z from 'zod'
import { urlEndpoint } from '#base/allowed-hosts'
import { waitAtMost } from '#base/async/deadline'
import { loadOptional } from '#base/optional-package'
import { serverNameOptions } from '#base/server-name'
import { type Encoded, encodeEach, lifetimeOf, SKIP } from '../record-error.ts'
import { utf8Text } from '../scalar.ts'
import { answerWithin, CA_CERTIFICATE, connectionOutcome, SERVER_NAME, serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type Refusal, type Sink, type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { fillTemplate, TEMPLATE } from '../template.ts'
import { propertiesOf, routingKeyOf, shortString } from './properties.ts'

const CLOSE_MS_MAX = 1_000

const SCHEMA = z.strictObject({
  url: serverUrl(['amqp', 'amqps'], 'amqp://user:password@host:5672').describe(
    'The server: amqp://user:${env:CONNECTOR_PASSWORD}@host:5672/vhost, or amqps:// for TLS.',
  ),
  queue: z.string().min(1).max(255).default('mqtt').describe('Destination queue, declared if missing. Not used with `exchange`.'),
  exchange: z.string().min(1).max(255).optional().describe('Exchange to publish to, instead of a queue.'),
  routing_key: TEMPLATE.optional().describe(
    'Routing key. By default the topic with "." for "/", as the MQTT plugin of RabbitMQ writes it.',
  ),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  timeout: DURATION.default(30_000).describe('Messages that are not confirmed are published again after this time.'),
})
type Settings = z.output<typeof SCHEMA>

/** AMQP 0-9-1 close codes for authentication, permissions and missing resources. */
const CONFIG_ERRORS: readonly unknown[] = [402, 403, 404, 405, 530, 540]
/** CONNECTION_FORCED, RESOURCE_ERROR and INTERNAL_ERROR. */
const TRANSIENT: readonly unknown[] = [320, 506, 541]

interface Message {
  readonly routingKey: string
  readonly properties: Readonly<Record<string, unknown>>
}

interface Connection {
  readonly model: ChannelModel
  /** Closes the connection without waiting for unsent messages, which would compete with their retry. */
  readonly abandon: () => Promise<void>
  /** Each write has a channel to itself: the server rejects a message by closing its channel, which must not fail other writes. */
  readonly idle: Publisher[]
  /** The resource alarm for which the server has stopped reading. */
  blockedBy: string | undefined
}

interface Publisher {
  readonly channel: ConfirmChannel
  /** Reasons by the ids of unroutable messages, which are returned before they are confirmed. */
  readonly returned: Map<string, string>
  closedBy: Error | undefined
}

class RabbitmqSink implements Sink {
  readonly #settings: Settings
  readonly #services: SinkServices
  #connection: Promise<Connection> | undefined

  constructor(settings: Settings, services: SinkServices) {
    this.#settings = settings
    this.#services = services
  }

  reach(): Promise<WriteOutcome> {
    return this.write([])
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const { encoded, refused } = encodeEach(records, (record) => {
      const lifetimeMs = lifetimeOf(record, this.#services.clock)
      return lifetimeMs === SKIP ? SKIP : messageOf(this.#settings, record, lifetimeMs)
    })
    const inTime = <T>(response: Promise<T>): Promise<T> => answerWithin(this.#services.clock, this.#settings.timeout, response)
    const forget = (): void => {
      if (this.#connection === opening) this.#connection = undefined
    }
    this.#connection ??= openConnection(this.#settings, this.#services, forget)
    const opening = this.#connection
    let connection: Connection | undefined
    try {
      connection = await inTime(opening)
      if (connection.blockedBy !== undefined) return throttled(connection.blockedBy)
      return await inTime(this.#publish(connection, encoded, refused))
    } catch (error) {
      // Every new connection would leave another copy of the batch with a blocked server.
      if (connection?.blockedBy !== undefined) return throttled(connection.blockedBy)
      forget()
      void opening.then(({ abandon }) => abandon()).catch(() => undefined)
      return outcomeOf(error)
    }
  }

  async close(): Promise<void> {
    const closing = this.#connection?.then(({ model }) => model.close())
    if (closing !== undefined) await answerWithin(this.#services.clock, this.#settings.timeout, closing).catch(() => undefined)
  }

  async #publish({ model, idle }: Connection, messages: readonly Encoded<Message>[], unsent: readonly Refusal[]): Promise<WriteOutcome> {
    const { exchange = '' } = this.#settings
    const publisher = idle.pop() ?? (await openPublisher(model))
    const publish = ({ record, value }: Encoded<Message>): Promise<Error | null> =>
      new Promise((confirmed) => publisher.channel.publish(exchange, value.routingKey, record.payload, value.properties, confirmed))
    const errors = await Promise.all(messages.map(publish))
    if (publisher.closedBy !== undefined) return outcomeOf(publisher.closedBy)
    const returned = takeReturned(publisher, messages)
    idle.push(publisher)
    if (returned[0] !== undefined && !isRoutedPerRecord(this.#settings)) {
      if (exchange !== '') return { kind: 'blocked', reason: returned[0].reason }
      // The queue was deleted. The next connection declares it again.
      throw new Error(returned[0].reason)
    }
    const refused = [...unsent, ...returned]
    const failed = errors.findIndex((error) => error !== null)
    const count = messages[failed]?.index
    if (count === undefined) return { kind: 'done', refused }
    // Without `taken`, a batch that exceeds a queue's length limit would refill the queue with its first messages forever.
    const taken = { count, refused: refused.filter(({ index }) => index < count) }
    return { kind: 'retry', reason: `the queue is full or unavailable: ${errors[failed]?.message}`, ...(count > 0 && { taken }) }
  }
}

const throttled = (alarm: string): WriteOutcome => ({ kind: 'retry', reason: `the server takes no messages: ${alarm}` })

function takeReturned({ returned }: Publisher, messages: readonly Encoded<Message>[]): readonly Refusal[] {
  const refused: Refusal[] = []
  for (const { index, record } of messages) {
    const reason = returned.get(record.id)
    if (reason !== undefined) refused.push({ index, reason })
  }
  returned.clear()
  return refused
}

/** Whether the routing key depends on the message. */
const isRoutedPerRecord = ({ exchange, routing_key }: Settings): boolean => exchange !== undefined && routing_key?.places.length !== 0

function routeOf({ queue, exchange, routing_key }: Settings, record: SinkRecord): string {
  if (exchange === undefined) return queue
  if (routing_key !== undefined) return fillTemplate(routing_key, record, utf8Text)
  return routingKeyOf(record.topic)
}

const messageOf = (settings: Settings, record: SinkRecord, lifetimeMs?: number): Message => ({
  routingKey: shortString('a routing key', routeOf(settings, record)),
  properties: propertiesOf(record, lifetimeMs),
})

async function openConnection(
  { url, queue, exchange, ca, server_name: serverName, timeout }: Settings,
  { clock, dialer }: SinkServices,
  lost: () => void,
): Promise<Connection> {
  const { connect } = await loadOptional('amqplib', () => import('amqplib'))
  const socket = new AbortController()
  const options = {
    timeout,
    signal: socket.signal,
    ...(ca !== undefined && { ca: [ca] }),
    ...serverNameOptions(serverName, ca),
    ...dialer?.options(urlEndpoint(new URL(url))),
  }
  const model = await connect(url, options)
  const abandon = (): Promise<void> => waitAtMost(clock, CLOSE_MS_MAX, model.close()).then(() => socket.abort())
  const connection: Connection = { model, abandon, idle: [], blockedBy: undefined }
  model.on('error', lost).on('close', lost)
  model.on('blocked', (reason: string) => {
    connection.blockedBy = reason
  })
  model.on('unblocked', () => {
    connection.blockedBy = undefined
  })
  try {
    if (exchange === undefined) await provideQueue(model, queue)
    return connection
  } catch (error) {
    void model.close().catch(() => undefined)
    throw error
  }
}

async function openPublisher(model: ChannelModel): Promise<Publisher> {
  const publisher: Publisher = { channel: await model.createConfirmChannel(), returned: new Map(), closedBy: undefined }
  publisher.channel.on('error', (error: Error) => {
    publisher.closedBy = error
  })
  publisher.channel.on('return', ({ fields, properties }) => {
    publisher.returned.set(String(properties.messageId), `no queue takes it: ${'replyText' in fields ? fields.replyText : 'NO_ROUTE'}`)
  })
  return publisher
}

/** Declares the queue unless it exists, whatever its options. */
async function provideQueue(model: ChannelModel, queue: string): Promise<void> {
  // The server closes a channel that asks for a queue that is missing.
  const [asking, making] = [await model.createConfirmChannel(), await model.createConfirmChannel()]
  for (const channel of [asking, making]) channel.on('error', () => undefined)
  try {
    await asking.checkQueue(queue)
  } catch (error) {
    if ((error as { readonly code?: unknown }).code !== 404) throw error
    await making.assertQueue(queue, { durable: true })
  }
}

function outcomeOf(error: unknown): WriteOutcome {
  const { code, message: reason } = error as { readonly code?: unknown; readonly message: string }
  if (/PRECONDITION_FAILED - message size/.test(reason)) return { kind: 'refused', reason }
  // Topic permissions depend on the routing key.
  if (/access to topic/.test(reason)) return { kind: 'suspect', reason }
  // amqplib's only symptom of a refused virtual host.
  if (reason.includes('ConnectionOpenOk'))
    return { kind: 'blocked', reason: 'the server does not open the virtual host that the address names' }
  if (CONFIG_ERRORS.includes(code) || /\b(403|530) \(/.test(reason)) return { kind: 'blocked', reason }
  return typeof code === 'number' && !TRANSIENT.includes(code) ? { kind: 'suspect', reason } : connectionOutcome(error)
}

export const RABBITMQ_SINK = sinkType({
  type: 'rabbitmq',
  summary: 'Publishes messages to a RabbitMQ queue or exchange.',
  schema: SCHEMA,
  secrets: [],
  batch: () => ({ records: 500, waitMs: 50 }),
  open: (settings, services) => new RabbitmqSink(settings, services),
  preview: (settings, record) => {
    const { routingKey, properties } = messageOf(settings, record)
    return { exchange: settings.exchange ?? '', routingKey, ...properties }
  },
})
