// SPDX-License-Identifier: Apache-2.0
// When a node concludes that it was removed from the cluster.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { MembershipStatus } from '#contract/client/meta-admin-client'
import { type AdministeredGroup, AdminService, RemovalWatch } from '#meta'
import { HandClock } from '../../../hand-clock.ts'

const SILENT = { log: () => undefined, scope: () => SILENT }
const NO_QUORUM = new PlatformError(ERROR_CODES.notLeader, 'no leader is known')

class Fixture {
  readonly clock = new HandClock()
  readonly asked: number[] = []
  /** The "is removed" value of each notification. */
  readonly notified: boolean[] = []
  isLeftOut = true
  answer: MembershipStatus | Error = 'removed'
  readonly ends: Error[] = []
  readonly watch = new RemovalWatch(
    { clock: this.clock, logger: SILENT, crash: (reason) => void this.ends.push(reason) },
    {
      self: 3,
      isLeftOut: () => this.isLeftOut,
      others: () => [1, 2],
      onRemovalChange: (isRemoved) => void this.notified.push(isRemoved),
      adminOf: (node) => ({
        standing: async () => {
          this.asked.push(node)
          if (this.answer instanceof Error) throw this.answer
          return this.answer
        },
      }),
    },
  )

  /** Runs the given number of checks. */
  async look(count = 1): Promise<void> {
    for (let round = 0; round < count; round++) {
      this.clock.pass(2_000)
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
}

describe('an excluded node', () => {
  it('becomes unready when one member confirms its removal, and exits when a second does', async () => {
    const fixture = new Fixture()
    await fixture.watch.start()
    await fixture.look()
    assert.match(String(fixture.watch.unready()), /node 3 was removed from the cluster/)
    assert.deepEqual([fixture.ends, fixture.notified], [[], [true]])
    await fixture.look()
    assert.deepEqual(fixture.asked, [1, 2])
    assert.match(String(fixture.ends[0]?.message), /empty data_path/)
  })

  it('waits while there is no quorum, while it is a member, and before it has ever joined', async () => {
    const fixture = new Fixture()
    await fixture.watch.start()
    for (const answer of [NO_QUORUM, 'member', 'stranger'] as const) {
      fixture.answer = answer
      await fixture.look(3)
    }
    assert.equal(fixture.asked.length, 9)
    assert.deepEqual([fixture.watch.unready(), fixture.ends], [undefined, []])
  })

  it('resumes once it has a leader again, regardless of earlier replies', async () => {
    const fixture = new Fixture()
    await fixture.watch.start()
    await fixture.look()
    fixture.isLeftOut = false
    await fixture.look(3)
    fixture.isLeftOut = true
    await fixture.look()
    assert.deepEqual([fixture.ends, fixture.notified], [[], [true, false, true]])
    await fixture.watch.stop()
    assert.equal(fixture.clock.timerCount, 0)
  })
})

describe("a node's membership status", () => {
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

  it('is "member" only while the root group includes the node', async () => {
    const admin = new AdminService(() => [group(1, async () => [1]), group(2, async () => [1, 3])], addresses, new Map())
    assert.deepEqual([await admin.standing(1), await admin.standing(3)], ['member', 'removed'])
  })

  it('distinguishes a removed node from one that never served', async () => {
    const admin = new AdminService(() => [group(1, async () => [1]), group(2, async () => [1])], addresses, new Map())
    assert.deepEqual([await admin.standing(3), await admin.standing(2), await admin.standing(9)], ['removed', 'stranger', 'stranger'])
  })

  it('is not known while the root group has no quorum', async () => {
    const admin = new AdminService(() => [group(1, () => Promise.reject(NO_QUORUM)), group(2, async () => [1])], addresses, new Map())
    await assert.rejects(admin.standing(3), { code: ERROR_CODES.notLeader })
  })
})
