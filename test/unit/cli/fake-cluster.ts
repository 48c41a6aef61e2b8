// SPDX-License-Identifier: Apache-2.0
// A fake cluster without consensus. Its nodes answer operator requests, and its leaders apply changes or fail as the test specifies.

import { must } from '#base/assert'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterAccess } from '#cli'
import type { ReplicaMove } from '#contract/client/cluster/replica-directory'
import type {
  GroupAssignment,
  KnownNode,
  MemberChange,
  MetaAdminClient,
  MetaGroupStatus,
  MetaMembers,
} from '#contract/client/meta-admin-client'

export interface FakeGroup {
  readonly group: number
  leader: number
  voters: number[]
  learners: number[]
  commit: number
  /** Set for a log group, which manages its own membership. */
  votesMax?: number
}

/** A clock that advances whenever a caller waits. */
export class WaitingClock implements Clock {
  nowMs = 0
  readonly waits: (() => void)[] = []

  monotonic(): number {
    return this.nowMs
  }

  realtime(): number {
    return this.nowMs
  }

  after(delayMs: number, fire: () => void): { cancel(): void } {
    this.nowMs += delayMs
    for (const wait of this.waits.splice(0)) wait()
    queueMicrotask(fire)
    return { cancel: () => undefined }
  }

  endOfJob(fire: () => void): void {
    this.endOfTurn(fire)
  }

  endOfTurn(fire: () => void): void {
    queueMicrotask(fire)
  }
}

export class FakeCluster implements ClusterAccess {
  groups: FakeGroup[]
  readonly addresses = new Map<number, string>()
  readonly versions = new Map<number, number>()
  readonly down = new Set<number>()
  /** Nodes that have just started: they answer, and know nothing of their groups. */
  readonly starting = new Set<number>()
  readonly drained = new Set<number>()
  /** By default, the metadata groups are assigned to their members. */
  assignments = (): readonly GroupAssignment[] =>
    this.groups
      .slice(1)
      .filter(({ votesMax }) => votesMax === undefined)
      .map(({ group, voters, learners }) => ({ group, replicas: voters.length, voters, learners, leaving: [] }))
  moves: readonly ReplicaMove[] = []
  /** What the nodes know about the members. */
  known: readonly KnownNode[] | undefined
  /** Called before a node that is down fails a call. */
  onSilence = async (): Promise<void> => {}
  /** Nodes that have no logs: only groups below 0x1000. */
  readonly withoutLogs = new Set<number>()
  /** How far each listed node has applied in all its groups. Other nodes are up to date. */
  readonly applied = new Map<number, number>()
  /** The errors with which the next changes fail. A log is dropped nevertheless. */
  readonly failures: ErrorCode[] = []
  /** The applied changes, in order. */
  readonly changes: string[] = []
  peers: ReadonlyMap<number, string> = new Map()

  constructor(voters: readonly number[], groups: readonly number[] = [1, 256]) {
    this.groups = groups.map((group) => ({
      group,
      leader: must(voters[0], 'there is a voter'),
      voters: [...voters],
      learners: [],
      commit: 10,
    }))
    for (const node of voters) {
      this.addresses.set(node, `h${node}:1`)
      this.versions.set(node, 1)
    }
  }

  setPeers(peers: ReadonlyMap<number, string>): void {
    this.peers = peers
  }

