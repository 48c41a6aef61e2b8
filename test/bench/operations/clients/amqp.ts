// SPDX-License-Identifier: Apache-2.0
// AMQP through amqplib. Messages are persistent and confirmed unless a row says otherwise.
import type { Channel, ChannelModel, ConfirmChannel, ConsumeMessage, Options } from 'amqplib'
import { connectAmqp, openChannel } from '../../../cluster/amqp/amqp-nodes.ts'
import { type Run, sample, unique } from '../operation.ts'
import { Counter } from './counter.ts'

export const BODY = Buffer.from(sample(0))
const CONFIRM_WINDOW = 100

export function dial({ server }: Pick<Run, 'server'>, node = 0): Promise<ChannelModel> {
  const { username, password } = server.login ?? { username: 'guest', password: 'guest' }
  return connectAmqp({
    url: `amqp://${encodeURIComponent(username)}:${encodeURIComponent(password)}@127.0.0.1:${server.port('amqp', node)}`,
  })
}

/** The connection ends with the run. */
export async function connect(run: Pick<Run, 'server' | 'scope'>, node = 0): Promise<ChannelModel> {
  const connection = await dial(run, node)
  run.scope.after(() => connection.close().catch(() => {}))
  return connection
}

export const confirming = async (run: Pick<Run, 'server' | 'scope'>): Promise<ConfirmChannel> => openChannel(await connect(run))

/** A channel without confirms, by default on the consumers' node. */
export const plainChannel = async (run: Run, node = 1): Promise<Channel> =>
  (await (await connect(run, node)).createChannel()).on('error', () => {})

/** A durable queue, which is deleted after the run. */
export async function declare(run: Run, channel: Channel, queueArguments: Readonly<Record<string, unknown>> = {}): Promise<string> {
  const { queue } = await channel.assertQueue(unique('queue'), { arguments: queueArguments })
  run.scope.after(() => channel.deleteQueue(queue).then(ignore, ignore))
  return queue
}

const ignore = (): void => {}

export const exclusiveQueue = async (channel: Channel): Promise<string> =>
  (await channel.assertQueue(unique('private'), { exclusive: true, durable: false })).queue

export const exchangeOf = async (channel: Channel, type: string): Promise<string> =>
  (await channel.assertExchange(unique('exchange'), type)).exchange

export interface Address extends Options.Publish {
  readonly exchange?: string
  readonly key?: string
}

export async function send(channel: ConfirmChannel, count: number, addressOf: (index: number) => Address): Promise<void> {
  for (let index = 0; index < count; index++) {
    const { exchange = '', key = '', ...options } = addressOf(index)
    channel.publish(exchange, key, BODY, { persistent: true, ...options })
    if ((index + 1) % CONFIRM_WINDOW === 0 || index + 1 === count) await channel.waitForConfirms()
  }
}

export interface ConsumerOptions extends Options.Consume {
  readonly prefetch?: number
  readonly received?: Counter
  /** By default each message is acknowledged, unless `noAck` is set. */
  readonly settle?: (message: ConsumeMessage) => void
}

export async function consume(channel: Channel, queue: string, options: ConsumerOptions = {}) {
  const { prefetch = 100, received = new Counter(), settle = (message) => options.noAck || channel.ack(message), ...rest } = options
  const onMessage = (message: ConsumeMessage | null): void => {
    if (message === null) return
    settle(message)
    received.add()
  }
  if (!options.noAck) await channel.prefetch(prefetch)
  const { consumerTag } = await channel.consume(queue, onMessage, rest)
  return { received, cancel: () => channel.cancel(consumerTag) }
}
