// SPDX-License-Identifier: Apache-2.0
// Scripted scenarios. In most, a node returns under its old identity with a stale or empty disk (R25, R35, R46). Detection depends on the
// order of events. Of three voters, A leads, B is isolated and lagging, and X has acknowledged entries that B lacks. X then loses them and
// A is isolated. B and X form a quorum, so a vote from X for B would lose acknowledged writes.
import { must } from '#base/assert'
import type { NodeId } from '#raft'
import { GRACE_TIMEOUTS } from '../../../src/raft/core/vote/vote-guard.ts'
import type { Cluster, RegisterNode } from './cluster.ts'
import { type DataCopy, withTornTails } from './cluster-node.ts'
import { LivenessBroken } from './liveness.ts'

/** The operations available to a scenario, besides the cluster's own. */
export interface Stage {
  readonly cluster: Cluster
  /** The timeout of an election. */
  readonly electionMs: number
  runFor(durationMs: number): Promise<void>
  /** Waits for a condition, and fails on timeout. */
  until(what: string, holds: () => boolean): Promise<void>
  /** Restricts clients to these nodes. */
  ask(nodes: readonly NodeId[]): void
  /** Resolves when every client has completed several more calls. */
  served(): Promise<void>
}

export interface Scenario {
  readonly name: string
  readonly voters: number
  /** Whether nodes verify each other's identity. */
  readonly identified: boolean
  readonly play: (stage: Stage) => Promise<void>
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'a stale disk, detected from the heartbeat of a leader that cannot hear the node',
    voters: 3,
    identified: false,
    play: async (stage) => {
      const cast = await begin(stage)
      const { cluster } = stage
      cluster.peers.cut(cast.x.id, cast.a.id)
      comeBack(stage, cast, cast.copy)
      await stage.runFor(stage.electionMs / 2)
      await provokeElection(stage, cast)
    },
  },
  {
    // The node needs a snapshot, so it stays stale for a while.
    name: "a stale disk, detected from a leader's knowledge of an earlier term",
    voters: 3,
    identified: false,
    play: async (stage) => {
      const cast = await begin(stage)
      for (let round = 0; round < 4; round++) await stage.served()
      const { cluster } = stage
      cluster.freeze([cast.x.id])
      cast.x.kill()
      await stage.until('the leader has stepped down', () => cluster.statusOf(cast.a)?.role === 'follower')
      cluster.thaw()
      comeBack(stage, cast, cast.copy)
      await stage.until('the leader leads again', () => cluster.statusOf(cast.a)?.role === 'leader')
      await stage.runFor(stage.electionMs / 2)
      await provokeElection(stage, cast)
    },
  },
  {
    name: 'a stale disk that the node has recorded, and that no peer reports again',
    voters: 3,
    identified: false,
    play: async (stage) => {
      const cast = await begin(stage)
      comeBack(stage, cast, cast.copy)
      await stage.runFor(stage.electionMs)
      isolate(stage.cluster, cast.a.id)
      if (!cast.x.alive) cast.x.start()
      await provokeElection(stage, cast)
    },
  },
  {
    name: 'an empty disk under the old identity, known to a follower',
    voters: 3,
    identified: true,
    play: async (stage) => {
      const cast = await begin(stage)
      isolate(stage.cluster, cast.a.id)
      comeBack(stage, cast, undefined)
      await provokeElection(stage, cast)
    },
  },
  {
    name: 'an empty disk under the old identity, detected through the leader',
    voters: 3,
    identified: false,
    play: async (stage) => {
      const cast = await begin(stage)
      comeBack(stage, cast, undefined)
      await stage.until('the empty node has ended', () => cast.x.hasLostData)
      await provokeElection(stage, cast)
    },
  },
  {
    name: 'a truncated log and a lagging node start before the node that has everything',
    voters: 3,
    identified: false,
    play: async (stage) => {
      const cast = await begin(stage)
      const { cluster } = stage
      cluster.freeze([cast.a.id])
      cast.a.kill()
      comeBack(stage, cast, withTornTails(cast.copy))
      cluster.heal()
      stage.ask([cast.b.id, cast.x.id])
      await stage.runFor((stage.electionMs * GRACE_TIMEOUTS) / 2)
      cast.a.start()
      cluster.thaw()
      await stage.served()
      await stage.until('the truncated node is resynchronized', () => cast.x.serving)
    },
  },
  {
    name: 'all nodes return with torn tails and elect without a grace period; then all but one, and elect after it',
    voters: 5,
    identified: false,
    play: async (stage) => {
      const { cluster } = stage
      restartTorn(cluster, cluster.nodes())
      await stage.runFor((stage.electionMs * GRACE_TIMEOUTS) / 2)
      const leader = cluster.leader()
      if (leader === undefined) throw new LivenessBroken('all voters are back, and none is elected')
      await stage.served()
      cluster.freeze([leader.id])
      leader.kill()
      restartTorn(cluster, cluster.running())
      await stage.served()
      cluster.thaw()
    },
  },
  {
    // The vote then changes the hard state without the term, and must still be written (R12). With one node down, every vote counts.
    name: "a voter learns a term from a refused pre-vote, before the candidate's request arrives",
    voters: 4,
    identified: false,
    play: async (stage) => {
      const { cluster } = stage
      const [down, a, b, x] = cluster.nodes() as [RegisterNode, RegisterNode, RegisterNode, RegisterNode]
      cluster.freeze([down.id])
      down.kill()
      for (const [from, to] of [
        [a, b],
        [b, x],
        [x, a],
      ] as const)
        cluster.peers.slow(from.id, to.id, stage.electionMs / 3)
      for (let round = 0; round < 20; round++) {
        const leader = cluster.leader()
        leader?.kill()
        leader?.start()
        await stage.until('a leader is elected', () => cluster.leader() !== undefined)
      }
      cluster.heal()
      cluster.thaw()
      await stage.served()
    },
  },
  {
    // Neither may serve a read, because the two are no quorum (R28).
    name: 'a deposed leader and one follower resume, and have not heard of the new leader',
    voters: 5,
    identified: false,
    play: async (stage) => {
      const { cluster } = stage
      for (let round = 0; round < 3; round++) {
        const leader = must(cluster.leader(), 'a cluster that serves has a leader')
        const [follower, ...majority] = cluster.nodes().filter((node) => node !== leader) as [RegisterNode, ...RegisterNode[]]
        for (const node of [leader, follower]) {
          node.pause(Number.POSITIVE_INFINITY)
          for (const { id } of majority) {
            cluster.peers.cut(node.id, id)
            cluster.peers.cut(id, node.id)
          }
        }
        stage.ask(majority.map(({ id }) => id))
        await stage.served()
        stage.ask([leader.id, follower.id])
        for (const node of [leader, follower]) node.resume()
        await stage.runFor(stage.electionMs)
        cluster.heal()
        stage.ask(cluster.nodes().map(({ id }) => id))
        await stage.served()
      }
    },
  },
]

