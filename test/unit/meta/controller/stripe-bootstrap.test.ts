// SPDX-License-Identifier: Apache-2.0
// An engine bootstraps a stripe only when no other history of it can exist.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import { StripeBootstrap } from '#meta'
import { INITIAL_STATUS } from '../../../../src/raft/raft-group.ts'

const STRIPE = 4096
const SILENT = { log: () => undefined, scope: () => SILENT }

/** Engine 4's view of a cluster with meta nodes 1 to 3 and engines 4 and 5. */
interface Situation {
  readonly voters?: readonly number[]
  readonly unreported?: readonly number[]
  readonly record?: object
  readonly losesRace?: boolean
  readonly peer?: 'down' | 'starting' | 'has entries'
}

/** The voters with which engine 4 bootstraps the stripe in one round, if it does. */
async function bootstrapped({
  voters = [],
  unreported = [],
  record,
  losesRace = false,
  peer,
}: Situation): Promise<readonly number[] | undefined> {
  let outcome: readonly number[] | undefined
  const timers: (() => void)[] = []
  const after: Clock['after'] = (_, fire) => {
    timers.push(fire)
    return { cancel: () => undefined }
  }
  const serialTable: ClusterTables['serialTable'] = (_, read) => {
    const entry = read(record)
    const entries = new Map(entry === undefined ? [] : [[String(STRIPE), entry]])
    return { entries, isComplete: true, watch: async () => {}, upToDate: async () => {}, commit: async () => !losesRace }
  }
  const status = { ...INITIAL_STATUS, id: STRIPE, conf: { ...INITIAL_STATUS.conf, voters } }
  const empty = { ...INITIAL_STATUS, voters: [], learners: [], votesMax: 0, partial: [] }
  await new StripeBootstrap(
    { clock: { after }, logger: SILENT },
    { serialTable },
    {
      self: 4,
      stripes: () => [
        {
          id: STRIPE,
          isLeader: false,
          canBootstrap: true,
          status: () => status,
          bootstrap: (chosen) => {
            outcome = chosen
          },
        },
      ],
      votesMax: () => 3,
      members: () => ({ replicas: [4, 5], engines: [4, 5], eligible: [4, 5], unreported }),
      statusOf: async () => {
        if (peer === 'down') throw new PlatformError(ERROR_CODES.unreachable, 'node 5 is down')
        return [
          { ...empty, group: 1, leader: peer === 'starting' ? 0 : 1 },
          { ...empty, group: STRIPE, term: peer === 'has entries' ? 1 : 0 },
        ]
      },
    },
  ).start()
  timers.pop()?.()
  await new Promise(setImmediate)
  assert.equal(timers.length, 1, 'the round has ended')
  return outcome
}

const ALLOWED: Readonly<Record<string, Situation>> = {
  'all replicas are empty': {},
  'its fellow voters are meta-only nodes': { voters: [1, 2, 4] },
  'it crashed after its claim': { record: { state: 'claimed', node: 4 } },
  'the claimant was removed': { record: { state: 'claimed', node: 6 } },
}

const FORBIDDEN: Readonly<Record<string, Situation>> = {
  'the voters can elect a leader': { voters: [1, 4, 5] },
  'a founder has never started': { unreported: [3] },
  'another engine has claimed it': { record: { state: 'claimed', node: 5 } },
  'another engine wins the compare-and-set': { losesRace: true },
  'it had a leader before all replicas were lost': { record: { state: 'started' } },
  'another engine is down': { peer: 'down' },
  'another engine has not read its disk yet': { peer: 'starting' },
  'another engine has entries': { peer: 'has entries' },
}

for (const [name, situation] of Object.entries(ALLOWED))
  test(`an engine bootstraps a stripe when ${name}`, async () => assert.deepEqual(await bootstrapped(situation), [4, 5]))

for (const [name, situation] of Object.entries(FORBIDDEN))
  test(`an engine leaves a stripe alone when ${name}`, async () => assert.equal(await bootstrapped(situation), undefined))
