// SPDX-License-Identifier: Apache-2.0
// Bugs that show only after a restore, an edit of a connector, or in a tenant.
import { NO_STALE_GUARDS } from './broker-mutants.ts'
import type { Mutant, Replacement } from './mutant.ts'

const COMMON = { hunt: 'restores', rule: 'O1', seedsMax: 200 } as const
const LOST_MESSAGE = ['without progress', 'not in the history']

const withoutRepair = (repair: string): Replacement => ({
  file: 'roles/restore/repairs.js',
  from: `const ${repair} = {`,
  to: `const ${repair} = { isNeeded: () => false }, removed = {`,
})

const REPAIRS: readonly (readonly [repair: string, expected: readonly string[], scenario?: string])[] = [
  ['SKIP_PRODUCER_IDS', ['producer id']],
  ['SKIP_SESSION_EPOCHS', [' got client-n', 'copy n of'], 'during the QoS 2 exchanges'],
  ['SKIP_DELAYED_IDS', LOST_MESSAGE, 'seconds ahead'],
  ['RETIRE_PACKET_IDS', LOST_MESSAGE, 'first connections'],
  ['CLAMP_CURSORS', ['cursor'], 'checkpoints of a link'],
  ['DISTRUST_LINK_CHECKPOINTS', ['exact', 'complete'], 'checkpoints of a link'],
  ['REPLAY_RETAINED_MESSAGES', ['retained value'], 'seconds ahead'],
  ['COUNT_REBUILD', ['lost'], 'queue logs differ'],
  ['KEEP_RECORD_IDS', ['exact', 'duplicate']],
  ['BEGIN_LEADER_EPOCH', ['leader epoch']],
]

export const OPERATION_MUTANTS: readonly Mutant[] = [
  ...REPAIRS.map(([repair, expected, scenario]) => ({
    ...COMMON,
    ...withoutRepair(repair),
    name: `restore-does-not-${repair.toLowerCase().replaceAll('_', '-')}`,
    expected,
    ...(scenario !== undefined && { scenario }),
  })),
  {
    ...COMMON,
    name: 'restore-leaves-packet-ids-to-the-first-connection',
    scenario: 'first connections',
    file: 'roles/restore/repair/packet-ids.js',
    from: 'await retireInLogs(target, logs);',
    to: ';',
    also: {
      file: 'src/protocol/mqtt/connect/resume-session.js',
      from: 'if (sequence <= PACKET_ID_MAX)',
      to: `if (sequence <= PACKET_ID_MAX && isFirstAfterRestore) {
        if (position >= 0) await restoreRetired(session, sequence, { log, position });
        await releaseInLog(session, sequence, log);
      } else if (sequence <= PACKET_ID_MAX)`,
    },
    expected: LOST_MESSAGE,
  },
  {
    ...COMMON,
    name: 'edited-filter-starts-new-logs-at-their-end',
    scenario: 'a paused rule',
    rule: 'C1',
    hunt: 'operations',
    file: 'src/connector/run/hold/edited-progress.js',
    from: 'withNewLogs(deps.store, before.filters, before.places)',
    to: 'before.places',
    expected: ['exact', 'complete'],
  },
  {
    name: 'failover-keeps-the-appends-of-tenants',
    rule: 'Q18',
    file: 'src/broker/node-resources.js',
    from: 'this.#deps.engine.abandonAppends();',
    to: 'this.#deps.engine.defaultTenant.abandonAppends();',
    also: NO_STALE_GUARDS,
    hunt: 'brokers',
    scenario: "a tenant's client fails over",
    expected: ['story'],
    seedsMax: 50,
  },
]