/** The nodes die in the middle of a write, and lose nothing else. */
function restartTorn(cluster: Cluster, nodes: readonly RegisterNode[]): void {
  for (const node of nodes) {
    node.kill()
    cluster.rollBack(node, withTornTails(node.copyData()))
    node.start()
  }
}

interface NodeRoles {
  readonly a: RegisterNode
  readonly b: RegisterNode
  readonly x: RegisterNode
  /** A copy of X's data from before it acknowledged the entries that B lacks. */
  readonly copy: DataCopy
}

async function begin(stage: Stage): Promise<NodeRoles> {
  const { cluster } = stage
  const a = must(cluster.leader(), 'the scenario begins with a leader')
  const [b, x] = cluster.nodes().filter((node) => node !== a) as [RegisterNode, RegisterNode]
  await stage.until('all have met', () => cluster.nodes().every((node) => cluster.statusOf(node)?.leader === a.id && node.serving))
  x.kill()
  const copy = x.copyData()
  x.start()
  await stage.until('the copied node is back', () => x.serving)
  await stage.served()
  isolate(cluster, b.id)
  stage.ask([a.id, x.id])
  await stage.served()
  return { a, b, x, copy }
}

/** X dies, and is started at once on other data. */
function comeBack({ cluster }: Stage, { x }: NodeRoles, data: DataCopy | undefined): void {
  x.kill()
  cluster.rollBack(x, data)
  x.start()
}

/** Connects B and X without A for many election timeouts. Then heals the network, and the remaining nodes must serve. */
async function provokeElection(stage: Stage, { a, b, x }: NodeRoles): Promise<void> {
  const { cluster } = stage
  isolate(cluster, a.id)
  for (const [from, to] of [
    [b.id, x.id],
    [x.id, b.id],
  ] as const)
    cluster.peers.restore(from, to)
  stage.ask([b.id, x.id])
  await stage.runFor(stage.electionMs * 20)
  cluster.heal()
  stage.ask([a.id, b.id])
  await stage.served()
}

function isolate(cluster: Cluster, id: NodeId): void {
  for (const other of cluster.nodes()) {
    if (other.id === id) continue
    cluster.peers.cut(id, other.id)
    cluster.peers.cut(other.id, id)
  }
}
