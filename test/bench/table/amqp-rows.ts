// SPDX-License-Identifier: Apache-2.0
// The AMQP rows. The load is amqplib on quorum queues: persistent messages of 1 KiB, with confirms and one ack per message.
import { randomUUID } from 'node:crypto'
import type { ConfirmChannel } from 'amqplib'
import { must } from '#base/assert'
import { connectAmqp, endpointAt, openChannel } from '../../cluster/amqp/amqp-nodes.ts'
import { until } from '../../cluster/eventually.ts'
import { processorUs, residentKiB } from '../../cluster/process-figures.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { type AmqpBrokerName, BUILDS, type Contenders } from './contenders.ts'
import { type Figures, median, type Readings, type Row } from './row.ts'
import { inScope } from './scope.ts'

const BODY_BYTES = 1024
const QUEUE = 'bench'
const QUORUM = { arguments: { 'x-queue-type': 'quorum' } }
const DRAIN = { what: 'the queue is drained', timeoutMs: 1_800_000, intervalMs: 10 }

interface Broker {
  readonly pid: number
  /** Each channel has its own connection. */
  openChannel(): Promise<ConfirmChannel>
}

/** The process ends with `scope`. Undefined when the broker is not installed. */
async function startBroker(scope: TestScope, contenders: Contenders, name: AmqpBrokerName): Promise<Broker | undefined> {
  const contender = await contenders.startAmqp(name)
  if (contender === undefined) return undefined
  scope.after(contender.stop)
  const pid = must(contender.pids[0], 'a broker has a process')
  return { pid, openChannel: async () => openChannel(await connectAmqp(endpointAt(contender.port))) }
}

/** Each round gets a new process. */
function amqpRow(name: string, scenario: (broker: Broker, seconds: number) => Promise<Figures>): Row {
  const measure: Row['measure'] = async (contenders, seconds) => {
    const readings: Readings = new Map()
    for (const build of BUILDS)
      await inScope(async (scope) => {
        const broker = await startBroker(scope, contenders, build)
        if (broker !== undefined) readings.set(build, await scenario(broker, seconds))
      })
    return readings
  }
  return { name: `AMQP ${name}`, measure }
}

/** Publishes the messages numbered `from` up to `to`, with at most `window` unconfirmed. */
export function publish(
  channel: ConfirmChannel,
  queue: string,
  from: number,
  to: number,
  window: number,
  persistent = true,
): Promise<void> {
  const body = Buffer.alloc(BODY_BYTES)
  let [sent, confirmed] = [from, from]
  return new Promise((resolve, reject) => {
    const onConfirm = (error: unknown): void => {
      if (error) reject(error)
      else if (++confirmed === to) resolve()
      else fillWindow()
    }
    const fillWindow = (): void => {
      while (sent < Math.min(to, confirmed + window)) {
        body.writeUInt32BE(sent++)
        channel.sendToQueue(queue, body, { persistent }, onConfirm)
      }
    }
    fillWindow()
  })
}

/** Starts a consumer. The returned function waits for a total of `count` messages, and rejects unless they arrive once and in order. */
export async function consume(channel: ConfirmChannel, queue: string, prefetch: number): Promise<(count: number) => Promise<unknown>> {
  let received = 0
  let failure: string | undefined
  channel.once('close', () => {
    failure ??= 'the channel was closed'
  })
  await channel.prefetch(prefetch)
  await channel.consume(queue, (message) => {
    if (message?.content.readUInt32BE() === received++) channel.ack(message)
    else failure ??= `message ${received - 1} is missing or out of order`
  })
  return (count) => until(() => (failure === undefined ? received >= count : Promise.reject(new Error(failure))), DRAIN)
}

/** Runs two passes of `count` messages, of which the first includes JIT compilation. The returned function measures another one. */
async function warmUp(broker: Broker, prefetch: number, count: number): Promise<() => Promise<Figures>> {
  const publisher = await broker.openChannel()
  await publisher.assertQueue(QUEUE, QUORUM)
  const untilConsumed = await consume(await broker.openChannel(), QUEUE, prefetch)
  let sent = 0
  const pass = async (): Promise<{ readonly cpuUs: number; readonly elapsedMs: number }> => {
    const before = { ms: performance.now(), us: processorUs(broker) }
    await publish(publisher, QUEUE, sent, sent + count, 100)
    sent += count
    await untilConsumed(sent)
    return { cpuUs: processorUs(broker) - before.us, elapsedMs: performance.now() - before.ms }
  }
  const [cold] = [await pass(), await pass()]
  return async () => {
    const warm = await pass()
    return {
      'messages per CPU second': (count / warm.cpuUs) * 1e6,
      'messages per CPU second, first pass': (count / cold.cpuUs) * 1e6,
      'messages per second': (count / warm.elapsedMs) * 1e3,
    }
  }
}

