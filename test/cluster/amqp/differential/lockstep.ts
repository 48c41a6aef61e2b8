// SPDX-License-Identifier: Apache-2.0
// Runs each step on RabbitMQ and on RobustMQ, and requires the same replies, confirms, deliveries and queue counts before the next.
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import type { FieldValue } from '../../../../src/protocol/amqp/codec/field-table.ts'
import { eventually } from '../../eventually.ts'
import { type Command, type Fields, type Received, RecordingClient } from './recording-client.ts'

export const CLIENTS = [0, 1, 2] as const
export type ClientIndex = (typeof CLIENTS)[number]

/** The commands are pipelined. A '~' in a string field stands for the run's own name prefix. */
export interface Step {
  readonly client: ClientIndex
  readonly commands: readonly Command[]
  /** RabbitMQ's quorum queues count a cancelled consumer that holds messages, and no standby consumer. */
  readonly ignoresConsumerCounts?: boolean
}

/** AMQP orders the methods within each of these groups, but not between them. */
const GROUPS: Readonly<Record<string, string>> = {
  BasicDeliver: 'consumes',
  BasicCancel: 'consumes',
  BasicAck: 'confirms',
  BasicNack: 'confirms',
  BasicReturn: 'confirms',
}

/** The clients of one server or cluster, and what they have received during the current step. */
class Side {
  readonly #clients: readonly RecordingClient[]
  readonly #observer: RecordingClient
  readonly #queues = new Set<unknown>()
  received: Received[][] = []

  constructor(ports: readonly number[]) {
    this.#clients = CLIENTS.map((index) => new RecordingClient(ports[index % ports.length] as number))
    this.#observer = new RecordingClient(ports[0] as number)
  }

  async run({ client, commands }: Step): Promise<void> {
    this.received = CLIENTS.map(() => [])
    for (const [method, fields] of commands) if (method === 'QueueDeclare' && fields?.['queue']) this.#queues.add(fields['queue'])
    await this.#clients[client]?.run(commands)
  }

  async observe(): Promise<string> {
    const lines: string[] = []
    for (const queue of this.#queues) {
      await this.#observer.run([['QueueDeclare', { queue, passive: true }]])
      for (const reply of this.#observer.take()) {
        if (reply.fields['replyCode'] === 404) this.#queues.delete(queue)
        else lines.push(`queue ${queue}: ${describe(reply)}`)
      }
    }
    await Promise.all(this.#clients.map((client) => client.run([])))
    for (const [index, received] of this.received.entries()) {
      received.push(...(this.#clients[index]?.take() ?? []))
      const groupOf = ({ method }: Received): string => GROUPS[method] ?? 'replies'
      const grouped = received.toSorted((a, b) => groupOf(a).localeCompare(groupOf(b)))
      lines.push(...grouped.map((message) => `client ${index}: ${describe(message)}`))
    }
    return lines.join('\n')
  }

  async close(): Promise<void> {
    for (const client of this.#clients) client.destroy()
    for (const queue of this.#queues) await this.#observer.run([['QueueDelete', { queue }]])
    this.#observer.destroy()
  }
}

export class Lockstep {
  readonly #rabbitmq: Side
  readonly #robustmq: Side
  readonly #prefix: string
  readonly #timeoutMs: number
  readonly #history: string[] = []

  /** With several `ports`, each client uses another node. */
  constructor(rabbitmqPort: number, ports: readonly number[], prefix: string, timeoutMs = 10_000) {
    this.#rabbitmq = new Side([rabbitmqPort])
    this.#robustmq = new Side(ports)
    this.#prefix = prefix
    this.#timeoutMs = timeoutMs
  }

  /** Resolves with what each client has received. */
  async run({ client, commands, ignoresConsumerCounts = false }: Step): Promise<readonly (readonly Received[])[]> {
    this.#history.push(`client ${client} sends ${inspect(commands, { depth: 5, breakLength: Infinity, compact: true })}`)
    const named = commands.map(
      ([method, fields = {}, properties = {}, body = Buffer.alloc(0)]): Command => [
        method,
        this.#named(fields),
        this.#named(properties),
        body,
      ],
    )
    const sides = [this.#rabbitmq, this.#robustmq]
    await Promise.all(sides.map((side) => side.run({ client, commands: named })))
    const observe = (): Promise<string[]> =>
      Promise.all(sides.map(async (side) => (await side.observe()).replace(/,"consumerCount":\d+/g, ignoresConsumerCounts ? '' : '$&')))
    let [previous] = await observe()
    // Effects such as dead-lettering are asynchronous, so RabbitMQ's state must also have stopped changing.
    const compare = async (): Promise<void> => {
      const [expected, actual] = await observe()
      const isStable = expected === previous
      previous = expected
      if (!isStable || actual !== expected) assert.fail(`${this.#history.join('\n')}\n-- RabbitMQ\n${expected}\n-- RobustMQ\n${actual}\n--`)
    }
    await eventually(compare, { timeoutMs: this.#timeoutMs, intervalMs: 100 })
    return this.#rabbitmq.received
  }

  async close(): Promise<void> {
    await Promise.all([this.#rabbitmq.close(), this.#robustmq.close()])
  }

  #named(fields: Fields): Fields {
    const named = (value: unknown): unknown => {
      if (typeof value === 'string') return value.replaceAll('~', this.#prefix)
      if (Array.isArray(value)) return value.map(named)
      return value?.constructor === Object ? this.#named(value as Fields) : value
    }
    return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, named(value)]))
  }
}

/** Omits only what two runs of RabbitMQ need not agree on: generated names, times, the order of table keys, and batching of confirms. */
function describe({ method, fields: { multiple: _, ...fields }, properties, body }: Received): string {
  const headers = properties?.headers && describeField({ type: 'table', value: properties.headers })
  const content = properties && { ...properties, headers, timestamp: properties.timestamp?.toString(), body }
  return `${method} ${JSON.stringify({ ...fields, ...content })}`.replace(/(amq\.(?:gen|ctag)-)[\w-]{22}/g, '$1*')
}

function describeField(field: FieldValue, key?: string): string {
  if (field.type === 'array') return `[${field.value.map((item) => describeField(item)).join(', ')}]`
  if (field.type === 'table') {
    const entries = [...field.value].map(([name, value]) => `${name}: ${describeField(value, name)}`)
    return `{${entries.sort().join(', ')}}`
  }
  if (field.type === 'decimal') return `decimal ${field.value}e-${field.scale}`
  if (key === 'time') return field.type
  return `${field.type} ${Buffer.isBuffer(field.value) ? field.value.toString('latin1') : field.value}`
}
