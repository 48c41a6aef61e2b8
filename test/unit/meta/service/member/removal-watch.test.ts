// SPDX-License-Identifier: Apache-2.0
// When a node takes it for certain that it was removed from the cluster, and when it does not.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { MembershipStatus } from '#contract/client/meta-admin-client'
import { type AdministeredGroup, AdminService, RemovalWatch } from '#meta'
import { HandClock } from '../../../hand-clock.ts'

const SILENT = { log: () => undefined, scope: () => SILENT }
const NO_MAJORITY = new PlatformError(ERROR_CODES.notLeader, 'no leader is known')

class Bench {
  readonly clock = new HandClock()
  readonly asked: number[] = []
  /** Whether it was removed, each time that this was said. */
  readonly told: boolean[] = []
  isLeftOut = true
  answer: MembershipStatus | Error = 'removed'
  readonly ends: Error[] = []
  readonly watch = new RemovalWatch(
    { clock: this.clock, logger: SILENT, crash: (reason) => void this.ends.push(reason) },
    {
      self: 3,
      isLeftOut: () => this.isLeftOut,
      others: () => [1, 2],
      onRemovalChange: (isRemoved) => void this.told.push(isRemoved),
      adminOf: (node) => ({
        standing: async () => {
          this.asked.push(node)
          if (this.answer instanceof Error) throw this.answer
          return this.answer
        },
      }),
    },
  )

  /** So many looks. */
  async look(count = 1): Promise<void> {
    for (let round = 0; round < count; round++) {
      this.clock.pass(2_000)
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
}

describe('a node that is left out', () => {
  it('is unready after the first member that says so, and ends after the second', async () => {
    const bench = new Bench()
    await bench.watch.start()
    await bench.look()
    assert.match(String(bench.watch.unready()), /node 3 was removed from the cluster/)
    assert.deepEqual([bench.ends, bench.told], [[], [true]])
    await bench.look()
    assert.deepEqual(bench.asked, [1, 2])
    assert.match(String(bench.ends[0]?.message), /empty data_path/)
  })

  it('waits while nobody has a majority, while it is a member, and before it has ever been one', async () => {
    const bench = new Bench()
    await bench.watch.start()
    for (const answer of [NO_MAJORITY, 'member', 'stranger'] as const) {
      bench.answer = answer
      await bench.look(3)
    }
    assert.equal(bench.asked.length, 9)
    assert.deepEqual([bench.watch.unready(), bench.ends], [undefined, []])
  })

  it('goes on when it has a leader again, whatever was said before', async () => {
    const bench = new Bench()
    await bench.watch.start()
    await bench.look()
    bench.isLeftOut = false
    await bench.look(3)
    bench.isLeftOut = true
    await bench.look()
    assert.deepEqual([bench.ends, bench.told], [[], [true, false, true]])
    await bench.watch.stop()
    assert.equal(bench.clock.timerCount, 0)
  })
})

describe('the standing of a node', () => {
  const group = (id: number, members: () => Promise<readonly number[]>): AdministeredGroup => ({
    id,
    status: () => assert.fail('what one replica knows does not count'),
    currentMembers: members,
    changeMembers: async () => undefined,
    transferLeadership: async () => undefined,
  })
  const versions = [1, 2, 3].map((node) => ({ node, address: '', programVersion: node === 2 ? 0 : 1 }))
  const addresses = {
    members: async () => ({ clusterVersion: 1, members: versions }),
    setAddress: async () => undefined,
    removeAddress: async () => undefined,
  }

  it('is that of a member as long as one group has it', async () => {
    const admin = new AdminService(() => [group(1, async () => [1]), group(2, async () => [1, 3])], addresses, new Map())
    assert.equal(await admin.standing(3), 'member')
  })

  it('tells who was removed from who has never served', async () => {
    const admin = new AdminService(() => [group(1, async () => [1]), group(2, async () => [1])], addresses, new Map())
    assert.deepEqual([await admin.standing(3), await admin.standing(2), await admin.standing(9)], ['removed', 'stranger', 'stranger'])
  })

  it('is not known while one group has no majority', async () => {
    const admin = new AdminService(() => [group(1, async () => [1]), group(2, () => Promise.reject(NO_MAJORITY))], addresses, new Map())
    await assert.rejects(admin.standing(3), { code: ERROR_CODES.notLeader })
  })
})
