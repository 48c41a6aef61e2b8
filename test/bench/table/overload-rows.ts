// SPDX-License-Identifier: Apache-2.0
// The overload rows. A node with a heap of 512 MiB is offered 1, 3 and 10 times its measured capacity, in logins or in the publishes
// of one protocol. Publishes compete with slow consumers and with the replay of a backlog.
import { until } from '../../cluster/eventually.ts'
import { processorUs, residentKiB } from '../../cluster/process-figures.ts'
import { subscribeAndLeave } from '../../cluster/publisher.ts'
import { RawClient } from '../../cluster/raw-client.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { LoadClient } from '../load-client.ts'
import { BUILDS } from './contenders.ts'
import { capacityOf, latencyOf, OfferedLoad } from './offered-load.ts'
import {
  amqpPublishes,
  kafkaPublishes,
  logins,
  mqttPublishes,
  rocketmqPublishes,
  type Source,
  startOperations,
  TOPIC,
} from './operations.ts'
import { gather } from './peer.ts'
import type { Figures, Readings, Row } from './row.ts'
import { inScope } from './scope.ts'

const FACTORS = [1, 3, 10] as const
const SLOW = { consumers: 8, readEveryMs: 200 } as const
const RECOVERY = { what: 'the latency is normal again', timeoutMs: 60_000 }

async function addSlowConsumer(scope: TestScope, port: number, index: number): Promise<void> {
  const { client } = await RawClient.connect(port, `slow-${index}`, { keepalive: 0 })
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: TOPIC, qos: 1 }] })
  await client.next('suback')
  client.onPacket = (packet) => {
    client.stopReading()
    if (packet.cmd === 'publish') client.send({ cmd: 'puback', messageId: packet.messageId ?? 0 })
    return true
  }
  const timer = setInterval(() => client.startReading(), SLOW.readEveryMs)
  scope.after(() => {
    clearInterval(timer)
    client.destroy()
  })
}

async function overload(scope: TestScope, executable: string, source: Source, seconds: number): Promise<Figures> {
  const environment = { NODE_OPTIONS: '--max-old-space-size=512' }
  const { node, operation } = await startOperations(scope, source, { executable, environment })
  await gather(SLOW.consumers, (index) => addSlowConsumer(scope, node.port, index))
  for (const factor of FACTORS) await subscribeAndLeave(node.port, `replay-${factor}`, 1, TOPIC)

  const capacity = await capacityOf(operation, seconds)
  const normalMs = await latencyOf(operation)
  const figures: Record<string, number> = { 'capacity per second': capacity }
  let peak = 0
  for (const factor of FACTORS) {
    const replay = await LoadClient.connect(node.port, `replay-${factor}`, { clean: false })
    const load = new OfferedLoad(operation, factor * capacity)
    // While its buffers fill, the node works on thousands of messages that it acknowledges only later.
    await load.run(seconds / 2)
    const [startUs, replayedBefore] = [processorUs(node), replay.received]
    const { offered, sent, useful } = await load.run(seconds)
    const endMs = performance.now()
    const cpuUs = processorUs(node) - startUs
    replay.destroy()
    await until(async () => (await latencyOf(operation)) <= 2 * normalMs + 5, RECOVERY)
    peak = Math.max(peak, useful)
    figures[`useful per second at ${factor}×`] = useful
    figures[`useful per CPU second at ${factor}×`] = (useful * seconds * 1e6) / cpuUs
    figures[`multiple offered at ${factor}×`] = offered / capacity
    figures[`node's CPU % at ${factor}×`] = cpuUs / seconds / 1e4
    if (factor !== FACTORS.at(-1)) continue
    figures['multiple sent at 10×'] = sent / capacity
    figures['% of peak at 10×'] = (100 * useful) / peak
    figures['seconds until normal latency'] = (performance.now() - endMs) / 1000
    if (source !== logins) figures['replayed per second at 10×'] = (replay.received - replayedBefore) / seconds
  }
  return { ...figures, 'peak resident MiB': residentKiB(node).peak / 1024 }
}

const overloadRow = (name: string, source: Source): Row => ({
  name: `overload, ${name}`,
  seconds: 10,
  measure: async (contenders, seconds) => {
    const readings: Readings = new Map()
    for (const build of BUILDS) {
      const executable = contenders.executableOf(build)
      if (executable !== undefined) readings.set(build, await inScope((scope) => overload(scope, executable, source, seconds)))
    }
    return readings
  },
})

export const OVERLOAD_ROWS: readonly Row[] = [
  overloadRow('logins', logins),
  overloadRow('MQTT publishes', mqttPublishes),
  overloadRow('Kafka publishes', kafkaPublishes),
  overloadRow('AMQP publishes', amqpPublishes),
  overloadRow('RocketMQ publishes', rocketmqPublishes),
]
