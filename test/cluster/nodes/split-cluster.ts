// SPDX-License-Identifier: Apache-2.0
// Three meta nodes, three engines and two brokers. Only the brokers have Kafka settings, and only the others have the configuration file.
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { MetaCluster, SPLIT_LAYOUT } from '../meta-cluster.ts'
import { freePort, type ServerProcess, type TestScope } from '../server-process.ts'

export const META_NODES = [1, 2, 3] as const
export const ENGINES = [4, 5, 6] as const

export interface SplitBroker {
  readonly id: number
  readonly process: ServerProcess
  /** The address of the broker's Kafka listener. */
  readonly bootstrap: string
}

export interface SplitCluster {
  readonly cluster: MetaCluster
  /** The brokers, ordered by id. */
  readonly brokers: readonly [SplitBroker, SplitBroker]
}

export async function startSplitCluster(context: TestScope, config = ''): Promise<SplitCluster> {
  const settings = [`admin.password=${PASSWORD}`, 'mqtt.sys_interval=1s', 'engine.stripes=2', 'meta.data_groups=4']
  const cluster = await MetaCluster.startLayout(context, { ...SPLIT_LAYOUT, brokers: 0 }, { settings, config })
  const startBroker = async (name: string): Promise<SplitBroker> => {
    const port = await freePort()
    const process = await cluster.spawnBroker(name, { settings: [...settings, `kafka.port=${port}`, 'kafka.initial_rebalance_delay=0s'] })
    await process.untilReady()
    const { nodeId } = (await (await ConnectorApi.login(process.httpPort)).ask('GET', '/node')) as { nodeId: number }
    return { id: nodeId, process, bootstrap: `127.0.0.1:${port}` }
  }
  const [one, other] = await Promise.all([startBroker('one'), startBroker('other')])
  return { cluster, brokers: one.id < other.id ? [one, other] : [other, one] }
}
