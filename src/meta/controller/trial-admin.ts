// SPDX-License-Identifier: Apache-2.0
// The admin routes that show and end a trial, and that resume the archives of a restored cluster.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { Effect } from '#contract/change/effect'
import { notOnTrial } from '#contract/client/restoration'
import { type ApiRoute, route, TIME } from '#contract/http/route'
import type { RestorationTable } from './restoration-table.ts'

const TRIAL = z
  .object({
    isTrial: z.boolean().describe('Whether this cluster is a trial copy, which runs no connector and changes no archive.'),
    takenAt: TIME.optional().describe('The time of the data that the cluster was restored from.'),
  })
  .meta({ id: 'Trial' })

const END_EFFECTS: readonly Effect[] = [
  { kind: 'data-loss', message: 'whatever has become too old since the data was taken expires' },
  {
    kind: 'notice',
    message:
      'connectors, bridges and links start, and archives are written. If the original still runs, sources may take its messages, and sinks repeat them',
  },
]

export function trialRoutes(table: RestorationTable): readonly ApiRoute[] {
  const requireTrial = async (): Promise<void> => {
    await table.upToDate()
    if (!table.isTrial) throw new PlatformError(ERROR_CODES.conflict, 'this cluster is no trial copy')
  }
  const common = { tag: 'Storage', path: '/trial' }
  return [
    route({ ...common, method: 'get', summary: 'Show whether this cluster is a trial copy', role: 'viewer', reply: TRIAL }, async () => ({
      isTrial: table.isTrial,
      takenAt: table.row && formatRfc3339(table.row.takenAtMs),
    })),
    route(
      {
        ...common,
        method: 'delete',
        summary: 'End the trial, and make this copy an ordinary cluster',
        role: 'admin',
        risk: 'data-loss',
        preview: () => requireTrial().then(() => END_EFFECTS),
        failures: [ERROR_CODES.conflict],
      },
      async () => {
        await requireTrial()
        await table.update((row) => ({ ...row, isTrial: undefined }))
      },
    ),
    route(
      {
        tag: 'Storage',
        method: 'post',
        path: '/archives/resume',
        summary: 'Resume archiving and backups, which a restore has paused',
        role: 'admin',
        risk: 'none',
        failures: [ERROR_CODES.conflict],
      },
      async () => {
        await table.upToDate()
        if (table.isTrial) throw new PlatformError(ERROR_CODES.conflict, notOnTrial('it changes no archive'))
        await table.update((row) => (row.areArchivesPaused ? { ...row, areArchivesPaused: undefined } : row))
      },
    ),
  ]
}
