// SPDX-License-Identifier: Apache-2.0
// What the operator does, with the commands of the manual. Each operation starts `fault` so that the two overlap.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { messageOf } from '#base/error'
import type { SplitKind } from '#contract/client/cluster/group-split'
import { ZONES } from './deployment.ts'
import type { Soak } from './faults.ts'
import type { SoakNode } from './node.ts'

export type Operation = (soak: Soak, fault: () => Promise<void>) => Promise<void>

/** A command may fail while the fault lasts, and this often afterwards. */
const FAILURES_MAX = 3
const RETRY_MS = 5000

/** Runs `robustmq ctl` on `node` during the fault, and repeats it until it succeeds. */
async function ctl({ scope }: Soak, node: SoakNode, fault: () => Promise<void>, ...words: readonly string[]): Promise<void> {
  scope.log(`ctl ${words.join(' ')}`)
  let isFaulty = true
  const repeat = async (): Promise<void> => {
    for (let failures = 0; ; await pause(RETRY_MS)) {
      try {
        return await node.command('ctl', ...words)
      } catch (error) {
        if (!isFaulty && ++failures > FAILURES_MAX) throw error
        scope.log(`  repeating after: ${messageOf(error).split('\n').at(-1)}`)
      }
    }
  }
  const faulted = fault().then(() => {
    isFaulty = false
  })
  await Promise.all([repeat(), faulted])
}

const noFault = async (): Promise<void> => {}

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

export const backUpAndRestore: Operation = async (soak, fault) => {
  const { scope, deployment, traffic } = soak
  const file = join(scope.directory, 'cluster.backup')
  const restored = await deployment.createRestoreTarget()
  const replayed = await traffic.verifyBackup(
    () => ctl(soak, deployment.stable('broker'), fault, 'backup', file),
    async () => {
      await restored.command('restore', file)
      await restored.start()
      return restored.ports
    },
  )
  scope.log(`${restored.name} has every consumer's backlog, and a history of ${replayed} messages`)
  await restored.kill()
  for (const path of [file, restored.dataPath]) rmSync(path, { recursive: true })
}

export const faultOnly: Operation = (_soak, fault) => fault()
