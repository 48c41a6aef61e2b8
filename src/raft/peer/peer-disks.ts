// SPDX-License-Identifier: Apache-2.0
// Compares this node's disk with those of its peers (D-1681). A node whose disk is slow tells the other members of its groups at every tick, and
// they respond with their own latency. Healthy nodes exchange nothing.
//
// A slow node is *stalled* if a peer that could replace it is much faster. If all disks are slow, none is, so leadership stays where it is. The verdict only
// decides who leads: no commit, vote or read relies on it.
//
// A full disk counts as the slowest possible one (D-1800). Its node hands over the groups that it can, but is stalled only while all its
// groups have a quorum without it: otherwise its consumers are needed to free space.
//
// A node that is far behind in any group, or has a corrupt table, also reports itself as slow, and hands over to the peers that do not (D-2881).
import type { Logger } from '#base/port/logger'
import { hasVote, membersOf } from '../core/conf-change.ts'
import type { ConfState, NodeId } from '../core/message.ts'
import { voteResult, voterSetsOf } from '../core/quorum.ts'
import type { DiskHealth } from '../disk/disk-monitor.ts'
import type { DiskMessage } from '../wire/peer-message.ts'

/** A peer counts as faster if the local latency is at least this multiple of its own. */
const FASTER_FACTOR = 4
/** A peer's report is valid for this many election timeouts. */
const REPORT_TIMEOUTS = 2
/** A commit takes up to two syncs, so requests get this many times their usual timeout while any disk is slow. */
const SLOW_TIMEOUT_FACTOR = 5
/** The latency that a full disk reports. */
const FULL_LATENCY_MS = 2 ** 31
const NO_NODES: readonly NodeId[] = Object.freeze([])

const STALLS = {
  slow: 'the disk is much slower than those of other nodes',
  full: 'the disk is full while other nodes have space',
} as const
type Stall = keyof typeof STALLS

export interface PeerDisksOptions {
  readonly node: NodeId
  readonly local: DiskHealth
  readonly logger: Logger
  readonly electionTicks: number
  /** The configurations of this node's groups. */
  readonly confs: () => readonly ConfState[]
  readonly send: (to: NodeId, message: DiskMessage) => void
  /** Called when a node has joined `fasterPeers`. */
  readonly onFasterPeer: () => void
}

interface Report {
  readonly latencyMs: number
  readonly isSlow: boolean
  ageTicks: number
}

export class PeerDisks {
  /** Whether a local voter is far behind its leader. Set before each tick. */
  isBehind = false
  readonly #options: PeerDisksOptions
  readonly #reports = new Map<NodeId, Report>()
  /** The nodes that are told of a slow disk, and those of them that it is compared with. */
  #members = NO_NODES
  #voters = NO_NODES
  /** The configurations that `#voters` come from. */
  #compared: readonly ConfState[] = []
  #slowTicks = 0
  #stall: Stall | undefined
  #fasterPeers = NO_NODES

  constructor(options: PeerDisksOptions) {
    this.#options = options
  }

  /** Why this node is stalled, if it is. A slow node stays stalled until its disk has recovered. */
  get stall(): string | undefined {
    return this.#stall && STALLS[this.#stall]
  }

  /** Whether this node can store nothing while its peers can. */
  get isHung(): boolean {
    return this.#stall === 'full' || (this.#stall === 'slow' && this.#fasterPeers.length > 0 && this.#options.local.isHung)
  }

  /** The peers that should lead instead of this node. Empty unless it is stalled, full, far behind or corrupt. */
  get fasterPeers(): readonly NodeId[] {
    return this.#fasterPeers
  }

  get isAnySlow(): boolean {
    return this.#isSlow || (this.#reports.size > 0 && [...this.#reports.values()].some(({ isSlow }) => isSlow))
  }

  get timeoutFactor(): number {
    return this.isAnySlow ? SLOW_TIMEOUT_FACTOR : 1
  }

  /** A group that commits without the slow disks keeps its usual timeout, so that requests stuck at a deposed leader are retried soon. */
  timeoutFactorOf(leader: NodeId, conf: ConfState): number {
    if (!this.isAnySlow) return 1
    const hasFastQuorum = voteResult(voterSetsOf(conf), (voter) => !this.isSlow(voter)) === 'won'
    return hasFastQuorum && !this.isSlow(leader) && !this.#isSlow ? 1 : SLOW_TIMEOUT_FACTOR
  }

