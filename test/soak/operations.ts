// SPDX-License-Identifier: Apache-2.0
// Operations on the cluster's members, groups and backups.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { SplitKind } from '#contract/client/cluster/group-split'
import { ZONES } from './deployment.ts'
import type { SoakNode } from './node.ts'
import { ctl, noFault, type Operation } from './operator.ts'

export const addEngine: Operation = async ({ scope, deployment, random }, fault) => {
  const { name } = await deployment.add('engine', random.pick(ZONES.filter((zone) => zone !== deployment.stableZone)))
  scope.log(`added ${name}`)
  await fault()
}

/** Drains and removes the older engine of the zone that has two. */
export const removeEngine: Operation = async (soak, fault) => {
  const { deployment } = soak
  const engines = deployment.having('engine')
  const engine = engines.find(({ zone }) => zone === engines.at(-1)?.zone) as SoakNode
  const { nodeId } = (await (await engine.login()).ask('GET', '/node')) as { readonly nodeId: number }
  soak.scope.log(`removing ${engine.name}`)
  await ctl(soak, deployment.stable('meta'), fault, 'cluster', 'drain', String(nodeId))
  engine.expectExit()
  await ctl(soak, deployment.stable('meta'), noFault, 'cluster', 'remove', String(nodeId))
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

export const backUpAndRestore =
  (layout: 'standalone' | 'split'): Operation =>
  async (soak, fault) => {
    const { scope, deployment, traffic } = soak
    const file = join(scope.directory, 'cluster.backup')
    const restored = await deployment.createRestoreTarget(layout)
    const replayed = await traffic.verifyBackup(
      () => ctl(soak, deployment.stable('broker'), fault, 'backup', file),
      async () => {
        for (const node of restored) if (node.role !== 'broker') await node.command('restore', file)
        await Promise.all(restored.map((node) => node.start()))
        return (restored.at(-1) as SoakNode).ports
      },
    )
    scope.log(`the ${layout} restore has every consumer's backlog, and a history of ${replayed} messages`)
    await Promise.all(restored.map((node) => node.kill()))
    for (const path of [file, ...restored.map(({ dataPath }) => dataPath)]) rmSync(path, { recursive: true })
  }
