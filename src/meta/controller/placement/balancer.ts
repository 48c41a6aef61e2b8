// SPDX-License-Identifier: Apache-2.0
// Decides which nodes replicate each group. The functions are pure, and take time proportional to groups × nodes.
//
// A repair restores a group's replica count after a node was drained, demoted or removed. Balancing then separates replicas that share
// a zone or a machine, and evens out replicas and leaders within each pool. A move either separates replicas, or keeps them as far
// apart and goes to a node with at least two fewer. So balancing terminates, and a new node receives its share without a reshuffle of
// the others (D-1001, D-2030). Logs also have sizes: the `DiskBudget` vetoes moves onto a disk that lacks the space or would get too
// many bytes, and `planBytes` relieves the engines that have too many.
import type { NodeId } from '#base/port/peer-transport'
import { DiskBudget, type DiskUsage } from './disk-budget.ts'

/** A node that can store a kind of group. */
export interface Host {
  readonly id: NodeId
  /** Nodes with the same value fail together. */
  readonly machine: string
  /** A failure domain above the machine. A node without a zone shares it with no other. */
  readonly zone?: string | undefined
  /** False for a node that awaits its promotion. */
  readonly mayVote: boolean
  readonly isDrained: boolean
  readonly isDown: boolean
  /** The node is drained only because of a long outage. */
  readonly isAway?: boolean
  readonly isFull: boolean
  /** The node keeps a replica of every group. */
  readonly keepsAll: boolean
}

export interface ReplicaSet {
  /** The first is the preferred leader. */
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
}

export interface PlacedGroup extends ReplicaSet {
  readonly id: number
  /** The number of voters, if enough nodes exist. */
  readonly replicas: number
  /** Set if the only voter is also the only copy. */
  readonly copies?: 1 | undefined
  /** Nodes whose replica is being moved away. */
  readonly leaving: readonly NodeId[]
  /** An operator chose the voters. The group counts towards the load, but only a repair moves it. */
  readonly isPinned?: boolean
}

/** A group's next replica set. */
export interface Change extends ReplicaSet {
  /** Set if the group loses its pin. */
  readonly isPinned?: false
}

/** Groups with fewer voters get learners up to this number of copies (D-464), unless they ask for one. */
export const COPIES_MIN = 3
/** Concurrent balancing moves in a pool: at least the minimum, and one per so many groups. */
const MOVES_MIN = 2
const GROUPS_PER_MOVE = 32
/** Nodes may differ by this fraction of the mean load, so that creating or deleting a few of many logs moves nothing. */
const TOLERANCE = 0.05
/** Up to this size, all logs are equally cheap to move. */
const SMALL_LOG_BYTES = 1024 * 1024
/** More than a group has replicas, so that one shared zone outweighs any number of shared machines. */
const ZONE_WEIGHT = 1_024

/** A count per node. */
export class Load {
  readonly #counts = new Map<NodeId, number>()

  of(node: NodeId): number {
    return this.#counts.get(node) ?? 0
  }

  add(nodes: readonly NodeId[], amount = 1): void {
    for (const node of nodes) this.#counts.set(node, this.of(node) + amount)
  }

  meanOf(hosts: readonly Host[]): number {
    return hosts.reduce((sum, { id }) => sum + this.of(id), 0) / hosts.length
  }
}

/** The budget of all logs, which the plans of their pools share and update. */
export function budgetOf(usage: DiskUsage | undefined, logs: readonly PlacedGroup[], hosts: readonly Host[]): DiskBudget {
  const assigned = usage === undefined ? [] : logs.filter(({ id }) => usage.sizes.has(id))
  return new DiskBudget(
    usage,
    assigned.map((log) => ({ id: log.id, copies: copiesOf(log), hosts: [...log.voters, ...log.learners] })),
    hosts.filter(isActive).map(({ id }) => id),
  )
}

/**
 * The next changes for a pool: groups of one kind that share `hosts`. Empty once the pool is balanced, or while it must wait. Any group
 * evens out the counts equally well, so those in `justMoved` are spared if possible, and then the larger ones.
 */
