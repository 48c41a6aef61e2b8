// SPDX-License-Identifier: Apache-2.0
// Exactly one node has the duties of a group.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Roster } from '#meta'
import { HandClock } from '../../hand-clock.ts'

const ROLES = new Map([
  [1, ['meta']],
  [2, ['meta', 'engine']],
  [7, ['broker']],
  [8, ['broker']],
  [9, ['broker']],
])
const GROUPS = [...Array(16).keys()]

/** All nodes but broker 9 have started. */
async function started() {
  const entries = new Map<string, number>()
  const table = {
    entries,
    watch: async () => {},
    put: async (name: string, epoch: number) => entries.set(name, epoch),
    remove: async (name: string) => entries.delete(name),
  }
  const clock = new HandClock()
  const members = new Set(ROLES.keys())
  /** Nodes whose first incarnation is fenced. */
  const fenced = new Set<number>()
  const nodes = [...members].map((self) => {
    const incarnation = { node: self, bootEpoch: 1 }
    const roster = new Roster(clock, { table: () => table } as never, {
      self,
      liveness: { incarnation, isFenced: ({ node, bootEpoch }) => bootEpoch === 1 && fenced.has(node) },
      members: () => [...members],
      rolesOf: (node) => ROLES.get(node) ?? [],
      leads: () => self === 1,
    })
    return { self, identity: incarnation, roster }
  })
  for (const { self, roster } of nodes) if (self !== 9) await roster.start()
  /** The distinct sets of nodes that have a group's duties under this leader. */
  const assignees = (leader: number): readonly string[] => {
    const of = (id: number) => nodes.filter(({ self, roster }) => roster.hasDutiesOf({ id, leader, isLeader: self === leader }))
    return [
      ...new Set(
        GROUPS.map((id) =>
          of(id)
            .map(({ self }) => self)
            .join('+'),
        ),
      ),
    ].sort()
  }
  return { entries, clock, members, fenced, nodes, assignees }
}

it("a leader that can publish runs the group's timers itself, and no node does without a leader", async () => {
  const { assignees } = await started()
  assert.deepEqual(assignees(2), ['2'])
  assert.deepEqual(assignees(0), [''])
})

it('the duties of a meta-only leader are spread over the started brokers, fail over and return', async () => {
  const { assignees, fenced, nodes, clock } = await started()
  assert.deepEqual(assignees(1), ['7', '8'])
  fenced.add(7)
  assert.deepEqual(assignees(1), ['8'])
  fenced.add(8)
  assert.deepEqual(assignees(1), [''])
  for (const { identity } of nodes) identity.bootEpoch = 2
  clock.pass(1_000)
  assert.deepEqual(assignees(1), ['7', '8'])
})

it('a broker that has left loses its duties and its entry', async () => {
  const { assignees, members, entries, clock } = await started()
  members.delete(8)
  assert.deepEqual(assignees(1), ['7'])
  clock.pass(1_000)
  assert.deepEqual([...entries.keys()], ['2', '7'])
})
