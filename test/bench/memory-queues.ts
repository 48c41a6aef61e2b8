// SPDX-License-Identifier: Apache-2.0
// The brokers' CPU time for memory queues: per RPC round trip against replicated queues, and per message against RabbitMQ 4.2's classic
// queues if `rabbitmq-server` is on PATH. The load is amqplib, with bodies of 1 KiB.
//
//   node dist/test/bench/memory-queues.js [rpc-1] [rpc-3] [throughput]
import type { Channel, ConfirmChannel } from 'amqplib'
import { type AmqpEndpoint, connectAmqp, endpointAt, openChannel, startAmqpCluster, startAmqpNode } from '../cluster/amqp/amqp-nodes.ts'
import { findReferenceRabbitmq, launchRabbitmq } from '../cluster/amqp/rabbitmq-server.ts'
import { openRpcClient, serveRpc } from '../cluster/amqp/rpc-clients.ts'
import { processorUs } from '../cluster/process-figures.ts'
import { consume, publish } from './table/amqp-rows.ts'
import { inScope } from './table/scope.ts'

const CALLS = { memory: 5_000, segment: 300, withNewQueue: 100 } as const
const MESSAGES = 100_000
const WINDOW = 500
const BODY = Buffer.alloc(1024)

type Broker = AmqpEndpoint & { readonly pid: number }

/** Runs the work twice, and returns the CPU microseconds of the second run. */
async function cpuUsOf(brokers: readonly Broker[], work: () => Promise<unknown>): Promise<number> {
  const used = (): number => brokers.reduce((sum, broker) => sum + processorUs(broker), 0)
  await work()
  const before = used()
  await work()
  return used() - before
}

const channelAt = async (broker: AmqpEndpoint): Promise<ConfirmChannel> => await openChannel(await connectAmqp(broker))
const plainChannelAt = async (broker: AmqpEndpoint): Promise<Channel> => await (await connectAmqp(broker)).createChannel()

/** One call at a time. In a cluster, the server and the client use different nodes. */
async function measureRpc(brokers: readonly Broker[]): Promise<void> {
  const [first, second = first] = brokers as readonly [Broker, ...Broker[]]
  for (const storage of ['memory', 'segment'] as const) {
    const table = { 'x-queue-storage': storage }
    const requests = `requests-${storage}`
    await serveRpc(await plainChannelAt(first), requests, table)
    const channel = await plainChannelAt(second)
    const client = await openRpcClient(channel, table)
    const repeat = (count: number, call: () => Promise<unknown>) => async (): Promise<void> => {
      for (let left = count; left > 0; left--) await call()
    }
    const callWithNewQueue = async (): Promise<void> => {
      const own = await openRpcClient(channel, table)
      await own.call(requests, BODY)
      await own.close()
    }
    const calls = CALLS[storage]
    const keptUs = await cpuUsOf(
      brokers,
      repeat(calls, () => client.call(requests, BODY)),
    )
    const newUs = await cpuUsOf(brokers, repeat(CALLS.withNewQueue, callWithNewQueue))
    const [kept, fresh] = [keptUs / calls / 1000, newUs / CALLS.withNewQueue / 1000].map((ms) => ms.toFixed(3))
    process.stdout.write(`${brokers.length} nodes, ${storage}: ${kept} ms per round trip, ${fresh} ms with a new reply queue for each\n`)
  }
}

/** With confirms and one ack per message. Returns the messages per CPU second. */
async function measureThroughput(name: string, broker: Broker): Promise<number> {
  const [publisher, consumer] = [await channelAt(broker), await channelAt(broker)]
  const { queue } = await consumer.assertQueue('', { exclusive: true })
  const untilReceived = await consume(consumer, queue, WINDOW)
  let sent = 0
  const usedUs = await cpuUsOf([broker], async () => {
    sent += MESSAGES
    await publish(publisher, queue, sent - MESSAGES, sent, WINDOW, false)
    await untilReceived(sent)
  })
  const rate = MESSAGES / (usedUs / 1e6)
  process.stdout.write(`${name}: ${Math.round(rate)} messages per CPU second\n`)
  return rate
}

const brokerOf = (node: AmqpEndpoint & { readonly process: { readonly pid: number } }): Broker => ({ ...node, pid: node.process.pid })
const isWanted = (name: string): boolean => process.argv.length === 2 || process.argv.includes(name)

if (isWanted('rpc-1')) await inScope(async (scope) => measureRpc([brokerOf(await startAmqpNode(scope))]))
if (isWanted('rpc-3')) await inScope(async (scope) => measureRpc((await startAmqpCluster(scope)).brokers.map(brokerOf)))
if (isWanted('throughput')) {
  const own = await inScope(async (scope) => measureThroughput('RobustMQ', brokerOf(await startAmqpNode(scope))))
  const program = findReferenceRabbitmq()
  if (program !== undefined)
    await inScope(async (scope) => {
      const { port, process: server } = await launchRabbitmq(scope, program)
      const pid = Number(server.pid)
      process.stdout.write(`ratio: ${(own / (await measureThroughput('RabbitMQ', { ...endpointAt(port), pid }))).toFixed(2)}\n`)
    })
}
