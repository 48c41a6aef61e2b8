// SPDX-License-Identifier: Apache-2.0
// The brokers that are compared, and their use of CPU time and memory.
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import { ApacheKafka } from '../../../cluster/apache-kafka/apache-kafka.ts'
import { startKafkaCluster, startKafkaNode } from '../../../cluster/kafka/kafka-nodes.ts'
import { residentKiB } from '../../../cluster/process-figures.ts'
import type { TestScope } from '../../../cluster/server-process.ts'

/** The flags of kafka-server-start.sh and kafka-run-class.sh. */
export const KAFKA_JVM_FLAGS = [
  '-Xms1G',
  '-Xmx1G',
  '-server',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
  '-XX:MaxInlineLevel=15',
]
/** The JVM compiles for minutes. Leaving that out gives the cost of a Kafka that has run for long. */
export const JVM_COMPILER_THREAD = /^C[12] Compiler/
/** A node below this share of a core has finished the background work that a run has caused. */
const IDLE = { share: 0.05, intervalMs: 100, attempts: 15 } as const

export class Brokers {
  readonly bootstrap: string
  readonly pids: readonly number[]

  private constructor(bootstrap: string, processes: readonly { readonly pid: number }[]) {
    this.bootstrap = bootstrap
    this.pids = processes.map(({ pid }) => pid)
  }

  static async robustmq(scope: TestScope, nodes: number): Promise<Brokers> {
    // The nodes inherit the variables that every installation sets. Kafka runs without them.
    const inherited = process.env
    process.env = { ...MEMORY_VARIABLES, ...inherited }
    try {
      if (nodes === 1) {
        const node = await startKafkaNode(scope)
        return new Brokers(node.bootstrap, [node.process])
      }
      const { cluster, bootstrap } = await startKafkaCluster(scope)
      return new Brokers(
        bootstrap,
        cluster.nodes.map((node) => cluster.process(node)),
      )
    } finally {
      process.env = inherited
    }
  }

  static async kafka(scope: TestScope, nodes: number): Promise<Brokers> {
    const settings = {
      'group.initial.rebalance.delay.ms': 0,
      'min.insync.replicas': Math.min(nodes, 2),
      // By default, a deleted topic's files are removed a minute later, during another row.
      'log.segment.delete.delay.ms': 500,
    }
    const kafka = await ApacheKafka.start(scope, { nodes, settings, jvmFlags: KAFKA_JVM_FLAGS })
    return new Brokers(kafka.bootstrap, kafka.processes)
  }

  /** User and system time of all nodes. */
  get cpuUs(): number {
    let totalNs = 0
    for (const pid of this.pids)
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        const read = (file: string): string => readUnlessExited(`/proc/${pid}/task/${thread}/${file}`)
        if (!JVM_COMPILER_THREAD.test(read('comm'))) totalNs += Number(read('schedstat').split(' ')[0])
      }
    return totalNs / 1000
  }

  /** The resident memory of the largest node, now and at its highest. */
  get residentMiB(): { readonly now: number; readonly peak: number } {
    const all = this.pids.map((pid) => residentKiB({ pid }))
    return { now: Math.max(...all.map(({ now }) => now)) / 1024, peak: Math.max(...all.map(({ peak }) => peak)) / 1024 }
  }

  /** Resolves with `cpuUs` once the nodes are idle. */
  async settledCpuUs(): Promise<number> {
    let cpuUs = this.cpuUs
    for (let attempt = 0; attempt < IDLE.attempts; attempt++) {
      const beforeUs = cpuUs
      await sleep(IDLE.intervalMs)
      cpuUs = this.cpuUs
      if (cpuUs - beforeUs < IDLE.share * IDLE.intervalMs * 1000 * this.pids.length) break
    }
    return cpuUs
  }
}

export function readUnlessExited(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return ''
    throw error
  }
}
