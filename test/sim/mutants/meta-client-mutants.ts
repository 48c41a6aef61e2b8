// SPDX-License-Identifier: Apache-2.0
// Injected bugs in remote access to meta groups, and in the switch between a replica and the remote leader.
import type { Mutant } from './mutant.ts'

const COMMON = { hunt: 'meta-clients', expected: ['meta client', 'liveness', 'ended itself'], seedsMax: 120 } as const

export const META_CLIENT_MUTANTS: readonly Mutant[] = [
  {
    ...COMMON,
    name: 'meta-client-lost-proposal-had-no-effect',
    rule: 'T21',
    file: 'src/meta/service/group/host-connection.js',
    from: 'call.fail(isProposal ?',
    to: 'call.fail(false ?',
  },
  {
    ...COMMON,
    name: 'meta-client-switches-with-proposals-in-flight',
    rule: 'T21',
    file: 'src/meta/service/group/routed-group.js',
    from: 'if (this.#inFlight > 0)',
    to: 'if (false)',
    scenario: 'routes switch',
  },
  {
    ...COMMON,
    name: 'meta-client-follows-an-older-term',
    rule: 'T22',
    file: 'src/meta/service/group/remote-group.js',
    from: 'if (term < this.#term)',
    to: 'if (false)',
  },
  {
    ...COMMON,
    name: 'meta-client-reads-right-after-a-switch',
    rule: 'T22',
    file: 'src/meta/service/group/routed-group.js',
    from: 'if (route.catchUp !== undefined)',
    to: 'if (false)',
  },
  {
    ...COMMON,
    name: 'meta-client-barrier-asks-no-quorum',
    rule: 'T22',
    file: 'src/meta/service/group/group-server.js',
    from: 'await local.readIndex()',
    to: 'undefined',
    scenario: 'deposed leaders resume',
  },
  {
    ...COMMON,
    name: 'meta-client-forgets-an-interrupted-deletion',
    rule: 'R50',
    file: 'src/meta/service/group/group-slot.js',
    from: 'if (isStale || ',
    to: 'if (isStale || false && ',
  },
]
