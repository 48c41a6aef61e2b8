// SPDX-License-Identifier: Apache-2.0
// Nodes that serve Kafka clients. Each keeps its port across restarts.
import { MetaCluster, type MetaClusterOptions } from '../meta-cluster.ts'
import { freePort, type ServerOptions, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

/** Disables the initial rebalance delay of three seconds. */
const QUICK = 'kafka.initial_rebalance_delay=0s'

export interface KafkaNode {
  readonly process: ServerProcess
  readonly kafkaPort: number
  readonly directory: string
  /** '127.0.0.1:9092' */
  readonly bootstrap: string
  /** Starts another process on the same data and ports. The previous one must have exited. */
  again(): Promise<KafkaNode>
}

export async function startKafkaNode(context: TestScope, options: Partial<ServerOptions> = {}): Promise<KafkaNode> {
  const kafkaPort = await freePort()
  const ports = { port: await freePort(), httpPort: await freePort() }
  const directory = options.directory ?? temporaryDirectory(context)
  const settings = [`kafka.port=${kafkaPort}`, QUICK, ...(options.settings ?? [])]
  const again = async (): Promise<KafkaNode> => {
    const process = await ServerProcess.start({ ...options, directory, ports, settings, context })
    return { process, kafkaPort, directory, bootstrap: `127.0.0.1:${kafkaPort}`, again }
  }
  return await again()
}

export interface KafkaCluster {
  readonly cluster: MetaCluster
  /** The comma-separated addresses of all nodes. */
  readonly bootstrap: string
  kafkaPortOf(node: number): number
}

/** Three nodes with all roles. */
export async function startKafkaCluster(context: TestScope, options: MetaClusterOptions = {}): Promise<KafkaCluster> {
  const ports = [await freePort(), await freePort(), await freePort()]
  const kafkaPortOf = (node: number): number => ports[node - 1] ?? 0
  const cluster = await MetaCluster.start(context, {
    ...options,
    settings: ['roles=meta,broker,engine', QUICK, ...(options.settings ?? [])],
    settingsOf: (node) => [`kafka.port=${kafkaPortOf(node)}`, ...(options.settingsOf?.(node) ?? [])],
  })
  return { cluster, bootstrap: ports.map((port) => `127.0.0.1:${port}`).join(','), kafkaPortOf }
}