  admin(node: number): MetaAdminClient {
    return {
      status: () =>
        this.#answer(node, () =>
          this.groups.filter(({ group }) => group < 0x1000 || !this.withoutLogs.has(node)).map((group) => this.#statusOf(node, group)),
        ),
      assignments: () => this.#answer(node, () => this.assignments()),
      upgrade: () => Promise.reject(new PlatformError(ERROR_CODES.notFound, 'no such method')),
      memoryContents: () => this.#answer(node, () => ({ queueMessages: 0, partitionRecords: 0, isComplete: true })),
      moves: () => this.#answer(node, () => this.moves),
      members: () => this.#answer(node, () => this.#members(node)),
      changeMembers: (group, change, nodes) => this.#led(node, group, (of) => this.#change(of, change, nodes)),
      admitBroker: () => Promise.reject(new Error('no test lets a broker in')),
      drain: (whom, isDrained) =>
        this.#answer(node, () => {
          this.#failIfWanted()
          if (isDrained) this.drained.add(whom)
          else this.drained.delete(whom)
        }),
      transferLeadership: (group, to) =>
        this.#led(node, group, (of) => {
          of.leader = to
          this.changes.push(`transfer ${group} to ${to}`)
        }),
      numbers: () => this.#answer(node, () => new Map()),
      standing: () => this.#answer(node, () => 'member'),
      setAddress: (whom, address) =>
        this.#answer(node, () => {
          this.addresses.set(whom, address)
          this.changes.push(`address ${whom} ${address}`)
        }),
      dropLog: (group) =>
        this.#answer(node, () => {
          if (!this.groups.some((other) => other.group === group)) throw new PlatformError(ERROR_CODES.invalid, 'there is no such log')
          this.groups = this.groups.filter((other) => other.group !== group)
          this.changes.push(`drop ${group}`)
          this.#failIfWanted()
        }),
      removeAddress: (whom) =>
        this.#answer(node, () => {
          this.addresses.delete(whom)
          this.changes.push(`no address ${whom}`)
        }),
    }
  }

  async #answer<T>(node: number, give: () => T): Promise<T> {
    await Promise.resolve()
    if (this.down.has(node)) await this.onSilence()
    if (this.down.has(node) || !this.peers.has(node)) throw new PlatformError(ERROR_CODES.unreachable, `node ${node} is away`)
    return give()
  }

  #led(node: number, id: number, act: (group: FakeGroup) => void): Promise<void> {
    return this.#answer(node, () => {
      const group = must(
        this.groups.find(({ group: other }) => other === id),
        'the group exists',
      )
      if (group.leader !== node) throw new PlatformError(ERROR_CODES.notLeader, `group ${id} is not led by node ${node}`)
      this.#failIfWanted()
      act(group)
    })
  }

  #failIfWanted(): void {
    const failure = this.failures.shift()
    if (failure !== undefined) throw new PlatformError(failure, 'as the test wants it')
  }

  #change(group: FakeGroup, change: MemberChange, nodes: readonly number[]): void {
    group.voters = group.voters.filter((voter) => !nodes.includes(voter))
    group.learners = group.learners.filter((learner) => !nodes.includes(learner))
    if (change === 'promote') group.voters.push(...nodes)
    if (change === 'addLearner') group.learners.push(...nodes)
    this.#follow(group, change === 'remove' ? nodes : [])
    this.changes.push(`${change} ${group.group} ${nodes.join(' ')}`)
  }

  /** As placement does, makes the other metadata groups follow the root group, and the logs drop removed learners. */
  #follow({ leader, voters, learners }: FakeGroup, removed: readonly number[]): void {
    for (const group of this.groups.slice(1)) {
      if (group.votesMax === undefined) Object.assign(group, { leader, voters: [...voters], learners: [...learners] })
      else group.learners = group.learners.filter((node) => !removed.includes(node))
    }
  }

  #statusOf(node: number, { group, leader, voters, learners, commit, votesMax = 0 }: FakeGroup): MetaGroupStatus {
    if (this.starting.has(node))
      return { group, role: 'follower', term: 0, leader: 0, commit: 0, applied: 0, voters: [], learners: [], votesMax: 0, partial: [] }
    const applied = this.applied.get(node) ?? commit
    return {
      group,
      role: leader === node ? 'leader' : 'follower',
      term: 2,
      leader,
      commit,
      applied,
      voters,
      learners,
      votesMax,
      partial: [],
    }
  }

  #members(node: number): MetaMembers {
    if (this.starting.has(node)) return { clusterVersion: 0, members: [] }
    const ids = [...new Set([...this.addresses.keys(), ...this.versions.keys()])].sort((a, b) => a - b)
    const members = ids.map((node) => ({ node, address: this.addresses.get(node) ?? '', programVersion: this.versions.get(node) ?? 0 }))
    const health = this.known && { health: { roles: ['meta', 'engine'], unready: [], build: 'abc', known: this.known } }
    return { clusterVersion: VERSION_FLOOR, members, ...health }
  }
}
