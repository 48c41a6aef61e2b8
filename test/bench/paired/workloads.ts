// SPDX-License-Identifier: Apache-2.0
// The workloads of a paired comparison. Each advances in steps of about 20 ms, within which the machine's speed hardly changes.
import assert from 'node:assert/strict'
import { must } from '#base/assert'
import { connectAmqp, endpointAt, openChannel } from '../../cluster/amqp/amqp-nodes.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { consume, publish } from '../table/amqp-rows.ts'
import { type Arrivals, persistentDevices, repeat, shortConnections } from '../table/arrivals.ts'
import type { Build, Contender, Contenders } from '../table/contenders.ts'
import { kafkaPublishes, logins, rocketmqPublishes, type Source, startOperations } from '../table/operations.ts'
import { connectClients, type Traffic } from '../table/traffic.ts'

export interface Subject {
  readonly pids: readonly number[]
  /** The steps of a round, and of its warm-up. */
  readonly stepCount: number
  /** Resolves with the number of messages or connections. */
  step(): Promise<number>
}

export type Workload = (scope: TestScope, contenders: Contenders, build: Build) => Promise<Subject>

const SHORT_STEPS = { seconds: 0.02, stepCount: 120 } as const
/** A node needs 100 ms of fleet traffic before it coalesces turns. */
const FLEET_STEPS = { seconds: 0.2, stepCount: 20 } as const
const ARRIVALS_PER_STEP = 40

async function owned(scope: TestScope, starting: Promise<Contender | undefined>): Promise<Contender> {
  const contender = must(await starting, 'both builds exist')
  // A graceful stop would first publish the will messages of thousands of devices.
  scope.after(() => {
    for (const pid of contender.pids) process.kill(pid, 'SIGKILL')
    return contender.stop()
  })
  return contender
}

const startNodes = (scope: TestScope, contenders: Contenders, build: Build, nodes: 1 | 3): Promise<Contender> =>
  owned(scope, nodes === 1 ? contenders.start(build) : contenders.startCluster(build))

const messages =
  (traffic: Traffic, nodes: 1 | 3 = 1): Workload =>
  async (scope, contenders, build) => {
    const contender = await startNodes(scope, contenders, build, nodes)
    const run = await connectClients(scope, contender, traffic)
    const { seconds, stepCount } = traffic.isEvenlySpaced === true ? FLEET_STEPS : SHORT_STEPS
    return { pids: contender.pids, stepCount, step: async () => (await run(seconds)).received }
  }

const connections =
  (arrivals: Arrivals, stepCount: number, nodes: 1 | 3 = 1): Workload =>
  async (scope, contenders, build) => {
    const contender = await startNodes(scope, contenders, build, nodes)
    const arrive = arrivals(scope, contender)
    return { pids: contender.pids, stepCount, step: () => arrive(ARRIVALS_PER_STEP).then(() => ARRIVALS_PER_STEP) }
  }

const operations =
  (source: Source, count: number): Workload =>
  async (scope, contenders, build) => {
    const executable = must(contenders.executableOf(build), 'both builds exist')
    const { node, operation } = await startOperations(scope, source, { executable })
    const step = (): Promise<number> => repeat(count, 64, async () => assert.ok(await operation())).then(() => count)
    return { pids: [node.pid], stepCount: SHORT_STEPS.stepCount, step }
  }

const queue =
  (prefetch: number, count: number): Workload =>
  async (scope, contenders, build) => {
    const { port, pids } = await owned(scope, contenders.startAmqp(build))
    const open = async () => openChannel(await connectAmqp(endpointAt(port)))
    const publisher = await open()
    await publisher.assertQueue('bench', { arguments: { 'x-queue-type': 'quorum' } })
    const untilConsumed = await consume(await open(), 'bench', prefetch)
    let sent = 0
    const step = async (): Promise<number> => {
      sent += count
      await publish(publisher, 'bench', sent - count, sent, 100)
      await untilConsumed(sent)
      return count
    }
    return { pids, stepCount: SHORT_STEPS.stepCount, step }
  }

const pairs = (count: number, qos: Traffic['qos']): Traffic => ({ shape: 'pairs', publishers: count, subscribers: count, qos })
const fleet = (qos: 0 | 1, rate: number): Traffic => ({ ...pairs(1000, qos), rate, isEvenlySpaced: true })

export const WORKLOADS: Readonly<Record<string, Workload>> = {
  'fleet pairs, QoS 0': messages(fleet(0, 10)),
  'fleet pairs, QoS 1': messages(fleet(1, 6)),
  'fleet fan-in, QoS 1': messages({ ...fleet(1, 10), shape: 'fan', subscribers: 1 }),
  'fleet on a cluster, QoS 1': messages({ ...pairs(200, 1), rate: 5, isSpread: true }, 3),
  'lone message, QoS 1': messages({ ...pairs(1, 1), rate: 500 }),
  'closed loop, QoS 1': messages({ ...pairs(1, 1), isClosedLoop: true }),
  'batches, QoS 0': messages(pairs(50, 0)),
  'batches, QoS 1': messages(pairs(50, 1)),
  'batches of 1 KiB, QoS 1': messages({ ...pairs(50, 1), payloadBytes: 1024, version: 5 }),
  'short connections': connections(shortConnections, 100),
  'devices come online, one node': connections(persistentDevices, 60),
  'devices come online, cluster': connections(persistentDevices, 20, 3),
  'logins with a will message': operations(logins, 32),
  'Kafka produce': operations(kafkaPublishes, 64),
  'RocketMQ send': operations(rocketmqPublishes, 32),
  'AMQP, prefetch 100': queue(100, 300),
}
