// SPDX-License-Identifier: Apache-2.0
// The steps of every restore: load, repair, verify, and keep the node's part (D-2730).
import { fillEmpty } from '#backup'
import { THIS_RELEASE } from '#base/compatibility/releases'
import { loadedReferences, requireArchived } from './archived-objects.ts'
import type { RestoredPart, RestoreInput, RestorePorts, RestorePurpose, RestoreTarget } from './input.ts'
import { noticesOf } from './notices.ts'
import { identify, keepPart, soleMemberOf } from './part.ts'
import { verifyPositions } from './repair/positions.ts'
import { REPAIRS } from './repairs.ts'

export interface Restored<Report> {
  readonly report: Report
  readonly warnings: readonly string[]
  /** What the restored cluster will do to the world outside, or refrain from. */
  readonly notices: readonly string[]
}

/** Rejects with conflict if the disk has data, with notFound if a take-over lacks archived objects, or with the input's error. A failure leaves the disk unchanged. */
export function restore<Report>(
  ports: RestorePorts,
  input: RestoreInput<Report>,
  part: RestoredPart,
  purpose: RestorePurpose,
): Promise<Restored<Report>> {
  const { disk, clock, hashing } = ports
  return fillEmpty(disk, async () => {
    // Earlier releases would run a trial copy as an ordinary cluster, so they must refuse its directory.
    await identify(ports, part, input.config, purpose === 'trial' ? THIS_RELEASE.version : input.clusterVersion)
    const kv = await ports.openKv()
    try {
      const target = { disk, clock, kv, part, purpose, config: soleMemberOf(part, input.config) }
      const loaded = await input.load(target)
      const { facts, report } = loaded
      const losses = part === 'metadata' ? [] : await checkArchived(ports, target)
      for (const repair of REPAIRS) if (repair.isNeeded(facts, purpose)) await repair.apply(target, facts)
      // The engine of a restore into split roles verifies the same metadata, and has the logs.
      const warnings = part === 'metadata' ? [] : await verifyPositions(target, facts.logs)
      const notices = await noticesOf(ports, target, facts)
      await keepPart(target, hashing, loaded)
      await kv.write([], { sync: true })
      return { report, warnings: [...losses, ...warnings], notices }
    } finally {
      await kv.close()
    }
  })
}

/** Returns warnings. The original of any other restore may still run, and delete its objects. */
async function checkArchived({ archived }: RestorePorts, target: RestoreTarget): Promise<readonly string[]> {
  if (archived === undefined) return []
  const { problems, unchecked } = await (await loadedReferences(target)).check(archived.archives, 'listing')
  return [...requireArchived(problems, archived.allowsPartial || target.purpose !== 'take-over'), ...unchecked]
}
