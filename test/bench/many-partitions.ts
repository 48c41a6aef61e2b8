// SPDX-License-Identifier: Apache-2.0
// Three nodes take many Kafka partitions through a kill and a restart, and every record is compared. Prints the duration of each phase,
// and the CPU time and resident memory of each node.
//
//   node dist/test/bench/many-partitions.js [--partitions 10000] [--idle-seconds 10] [--set KEY=VALUE]...
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { startKafkaCluster } from '../cluster/kafka/kafka-nodes.ts'
import { ManyPartitions } from '../cluster/kafka/many-partitions.ts'
import { processorUs, residentKiB } from '../cluster/process-figures.ts'
import type { ServerProcess, TestScope } from '../cluster/server-process.ts'

const { values } = parseArgs({
  options: {
    partitions: { type: 'string', default: '10000' },
    'idle-seconds': { type: 'string', default: '10' },
    set: { type: 'string', multiple: true, default: [] },
  },
})
const endings: Parameters<TestScope['after']>[0][] = []
const context: TestScope = { after: (end) => void endings.push(end) }

try {
  const nodes = await startKafkaCluster(context, { settings: [`kafka.partitions_max=${values.partitions}`, ...values.set] })
  const scenario = new ManyPartitions(context, nodes, Number(values.partitions))
  const running = (): readonly ServerProcess[] => scenario.running.map((node) => nodes.cluster.process(node))
  const measure = async (phase: string, step: () => Promise<void>): Promise<void> => {
    const startMs = performance.now()
    const usedUs = new Map(running().map((node) => [node, processorUs(node)]))
    await step()
    const seconds = Math.round((performance.now() - startMs) / 100) / 10
    const cpuSeconds = running().map((node) => Math.round((processorUs(node) - (usedUs.get(node) ?? 0)) / 1e4) / 100)
    const residentMiB = running().map((node) => Math.round(residentKiB(node).now / 1024))
    process.stdout.write(`${JSON.stringify({ phase, seconds, cpuSeconds, residentMiB })}\n`)
  }
  await scenario.run(async (phase, step) => {
    await measure(phase, step)
    if (phase === 'quiesce') await measure('idle', () => sleep(1000 * Number(values['idle-seconds'])))
  })
} finally {
  for (const end of endings.reverse()) await end()
}
