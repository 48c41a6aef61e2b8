// SPDX-License-Identifier: Apache-2.0
// The admin route that streams a backup.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, fileRoute } from '#contract/http/route'
import type { Backups } from '../backups.ts'

const AS_IT_IS =
  'Back up the local data without confirming that it is current, and without its corrupt parts. Use this after a loss of quorum or of data.'
const SKIP_UNAVAILABLE = 'Leave out the logs that have no leader. The backup names them, and a restore creates them empty.'

export function backupRoutes(backups: Backups): readonly ApiRoute[] {
  return [
    fileRoute(
      {
        method: 'get',
        path: '/backup',
        tag: 'Node',
        summary: 'Back up the whole cluster into one file, which `robustmq restore` reads',
        role: 'admin',
        worksWhileStarting: true,
        query: z.object({
          asItIs: z.enum(['true', 'false']).default('false').describe(AS_IT_IS),
          skipUnavailable: z.enum(['true', 'false']).default('false').describe(SKIP_UNAVAILABLE),
        }),
        failures: [ERROR_CODES.quotaExceeded, ERROR_CODES.notReady, ERROR_CODES.conflict],
      },
      async ({ query }) => {
        const { createdAt, bytes, chunks } = await backups.start(query.asItIs === 'true', query.skipUnavailable === 'true')
        return { name: `robustmq-${createdAt.replaceAll(/[^\dTZ]/g, '')}.backup`, bytes, chunks }
      },
    ),
  ]
}
