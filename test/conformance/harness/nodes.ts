// SPDX-License-Identifier: Apache-2.0
// The nodes under test: one, or a cluster of which the tests know only one broker.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { must } from '#base/assert'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'

/** TEST_NODES=3 runs the tests against three nodes with all roles, TEST_NODES=split against three meta nodes, three engines and two brokers. */
const NODES = process.env['TEST_NODES'] ?? '1'
/** Whether a stopping node can redirect its clients to other nodes. */
export const HAS_OTHERS = NODES !== '1'

export interface NodesOptions {
  readonly settings: readonly string[]
  readonly config?: string
}

/** All nodes, the one that the tests talk to first. Resolves when all are ready. */
export async function startNodes(context: TestScope, { settings, ...rest }: NodesOptions): Promise<readonly ServerProcess[]> {
  if (NODES === 'split') {
    // Loaded on demand: it imports the gRPC client.
    const { MetaCluster, SPLIT_LAYOUT } = await import('../../cluster/meta-cluster.ts')
    const cluster = await MetaCluster.startLayout(context, SPLIT_LAYOUT, { settings, ...rest })
    cluster.disconnect()
    return [...cluster.brokers, ...cluster.nodes.map((node) => cluster.process(node))]
  }
  const directory = temporaryDirectory(context)
  if (NODES === '1') return [await ServerProcess.start({ context, directory, settings, ...rest })]
  const ports: number[] = []
  while (ports.length < Number(NODES)) ports.push(await freePort())
  const addresses = ports.map((port, at) => `${at + 1}=127.0.0.1:${port}`).join(',')
  const nodes = await Promise.all(
    ports.map((port, at) => {
      const own = join(directory, String(at + 1))
      mkdirSync(own)
      const place = [`node_id=${at + 1}`, `grpc_port=${port}`, `meta_addrs=${addresses}`]
      return ServerProcess.spawn({ context, directory: own, settings: [...place, ...settings], ...rest })
    }),
  )
  await Promise.all(nodes.map((node) => node.untilReady()))
  const [first, second, ...others] = nodes
  return [must(second, 'a cluster has a second node'), must(first, 'and a first'), ...others]
}
