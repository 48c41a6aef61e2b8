// SPDX-License-Identifier: Apache-2.0
// RocketMQ nodes, and the official Node.js client. `npm run test:full -- rocketmq` installs the client and puts it on NODE_PATH.

import { createRequire } from 'node:module'
import { type AmqpNode, startAmqpNode } from '../amqp/amqp-nodes.ts'
import { until } from '../eventually.ts'
import { withoutPackage } from '../optional-package.ts'
import { connectionsByProcess } from '../process-figures.ts'
import { freePort, type ServerOptions, type ServerProcess, type TestScope } from '../server-process.ts'

export interface RocketmqNode extends AmqpNode {
  /** '127.0.0.1:8081' */
  readonly endpoints: string
}

/** The node also serves MQTT and AMQP, and keeps its ports across restarts. */
export async function startRocketmqNode(scope: TestScope, options: Partial<ServerOptions> = {}): Promise<RocketmqNode> {
  const port = await freePort()
  const node = await startAmqpNode(scope, { ...options, settings: [`rocketmq.port=${port}`, ...(options.settings ?? [])] })
  return Object.assign(node, { endpoints: `127.0.0.1:${port}` })
}

/** `shutdown` resolves before the client's telemetry stream has ended. Killing the node in between raises an uncaught exception. */
export const untilDisconnected = (node: ServerProcess): Promise<unknown> =>
  until(async () => (await connectionsByProcess(node, 'rocketmq')).every((count) => count === 0))

export interface SentMessage {
  readonly topic: string
  readonly body: Buffer
  readonly tag?: string
  readonly keys?: readonly string[]
  readonly messageGroup?: string
  readonly properties?: ReadonlyMap<string, string>
  readonly delay?: number
}

export interface MessageView extends Required<Omit<SentMessage, 'delay'>> {
  readonly messageId: string
  readonly deliveryAttempt: number
  readonly offset: number
  readonly corrupted?: boolean
}

interface Client {
  startup(): Promise<void>
  shutdown(): Promise<void>
}

interface Transaction {
  commit(): Promise<void>
  rollback(): Promise<void>
}

export interface Producer extends Client {
  send(message: SentMessage, transaction?: Transaction): Promise<{ messageId: string; offset: number; recallHandle: string }>
  beginTransaction(): Transaction
  recallMessage(topic: string, handle: string): Promise<{ messageId: string }>
}

export interface SimpleConsumer extends Client {
  receive(count: number, invisibleMs: number): Promise<MessageView[]>
  ack(message: MessageView): Promise<void>
  changeInvisibleDuration(message: MessageView, invisibleMs: number): Promise<void>
}

interface Clients {
  Producer: Producer
  SimpleConsumer: SimpleConsumer
  PushConsumer: Client
}

type Library = { readonly [Kind in keyof Clients]: new (options: object) => Clients[Kind] }

const PACKAGE = 'rocketmq-client-nodejs'
const require = createRequire(import.meta.url)

export const withoutClient = withoutPackage(PACKAGE)

const SILENT = { debug() {}, info() {}, warn() {}, error() {} }

/** Starts a client that is shut down with `scope`, which must end before the node does: the client retries a lost node forever. */
export async function startClient<Kind extends keyof Clients>(scope: TestScope, kind: Kind, options: object): Promise<Clients[Kind]> {
  const client = new (require(PACKAGE) as Library)[kind]({ namespace: '', logger: SILENT, requestTimeout: 30_000, ...options })
  scope.after(() => client.shutdown())
  await client.startup()
  return client
}
