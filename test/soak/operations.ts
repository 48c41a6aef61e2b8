// SPDX-License-Identifier: Apache-2.0
// Operations on the cluster's members and groups.
import type { SplitKind } from '#contract/client/cluster/group-split'
import { ZONES } from './deployment.ts'
import type { SoakNode } from './node.ts'
import { ctl, noFault, type Operation } from './operator.ts'

/** Upgrades the nodes in the given order while consumers have backlogs, and finalizes during the fault. */
export const upgrade =
  (nodes: readonly SoakNode[]): Operation =>
  async (soak, fault) => {
    const { deployment, traffic } = soak
    await traffic.disconnect(0.5)
    await deployment.upgrade(nodes)
    await traffic.verify()
    await traffic.disconnect(0.5)
    await ctl(soak, deployment.stable('broker'), fault, 'cluster', 'finalize')
    await ctl(soak, deployment.edge, noFault, 'cluster', 'finalize')
  }

export const addEngine: Operation = async ({ scope, deployment, random }, fault) => {
  const { name } = await deployment.add('engine', random.pick(ZONES.filter((zone) => zone !== deployment.stableZone)))
  scope.log(`added ${name}`)
  await fault()
}

/** Drains and removes the older engine of the zone that has two. Both commands wait through faults, so neither is repeated. */
export const removeEngine: Operation = async (soak, fault) => {
  const { deployment } = soak
  const engines = deployment.having('engine')
  const engine = engines.find(({ zone }) => zone === engines.at(-1)?.zone) as SoakNode
  const { nodeId } = (await (await engine.login()).ask('GET', '/node')) as { readonly nodeId: number }
  soak.scope.log(`removing ${engine.name}`)
  const run = (verb: string): Promise<void> => deployment.stable('meta').command('ctl', 'cluster', verb, String(nodeId), '--timeout', '5m')
  await Promise.all([run('drain'), fault()])
  engine.expectExit()
  await run('remove')
  deployment.nodes.delete(engine)
  await engine.kill()
}

export const split =
  (kind: SplitKind, to: number): Operation =>
  (soak, fault) =>
    ctl(
      soak,
      soak.deployment.stable('meta'),
      fault,
      'cluster',
      'split',
      kind,
      '--to',
      String(to),
      ...(kind === 'stripes' ? ['--force'] : []),
    )
