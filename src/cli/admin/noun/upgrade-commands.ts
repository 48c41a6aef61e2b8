// SPDX-License-Identifier: Apache-2.0
// The `ctl cluster` commands for the status and for finalizing an upgrade. They use the admin API, which a standalone node has too.
import { type Command, command } from '../command.ts'

export const UPGRADE_COMMANDS: readonly Command[] = [
  command('cluster status', 'GET /cluster/status', 'Show nodes, Raft groups, leaders and problems', { shows: 'cluster' }),
  command('cluster finalize', 'POST /cluster/finalize', 'Finalize an upgrade, which enables the new data format and rules out a rollback', {
    done: 'the upgrade is finalized',
  }),
  command('cluster upgrade-status', 'GET /cluster/upgrade', 'Show whether an upgrade can be rolled back, and what a rollback would break'),
]