/** `messagesPerSecond` sizes a pass. */
const throughputRow = (prefetch: number, messagesPerSecond: number): Row => ({
  name: `AMQP throughput, prefetch ${prefetch}`,
  measure: async (contenders, seconds) => {
    const readings: Readings = new Map()
    for (const name of [...BUILDS, 'RabbitMQ'] as const) {
      const pass = await contenders.kept(name, async (scope) => {
        const broker = await startBroker(scope, contenders, name)
        return broker && (await warmUp(broker, prefetch, Math.ceil(messagesPerSecond * seconds)))
      })
      if (pass !== undefined) readings.set(name, await pass())
    }
    return readings
  },
})

const RECOVERIES = { warmUp: 300, round: 200 } as const

/** What a client does, one call at a time, after it has reconnected. */
async function recover(channel: ConfirmChannel, name: string, count: number): Promise<Figures> {
  const steps = {
    'declare exchange': (id: string) => channel.assertExchange(id, 'topic', { durable: false, autoDelete: true }),
    'declare queue': (id: string) => channel.assertQueue(id, { durable: true, autoDelete: true }),
    bind: (id: string) => channel.bindQueue(id, id, '#'),
    consume: (id: string) => channel.consume(id, () => {}),
  }
  const timesMs = Object.values(steps).map((): number[] => [])
  for (let at = 0; at < count; at++)
    for (const [index, step] of Object.values(steps).entries()) {
      const startMs = performance.now()
      await step(`${name}-${at}`)
      timesMs[index]?.push(performance.now() - startMs)
    }
  return Object.fromEntries(Object.keys(steps).map((step, index) => [`${step}, p50 ms`, median(timesMs[index] ?? [])]))
}

const recoveryRow: Row = {
  name: 'AMQP declare, bind and consume',
  measure: async (contenders) => {
    const readings: Readings = new Map()
    for (const name of [...BUILDS, 'RabbitMQ'] as const) {
      const channel = await contenders.kept(name, async (scope) => {
        const opened = await (await startBroker(scope, contenders, name))?.openChannel()
        if (opened !== undefined) await recover(opened, 'warm-up', RECOVERIES.warmUp)
        return opened
      })
      if (channel !== undefined) readings.set(name, await recover(channel, randomUUID(), RECOVERIES.round))
    }
    return readings
  },
}

const idleQueuesRow = (count: number): Row =>
  amqpRow(`idle queues, ${count.toLocaleString('en')}`, async (broker, seconds) => {
    const beforeUs = processorUs(broker)
    let declared = 0
    const declare = async (): Promise<void> => {
      const channel = await broker.openChannel()
      while (declared < count) await channel.assertQueue(`idle-${declared++}`, QUORUM)
    }
    await Promise.all(Array.from({ length: 100 }, declare))
    const declaredUs = processorUs(broker)
    const idleMs = 5000 * seconds
    await new Promise((resolve) => setTimeout(resolve, idleMs))
    return {
      'peak resident MiB': residentKiB(broker).peak / 1024,
      'declarations per CPU second': (count / (declaredUs - beforeUs)) * 1e6,
      'idle CPU %': (processorUs(broker) - declaredUs) / idleMs / 10,
    }
  })

const backlogRow = (count: number): Row =>
  amqpRow(`backlog, ${count.toLocaleString('en')} messages`, async (broker) => {
    const peakMiB = (): number => residentKiB(broker).peak / 1024
    const channel = await broker.openChannel()
    await channel.assertQueue(QUEUE, QUORUM)
    await publish(channel, QUEUE, 0, count / 5, 1000)
    const early = peakMiB()
    await publish(channel, QUEUE, count / 5, count, 1000)
    const full = peakMiB()
    const untilConsumed = await consume(channel, QUEUE, 1000)
    await untilConsumed(count)
    return {
      'peak resident MiB at a fifth': early,
      'peak resident MiB when full': full,
      'peak resident MiB after draining': peakMiB(),
      'memory growth factor': full / early,
    }
  })

export const AMQP_ROWS: readonly Row[] = [
  throughputRow(100, 40_000),
  throughputRow(1, 4000),
  recoveryRow,
  idleQueuesRow(100_000),
  backlogRow(5_000_000),
]
