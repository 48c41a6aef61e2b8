// SPDX-License-Identifier: Apache-2.0
// Restores of backup files and recovery points, and the check that continuous backup keeps working.
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../cluster/eventually.ts'
import type { Endpoint } from './client/client.ts'
import { BACKUP, BACKUP_KEEP_MINUTES } from './configuration.ts'
import { RECOVERY } from './deployment.ts'
import type { Soak } from './faults.ts'
import type { SoakNode } from './node.ts'
import { ctl, type Operation, read } from './operator.ts'

export type Layout = 'standalone' | 'split'
type Restore = (...source: readonly string[]) => Promise<Endpoint>

interface Point {
  readonly id: string
  readonly completedAt: string
  readonly state: 'complete' | 'partial'
}

/** An older point could expire while it is being restored. */
const POINT_AGE_MS_MAX = (BACKUP_KEEP_MINUTES - 2) * 60_000

const numberOf = ({ id }: Point): number => Number.parseInt(id, 10)

/** Lends `verify` a way to restore into empty nodes, and removes them afterwards. `verify` returns the size of the history it has read. */
async function withCopy({ scope, deployment }: Soak, layout: Layout, verify: (restore: Restore) => Promise<number>): Promise<void> {
  const nodes = await deployment.createRestoreTarget(layout)
  const replayed = await verify(async (...source) => {
    for (const node of nodes) if (node.role !== 'broker') await node.command('restore', ...source)
    await Promise.all(nodes.map((node) => node.start()))
    return (nodes.at(-1) as SoakNode).ports
  })
  scope.log(`the ${layout} restore has every consumer's backlog, and a history of ${replayed} messages`)
  await Promise.all(nodes.map((node) => node.kill()))
  for (const { dataPath } of nodes) rmSync(dataPath, { recursive: true })
}

export const restoreFile =
  (layout: Layout): Operation =>
  async (soak, fault) => {
    const file = join(soak.scope.directory, 'cluster.backup')
    const backUp = (): Promise<void> => ctl(soak, soak.deployment.stable('broker'), fault, 'backup', file)
    await withCopy(soak, layout, (restore) => soak.traffic.verifyBackup(backUp, () => restore(file)))
    rmSync(file)
  }

/** Restores any recent complete point, which may have been written during this round's fault or an earlier operation. */
export const restorePoint =
  (layout: Layout): Operation =>
  async (soak, fault) => {
    await fault()
    await Promise.all([soak.traffic.verify(), untilNextPoint(soak)])
    const { data: points } = await read<{ data: readonly Point[] }>(soak, '/backups/points?limit=1000')
    const candidates = points.flatMap((point) => {
      const completedMs = Date.parse(point.completedAt)
      // The list has no start times, but a point begins after its predecessor has completed.
      const previous = points.find((other) => numberOf(other) < numberOf(point))
      const isEligible = point.state === 'complete' && completedMs > Date.now() - POINT_AGE_MS_MAX && previous !== undefined
      return isEligible ? { id: point.id, beganAfterMs: Date.parse(previous.completedAt), completedMs } : []
    })
    const point = soak.random.pick(candidates)
    soak.scope.log(`restoring point ${point.id} of ${new Date(point.completedMs).toISOString()}, one of ${candidates.length}`)
    await withCopy(soak, layout, (restore) =>
      soak.traffic.verifyPoint(point, () => restore('--archive', BACKUP.archive, '--point', point.id)),
    )
  }

export function untilNextPoint(soak: Soak): Promise<void> {
  const sinceMs = Date.now()
  return eventually(async () => {
    const status = await read<{ state: string; newestAt?: string }>(soak, '/backups')
    assert.ok(status.state === 'ok' && Date.parse(status.newestAt ?? '') > sinceMs, `no new recovery point: ${JSON.stringify(status)}`)
  }, RECOVERY)
}
