// SPDX-License-Identifier: Apache-2.0
// The official client's consumers, and their groups in the admin API.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { setInterval } from 'node:timers'
import { promisify } from 'node:util'
import { connectAsync, type MqttClient } from 'mqtt'
import { type ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import type { ServerProcess, TestScope } from '../server-process.ts'
import { type MessageView, type SimpleConsumer, startClient } from './clients.ts'

export const ADMIN = `admin.password=${PASSWORD}`
/** An invisible duration that outlasts any test. */
export const HOUR_MS = 3_600_000

export interface ConsumerOptions {
  readonly endpoints: string
  readonly topic: string
  /** Defaults to the topic's name. */
  readonly group?: string
  readonly filter?: string
  readonly awaitDuration?: number
}

interface Library {
  readonly ConsumeResult: Readonly<Record<'SUCCESS' | 'FAILURE', object>>
}

const library = (): Library => createRequire(import.meta.url)('rocketmq-client-nodejs')

/** Runs a CommonJS program, and resolves with its output. */
export const runProgram = async (source: string): Promise<string> =>
  (await promisify(execFile)(process.execPath, ['--input-type=commonjs', '-e', source], { timeout: 60_000 })).stdout

const clientOptions = ({ endpoints, topic, group = topic, filter = '*', awaitDuration = 0 }: ConsumerOptions): object => ({
  endpoints,
  awaitDuration,
  consumerGroup: group,
  subscriptions: new Map([[topic, filter]]),
})

export const startSimple = (scope: TestScope, options: ConsumerOptions): Promise<SimpleConsumer> =>
  startClient(scope, 'SimpleConsumer', clientOptions(options))

/** Resolves with the growing list of deliveries. `listener` returns whether it has processed the message. */
export async function startPush(
  scope: TestScope,
  options: ConsumerOptions,
  listener: (message: MessageView) => boolean | Promise<boolean> = () => true,
): Promise<readonly MessageView[]> {
  const { SUCCESS, FAILURE } = library().ConsumeResult
  // A push consumer never closes one of its loggers, whose flush interval would keep the test process alive.
  Object.assign(globalThis, { setInterval: (...args: Parameters<typeof setInterval>) => setInterval(...args).unref() })
  const deliveries: MessageView[] = []
  const consume = async (message: MessageView): Promise<object> => {
    deliveries.push(message)
    return (await listener(message)) ? SUCCESS : FAILURE
  }
  await startClient(scope, 'PushConsumer', { ...clientOptions(options), messageListener: { consume } })
  return deliveries
}

/** Receives exactly `count` messages, without acknowledging them. */
export async function take(consumer: SimpleConsumer, count = 1, invisibleMs = HOUR_MS): Promise<readonly [MessageView, ...MessageView[]]> {
  const messages: MessageView[] = []
  await until(async () => messages.push(...(await consumer.receive(count - messages.length, invisibleMs))) === count, {
    what: () => `${count} messages, after ${messages.length}`,
  })
  return messages as [MessageView, ...MessageView[]]
}

/** Bodies with their attempts, as 'a#1 b#2'. */
export const summaryOf = (messages: readonly MessageView[]): string =>
  messages.map(({ body, deliveryAttempt }) => `${body}#${deliveryAttempt}`).join(' ')

export function assertFields(actual: unknown, expected: object): void {
  assert.deepEqual(Object.fromEntries(Object.entries(actual ?? {}).filter(([key]) => key in expected)), expected)
}

export const untilLag = (api: ConnectorApi, group: string, lag: number, inFlight: number): Promise<void> =>
  eventually(async () => assertFields(await api.ask('GET', `/rocketmq/groups/${group}`), { lag, inFlight }))

export async function connectMqtt(scope: TestScope, { port }: ServerProcess): Promise<MqttClient> {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 0 })
  scope.after(() => client.endAsync(true))
  return client
}