export function planPool(
  groups: readonly PlacedGroup[],
  hosts: readonly Host[],
  budget = new DiskBudget(),
  justMoved: Pick<ReadonlySet<number>, 'has'> = new Set(),
): ReadonlyMap<number, Change> {
  const repairs = repairPool(groups, hosts, budget)
  const active = hosts.filter(isActive)
  // Moves would stall during an outage, and be reversed after it.
  if (repairs.size > 0 || active.some(({ isDown }) => isDown)) return repairs
  const moving = countMoving(groups, active)
  const movesMax = concurrentMovesMax(groups) - moving
  // The partitions of a topic have consecutive ids, and must not all move to the same node.
  const scattered = groups.toSorted((a, b) => scatter(a.id) - scatter(b.id))
  const sizeClassOf = ({ id }: PlacedGroup): number => Math.max(0, Math.ceil(Math.log2(budget.bytesOf(id) / SMALL_LOG_BYTES)))
  const cheapest = scattered.toSorted(
    (a, b) => Number(justMoved.has(a.id)) - Number(justMoved.has(b.id)) || sizeClassOf(a) - sizeClassOf(b),
  )
  let moves = moveReplicas(cheapest, active, movesMax, 'crowded', budget)
  if (moves.size === 0) moves = moveVotes(scattered, active, movesMax)
  if (moves.size === 0) moves = moveReplicas(cheapest, active, movesMax, 'aboveMean', budget)
  if (moves.size === 0 && moving === 0) moves = moveReplicas(cheapest, active, movesMax, 'any', budget)
  if (moves.size === 0 && moving === 0) moves = moveLeaders(scattered, active, movesMax)
  return changesOf(moves, hosts)
}

/**
 * Moves logs of any pool away from the engines that store too many bytes, the largest first. Waits for all other moves, because a disk's
 * figures are uncertain while replicas arrive and leave.
 */
export function planBytes(logs: readonly PlacedGroup[], hosts: readonly Host[], budget: DiskBudget): ReadonlyMap<number, Change> {
  const active = hosts.filter(isActive)
  const moves: Moves = new Map()
  const mustWait = !budget.isComplete || active.some(({ isDown }) => isDown) || countMoving(logs, active) > 0
  if (mustWait || !active.some(({ id }) => budget.isOverloaded(id))) return new Map()
  const movable = logs.filter(({ id, leaving, isPinned }) => budget.bytesOf(id) > 0 && leaving.length === 0 && isPinned !== true)
  for (const log of movable.sort((a, b) => budget.bytesOf(b.id) - budget.bytesOf(a.id))) {
    if (moves.size >= concurrentMovesMax(logs)) break
    const copies = copiesOf(log)
    const holders = hostsAmong(copies, active)
    const donors = holders.filter(({ id, keepsAll }) => !keepsAll && budget.isOverloaded(id))
    for (const from of donors.sort((a, b) => budget.excessOf(b.id) - budget.excessOf(a.id))) {
      const others = holders.filter((host) => host !== from)
      const keepsSpread = (host: Host): boolean => sharing(host, others) <= sharing(from, others)
      const able = active.filter((to) => !to.isFull && !holders.includes(to) && keepsSpread(to) && budget.relieves(log.id, from.id, to.id))
      const to = lowest(able, (host) => [sharing(host, others), budget.excessOf(host.id)])
      if (to === undefined) continue
      moves.set(log, copies.with(copies.indexOf(from.id), to.id))
      budget.reassign(log.id, [from.id], [to.id])
      break
    }
  }
  return changesOf(moves, hosts)
}

/** Returns a log to the host that it is leaving, if one of the `targets` of its move is going to run out of space. */
export function abandonMove(log: PlacedGroup, targets: readonly NodeId[], hosts: readonly Host[], budget: DiskBudget): Change | undefined {
  const copies = copiesOf(log)
  const target = targets.find((node) => copies.includes(node) && budget.cannotComplete(log.id, node))
  const source = hostsAmong(log.leaving, hosts).find(({ id, mayVote, isDown }) => mayVote && !isDown && !budget.cannotComplete(log.id, id))
  if (target === undefined || source === undefined) return undefined
  return toReplicaSet(copies.with(copies.indexOf(target), source.id), log.replicas, hosts)
}