  /** `node` may be this one. */
  isSlow(node: NodeId): boolean {
    return node === this.#options.node ? this.#isSlow : this.#reports.get(node)?.isSlow === true
  }

  tick(): void {
    const { electionTicks } = this.#options
    for (const [node, report] of this.#reports) if (++report.ageTicks > REPORT_TIMEOUTS * electionTicks) this.#reports.delete(node)
    if (this.#isSlow) this.#announce()
    else this.#slowTicks = 0
    this.#compare()
  }

  onMessage(from: NodeId, { kind, latencyMs }: DiskMessage): void {
    const { send } = this.#options
    this.#reports.set(from, { latencyMs, isSlow: kind === 'slowDisk', ageTicks: 0 })
    if (kind === 'slowDisk' && !(this.#isSlow && this.#members.includes(from)))
      send(from, { kind: 'diskLatency', latencyMs: this.#latencyMs })
  }

  get #isSlow(): boolean {
    return this.#options.local.isSlow || this.#isImpaired
  }

  /** Whether any peer that is not slow should lead instead, whatever its latency. */
  get #isImpaired(): boolean {
    const { isFull, isCorrupt } = this.#options.local
    return isFull || isCorrupt || this.isBehind
  }

  get #latencyMs(): number {
    return this.#options.local.isFull ? FULL_LATENCY_MS : this.#options.local.latencyMs
  }

  #announce(): void {
    const { electionTicks, send } = this.#options
    if (this.#slowTicks++ % electionTicks === 0) this.#findPeers()
    for (const to of this.#members) send(to, { kind: 'slowDisk', latencyMs: this.#latencyMs })
  }

  /** An engine is compared with the engines that it votes with, not with meta-only nodes. A node without a vote is compared with all voters. */
  #findPeers(): void {
    const { node, confs } = this.#options
    const all = confs()
    const own = all.filter((conf) => hasVote(conf, node))
    const others = (nodes: readonly NodeId[]): readonly NodeId[] => [...new Set(nodes)].filter((other) => other !== node)
    this.#members = others(all.flatMap(membersOf))
    this.#compared = own.length > 0 ? own : all
    this.#voters = others(this.#compared.flatMap(({ voters, outgoing }) => [...voters, ...outgoing]))
  }

  #compare(): void {
    const { local, logger, onFasterPeer } = this.#options
    const before = this.#fasterPeers
    if (!this.#isSlow && this.#stall === undefined && before.length === 0) return
    const faster = this.#voters.filter((node) => this.#isFaster(node))
    const stall = this.#stallBeside(faster)
    if (stall !== this.#stall) {
      if (stall === undefined) logger.log('info', 'the disk is no longer worse than those of other nodes: this node may lead again')
      else logger.log('warn', `${STALLS[stall]}: handing over leadership`, { latency_ms: local.latencyMs })
    }
    this.#stall = stall
    this.#fasterPeers = stall !== undefined || this.#isImpaired ? faster : NO_NODES
    if (this.#fasterPeers.some((node) => !before.includes(node))) onFasterPeer()
  }

  #isFaster(node: NodeId): boolean {
    const { local } = this.#options
    const report = this.#reports.get(node)
    return report !== undefined && (this.#isImpaired ? !report.isSlow : report.latencyMs * FASTER_FACTOR <= local.latencyMs)
  }

  #stallBeside(faster: readonly NodeId[]): Stall | undefined {
    const { local } = this.#options
    if (local.isFull) {
      const hasQuorum = (conf: ConfState): boolean => voteResult(voterSetsOf(conf), (voter) => faster.includes(voter)) === 'won'
      return faster.length > 0 && this.#compared.every(hasQuorum) ? 'full' : undefined
    }
    // Without an overdue operation, the peers may merely have recovered from a common stall a moment earlier.
    return local.isSlow && (this.#stall === 'slow' || (local.isOverdue && faster.length > 0)) ? 'slow' : undefined
  }
}
