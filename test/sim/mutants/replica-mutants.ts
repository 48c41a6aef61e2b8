// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the handling of stalled disks, and in the life cycle of replicas.
import type { Mutant } from './mutant.ts'

type Injected = Omit<Mutant, 'hunt' | 'expected' | 'seedsMax'>

const STALLS: readonly Injected[] = [
  {
    name: 'stalled-disk-keeps-leading',
    rule: 'R14',
    file: 'src/raft/core/raft-core.js',
    from: 'this.#successors = options.successors;',
    to: '',
  },
  {
    name: 'stalled-disk-keeps-its-quiescent-groups',
    rule: 'R14',
    file: 'src/raft/peer/peer-disks.js',
    from: 'onFasterPeer();',
    to: ';',
  },
  {
    name: 'stalled-disk-gets-leadership-back',
    rule: 'R14',
    file: 'src/raft/peer/peer-disks.js',
    from: "isSlow: kind === 'slowDisk'",
    to: 'isSlow: false',
  },
  {
    name: 'stalled-disk-yields-to-equally-slow-ones',
    rule: 'R14',
    file: 'src/raft/peer/peer-disks.js',
    from: 'report.latencyMs * FASTER_FACTOR <= local.latencyMs',
    to: 'true',
  },
  {
    name: 'stalled-disks-never-finish-an-election',
    rule: 'R14',
    file: 'src/raft/host.js',
    from: '? BACKOFF_MAX : 1',
    to: '? 1 : 1',
  },
  {
    name: 'full-disk-keeps-leading',
    rule: 'R49',
    file: 'src/raft/disk/disk-monitor.js',
    from: 'return this.#isFull();',
    to: 'return false;',
  },
]

const KEEPS_ITS_STORE = { file: 'src/raft/replica-kv.js', from: 'this.#isRevoked = true;', to: '' }

const RETURNS: readonly Injected[] = [
  {
    name: 'dropped-replica-keeps-writing',
    rule: 'R41',
    ...KEEPS_ITS_STORE,
    also: [
      { file: 'src/raft/peer/snapshot-exchange.js', from: 'this.#group(group.id) === group', to: 'true' },
      { file: 'src/raft/location/log-location.js', from: 'this.#isClosed = true;', to: '' },
    ],
  },
  {
    name: 'dropped-replica-is-not-marked',
    rule: 'R41',
    file: 'src/engine/hosting/logs-on-disk.js',
    from: 'await setDropMarker(this.#kv, log, true);',
    to: '',
  },
]

export const REPLICA_MUTANTS: readonly Mutant[] = [
  ...STALLS.map((injected): Mutant => ({ ...injected, hunt: 'stalls', expected: ['handover'], seedsMax: 200 })),
  ...RETURNS.map((injected): Mutant => ({ ...injected, hunt: 'returns', expected: ['leftover', 'ended itself'], seedsMax: 200 })),
  {
    name: 'log-outruns-every-snapshot',
    rule: 'R42',
    file: 'src/raft/group/driver.js',
    from: 'this.#holds.begin(to, index);',
    to: '',
    hunt: 'bandwidth',
    expected: ['liveness'],
    seedsMax: 200,
  },
]