/**
 * The new replica sets of the groups that need a repair. A pinned group loses its pin if the repair puts more of its replicas into one
 * zone, or it would stay that way after the zone's outage.
 */
export function repairPool(groups: readonly PlacedGroup[], hosts: readonly Host[], budget = new DiskBudget()): ReadonlyMap<number, Change> {
  const load = loadOf(groups)
  const repairs = new Map<number, Change>()
  for (const group of groups) {
    const repaired = repair(group, hosts, load, budget)
    if (isSame(repaired.voters, group.voters) && isSame(repaired.learners, group.learners)) continue
    const unpins = group.isPinned === true && zonePairs(copiesOf({ ...group, ...repaired }), hosts) > zonePairs(copiesOf(group), hosts)
    repairs.set(group.id, unpins ? { ...repaired, isPinned: false } : repaired)
  }
  return repairs
}

/**
 * Keeps the group's usable replicas, chooses the missing ones, and updates `load` and `budget`. A drained node stays only if no other can
 * replace it. A lost replica may be restored onto a disk that gets as full as the surviving ones, or a cluster whose retention is limited
 * by its disks could never replace a node. Otherwise a group rather stays short of a replica than fills a disk (D-2165).
 */
export function repair(group: PlacedGroup, hosts: readonly Host[], load = new Load(), budget = new DiskBudget()): ReplicaSet {
  const unchanged = { voters: group.voters, learners: group.learners }
  if (!hosts.some(({ mayVote }) => mayVote)) return unchanged
  const current = copiesOf(group)
  const chosen = hostsAmong(current, hosts).filter((host) => isActive(host) || isIrreplaceable(host, group))
  const count = Math.min(hosts.length, copyCountOf(group))
  const fits = (node: NodeId): boolean => {
    if (current.includes(node) || group.learners.includes(node) || budget.fits(group.id, node)) return true
    const survivors = hostsAmong(current, hosts).flatMap(({ id, isDown }) => (isDown ? [] : id))
    return survivors.length < count && budget.isLevelWith(group.id, node, survivors)
  }
  while (chosen.length < count) {
    const rank = (host: Host, at: number): Rank => [
      !host.mayVote,
      host.isDrained,
      current.includes(host.id) ? current.indexOf(host.id) : current.length,
      host.isDown,
      sharing(host, chosen),
      host.isFull,
      !group.learners.includes(host.id) && !group.leaving.includes(host.id),
      !budget.isWithinShare(group.id, host.id),
      load.of(host.id),
      (at + group.id) % hosts.length,
    ]
    const free = hosts.filter((host) => !chosen.includes(host))
    const able = free.filter(({ id }) => fits(id))
    const best = lowest(able, rank)
    if (able.length < free.length && free.some(isActive) && !able.some(isActive)) budget.blocked.add(group.id)
    if (best === undefined) break
    chosen.push(best)
  }
  // A demoted node keeps its vote until a successor has the space.
  const votes = votesAmong(chosen, group.replicas)
  const isShort = votes < Math.min(group.voters.length, votesAmong(hosts, group.replicas))
  if (votes === 0 || (isShort && hostsAmong(group.voters, hosts).length === group.voters.length)) return unchanged
  const copies = chosen.map(({ id }) => id)
  load.add(current, -1)
  load.add(copies)
  budget.reassign(group.id, current, copies)
  return toReplicaSet(copies, group.replicas, hosts)
}

/** No other node can get a log from its only host while that is down, and an outage is no reason to move it afterwards (D-2041). */
const isIrreplaceable = ({ isDown, isAway, mayVote }: Host, { copies, leaving }: PlacedGroup): boolean =>
  copies === 1 && leaving.length === 0 && mayVote && (isDown || isAway === true)

/** The new copies of each group, in the order of `copiesOf`. */
type Moves = Map<PlacedGroup, readonly NodeId[]>

/**
 * Which nodes give up replicas, in the order of urgency: those that share a zone or machine with another replica, then those above the
 * mean load. Any other comes last, or a replica would be moved only to make up for an earlier move.
 */
type Donors = 'crowded' | 'aboveMean' | 'any'

