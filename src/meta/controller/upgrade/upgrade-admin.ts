// SPDX-License-Identifier: Apache-2.0
// Admin routes that show and finalize an upgrade.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, route } from '#contract/http/route'
import type { UpgradeFinalizer } from './upgrade-finalizer.ts'
import { UPGRADE_STATES } from './upgrade-status.ts'

const NODES = z.array(z.number().int()).readonly()

const STATUS = z
  .object({
    state: z
      .enum(UPGRADE_STATES)
      .describe('mixed: some members run an earlier release. unfinalized: none does, but they can return to it.'),
    message: z.string().describe('Whether a rollback is possible, and until when.'),
    olderNodes: NODES.describe('The members that last started on an older release.'),
    silentNodes: NODES.describe('The other members that are down or starting. They pause the countdown, and their risks are not listed.'),
    secondsLeft: z.number().int().optional().describe('Until the upgrade is finalized automatically. Absent if there is no countdown.'),
    rollbackRisks: z.array(z.string()).readonly().describe('What a rollback would delete or break.'),
  })
  .meta({ id: 'UpgradeStatus' })

export function upgradeRoutes(finalizer: UpgradeFinalizer): readonly ApiRoute[] {
  const common = { tag: 'Upgrade', reply: STATUS } as const
  return [
    route(
      { ...common, method: 'get', path: '/cluster/upgrade', summary: 'Show whether an upgrade can be rolled back', role: 'viewer' },
      () => finalizer.status(),
    ),
    route(
      {
        ...common,
        method: 'post',
        path: '/cluster/finalize',
        summary: 'Finalize an upgrade, which enables the new data format and rules out a rollback',
        role: 'admin',
        risk: 'none',
        failures: [ERROR_CODES.conflict],
      },
      async () => {
        await finalizer.finalize()
        return await finalizer.status()
      },
    ),
  ]
}