function moveReplicas(
  groups: readonly PlacedGroup[],
  active: readonly Host[],
  movesMax: number,
  donors: Donors,
  budget: DiskBudget,
): Moves {
  const load = loadOf(groups)
  const mean = load.meanOf(active)
  const moves: Moves = new Map()
  if (!budget.isComplete || (donors === 'crowded' ? isOneDomain(active) : isEven(load, active))) return moves
  for (const group of groups) {
    if (moves.size >= movesMax) break
    if (group.leaving.length > 0 || group.isPinned === true) continue
    const copies = copiesOf(group)
    const holders = hostsAmong(copies, active)
    const crowding = (host: Host): number => sharing(host, holders)
    if (donors === 'crowded' && holders.every((host) => crowding(host) === 0)) continue
    const free = active.filter((host) => !host.isFull && !holders.includes(host))
    for (const from of holders.toSorted((a, b) => crowding(b) - crowding(a) || load.of(b.id) - load.of(a.id))) {
      const others = holders.filter((host) => host !== from)
      const able = free.filter(({ id }) => (donors === 'crowded' ? budget.fits(group.id, id) : budget.keepsBalance(group.id, from.id, id)))
      const to = lowest(able, (host) => [sharing(host, others), load.of(host.id)])
      if (to === undefined) continue
      const separation = sharing(from, others) - sharing(to, others)
      const mayGive = donors === 'any' || (donors === 'aboveMean' && load.of(from.id) > mean && load.of(to.id) < mean)
      if (separation < 0 || (separation === 0 && !(mayGive && isUneven(load, from.id, to.id, mean)))) continue
      moves.set(group, copies.with(copies.indexOf(from.id), to.id))
      load.add([from.id], -1)
      load.add([to.id])
      budget.reassign(group.id, [from.id], [to.id])
      break
    }
  }
  return moves
}

/** Where two voters share a zone and a learner is in another, the learner takes over the vote. No data moves. */
function moveVotes(groups: readonly PlacedGroup[], active: readonly Host[], movesMax: number): Moves {
  const moves: Moves = new Map()
  for (const group of groups) {
    if (moves.size >= movesMax) break
    if (group.learners.length === 0 || group.leaving.length > 0 || group.isPinned === true) continue
    const copies = copiesOf(group)
    const last = group.voters.length - 1
    const before = voterPairs(group, copies, active)
    const better = hostsAmong(copies.slice(last + 1), active)
      .filter(({ isFull }) => !isFull)
      .map(({ id }) => swapped(copies, last, id))
      .find((order) => voterPairs(group, order, active) < before)
    if (better !== undefined) moves.set(group, better)
  }
  return moves
}

function moveLeaders(groups: readonly PlacedGroup[], active: readonly Host[], movesMax: number): Moves {
  const load = new Load()
  for (const { voters } of groups) load.add(voters.slice(0, 1))
  const mean = load.meanOf(active)
  const moves: Moves = new Map()
  if (isEven(load, active)) return moves
  for (const group of groups) {
    if (moves.size >= movesMax) break
    if (group.isPinned === true) continue
    const copies = copiesOf(group)
    const [from] = copies
    const keepsSpread = (id: NodeId): boolean =>
      group.voters.includes(id) || voterPairs(group, swapped(copies, 0, id), active) <= voterPairs(group, copies, active)
    const able = hostsAmong(copies, active).filter(({ id, isFull }) => !isFull && keepsSpread(id))
    const to = lowest(able, ({ id }) => [load.of(id)])?.id
    if (from === undefined || to === undefined || !isUneven(load, from, to, mean)) continue
    moves.set(group, swapped(copies, 0, to))
    load.add([from], -1)
    load.add([to])
  }
  return moves
}

const changesOf = (moves: Moves, hosts: readonly Host[]): ReadonlyMap<number, Change> =>
  new Map([...moves].map(([{ id, replicas }, copies]) => [id, toReplicaSet(copies, replicas, hosts)]))

const concurrentMovesMax = (groups: readonly PlacedGroup[]): number => Math.max(MOVES_MIN, Math.ceil(groups.length / GROUPS_PER_MOVE))

const countMoving = (groups: readonly PlacedGroup[], active: readonly Host[]): number =>
  groups.filter(({ leaving }) => leaving.some((node) => active.some(({ id }) => id === node))).length

const votesAmong = (hosts: readonly Host[], replicas: number): number => Math.min(replicas, hosts.filter(({ mayVote }) => mayVote).length)

function toReplicaSet(copies: readonly NodeId[], replicas: number, hosts: readonly Host[]): ReplicaSet {
  const votes = votesAmong(hostsAmong(copies, hosts), replicas)
  const extra = hosts.filter(({ id, keepsAll, isDrained }) => keepsAll && !isDrained && !copies.includes(id))
  return { voters: copies.slice(0, votes), learners: [...copies.slice(votes), ...extra.map(({ id }) => id)] }
}

function loadOf(groups: readonly PlacedGroup[]): Load {
  const load = new Load()
  for (const group of groups) load.add(copiesOf(group))
  return load
}

/** The replicas that count towards the balance: all but those that exist only because of `keepsAll`. */
const copiesOf = (group: PlacedGroup): readonly NodeId[] => [...group.voters, ...group.learners].slice(0, copyCountOf(group))

const copyCountOf = ({ replicas, copies }: PlacedGroup): number => Math.max(replicas, copies ?? COPIES_MIN)

const hostsAmong = (nodes: readonly NodeId[], hosts: readonly Host[]): Host[] =>
  nodes.map((node) => hosts.find(({ id }) => id === node)).filter((host) => host !== undefined)

export const isActive = ({ mayVote, isDrained }: Host): boolean => mayVote && !isDrained

const isUneven = (load: Load, from: NodeId, to: NodeId, mean: number): boolean =>
  load.of(from) - load.of(to) > Math.max(1, mean * TOLERANCE)

function isEven(load: Load, active: readonly Host[]): boolean {
  const mean = load.meanOf(active)
  const least = lowest(active, ({ id }) => [load.of(id)])
  return least === undefined || !active.some(({ id }) => isUneven(load, id, least.id, mean))
}

const sharesZone = (a: Host, b: Host): boolean => a.zone !== undefined && a.zone === b.zone

/** How closely the host's failure is tied to that of the other hosts: first by those in its zone, then by those on its machine. */
const sharing = (host: Host, hosts: readonly Host[]): number =>
  hosts.reduce(
    (sum, other) => (other === host ? sum : sum + ZONE_WEIGHT * Number(sharesZone(host, other)) + Number(other.machine === host.machine)),
    0,
  )

const isOneDomain = (hosts: readonly Host[]): boolean =>
  hosts.every(({ zone, machine }) => zone === hosts[0]?.zone && machine === hosts[0]?.machine)

/** The number of pairs of `nodes` that share a zone. */
const zonePairs = (nodes: readonly NodeId[], hosts: readonly Host[]): number =>
  hostsAmong(nodes, hosts).reduce((sum, host, at, all) => sum + all.slice(0, at).filter((other) => sharesZone(host, other)).length, 0)

const voterPairs = ({ voters }: PlacedGroup, copies: readonly NodeId[], hosts: readonly Host[]): number =>
  zonePairs(copies.slice(0, voters.length), hosts)

/** Exchanges `node` with the copy at `index`. */
const swapped = (copies: readonly NodeId[], index: number, node: NodeId): readonly NodeId[] =>
  copies.with(copies.indexOf(node), copies[index] as NodeId).with(index, node)

const isSame = (some: readonly NodeId[], others: readonly NodeId[]): boolean =>
  some.length === others.length && some.every((node, at) => node === others[at])

/** Fibonacci hashing. */
const scatter = (id: number): number => Math.imul(id, 0x9e3779b1)

/** Compared lexicographically; false is lower than true. */
type Rank = readonly (number | boolean)[]

function lowest(hosts: readonly Host[], rankOf: (host: Host, at: number) => Rank): Host | undefined {
  let best: Host | undefined
  let bestRank: Rank = []
  for (const [at, host] of hosts.entries()) {
    const rank = rankOf(host, at)
    const differing = rank.findIndex((value, index) => value !== bestRank[index])
    if (best !== undefined && (differing < 0 || Number(rank[differing]) > Number(bestRank[differing]))) continue
    best = host
    bestRank = rank
  }
  return best
}
