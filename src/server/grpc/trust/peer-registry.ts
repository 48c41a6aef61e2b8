// SPDX-License-Identifier: Apache-2.0
// Decides which peers to accept, for both incoming and outgoing connections. A peer must belong to the same cluster, run a recent
// enough release on the disk recorded for it, and be its newest incarnation.

import { must } from '#base/assert'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { type ClusterGroupCounts, findCountMismatch } from '#base/config/group-counts'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasAssignedId, isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { lostNodeAdvice } from '#base/recovery-advice'
import type { Hello } from '../wire/peer-codec.ts'
import { announcedRange, highestCommon, PROTOCOL, type ProtocolRange } from '../wire/protocol-version.ts'
import { compareDisks, type DiskEvidence, type DiskVerdict, UNKNOWN_PEER } from './disk-evidence.ts'
import type { KnownPeers } from './known-peers.ts'
import { outdatedText } from './peer-version.ts'

export interface NodeIdentity {
  readonly clusterName: string
  readonly nodeId: NodeId
  readonly diskId: string
  /** Increases with every start. */
  readonly bootEpoch: number
  /** The advertised 'host:port'. */
  readonly address: string
  /** True for a CLI command that uses this node's configuration. */
  readonly isOperator?: boolean
  /** Settings that must be equal on all nodes. */
  readonly numbers?: ClusterGroupCounts
  /** The highest cluster version that the node supports. A CLI command announces the floor. */
  readonly programVersion?: number
  readonly observer?: HandshakeObserver
}

/** Callbacks from the handshake to the running node. */
export interface HandshakeObserver {
  hasQuorum(): boolean
  /** Called for every authenticated peer. Must end the process if the verdict is 'stop'. */
  onVerdict(verdict: DiskVerdict, peer: Hello): void
}

/** Why a node is not accepted. 'disk': its disk is empty, stale or foreign, or another node has its id. */
export type RefusalReason = (typeof REFUSAL_REASONS)[number]
export const REFUSAL_REASONS = ['protocol', 'cluster', 'node', 'disk', 'boot', 'secret', 'numbers', 'version'] as const

/** `node` is the one that is refused, where that is known. */
export const refusal = (reason: RefusalReason, text: string, node: NodeId = 0): PlatformError =>
  new PlatformError(ERROR_CODES.refusedByPeer, text, { detail: { reason, node } })

/** Whether an authenticated peer refused this node because of its disk. */
export const isDiskLost = (error: PlatformError, self: NodeId): boolean =>
  refusalReasonOf(error) === 'disk' && error.detail['node'] === self

/** Whether the authenticated node `peer` was refused because its release is too old. */
export const isOutdated = (error: PlatformError, peer: NodeId): boolean =>
  refusalReasonOf(error) === 'version' && error.detail['node'] === peer

/** Whether the caller dialled the last address of a node that is down or has moved. That is routine for nodes with an assigned id. */
export const isStaleAddress = ({ detail }: PlatformError): boolean => detail['isStaleAddress'] === true

/** Undefined for any other failure. */
export const refusalReasonOf = ({ code, detail }: PlatformError): RefusalReason | undefined =>
  code === ERROR_CODES.refusedByPeer ? REFUSAL_REASONS.find((reason) => reason === detail['reason']) : undefined

const DISPUTE_REMEDY =
  'Check data_path and meta_addrs of both. Give the node with the wrong data its own volume back, or stop it, empty its data_path and run: robustmq ctl cluster rejoin NODE'

/** Cause and remedy of a refused handshake between these two nodes. */
export const refusalText = ({ kind, cause }: Exclude<DiskVerdict, { kind: 'accept' }>, self: NodeId, peer: NodeId): string =>
  `${cause}. ${kind === 'dispute' ? DISPUTE_REMEDY : lostNodeAdvice(kind === 'stop' ? self : peer)}`

const NO_NUMBERS: ReadonlyMap<string, number> = new Map()

export class PeerRegistry {
  readonly self: NodeIdentity
  readonly #known: KnownPeers
  readonly #protocol: ProtocolRange
  readonly #boots = new Map<NodeId, number>()

  constructor(self: NodeIdentity, known: KnownPeers, protocol: ProtocolRange = PROTOCOL) {
    this.self = self
    this.#known = known
    this.#protocol = protocol
  }

  /** Builds this node's hello for `peer`. */
  hello(peer: NodeId, nonce: Buffer): Hello {
    const {
      clusterName,
      nodeId,
      diskId,
      bootEpoch,
      address,
      isOperator = false,
      numbers = NO_NUMBERS,
      programVersion = VERSION_FLOOR,
    } = this.self
    const identity = { cluster: clusterName, node: nodeId, disk: diskId, boot: bootEpoch, isOperator, address, numbers }
    return { ...identity, protocol: announcedRange(this.#protocol), programVersion, peer, nonce, evidence: this.#evidence(peer) }
  }

  /** Whether an admitted incarnation is still the newest of its node, and its disk has not been retired. */
  isNewest(node: NodeId, bootEpoch: number): boolean {
    const newest = this.#boots.get(node)
    return newest === undefined || (newest === bootEpoch && this.#known.get(node).disk !== '')
  }

  /** Whether a node with this program version can apply everything that the cluster may now commit. */
  isRecentEnough(programVersion: number): boolean {
    return programVersion >= this.#known.clusterVersion
  }

  /** This node has served in a cluster on this disk. A refusal without evidence, as earlier releases send it, does not stop it then. */
  get isEstablished(): boolean {
    return this.#known.lineage.clusterId !== ''
  }

  /** Checks a hello against this node's configuration and returns the refusal, if any. Has no side effects. */
  validateHello(peer: Hello, address: string): PlatformError | undefined {
    const { clusterName, nodeId, isOperator = false } = this.self
    const who = peer.isOperator ? `an operator's command (${address})` : `node ${peer.node} (${address})`
    if (peer.cluster !== clusterName)
      return refusal(
        'cluster',
        `${who} belongs to cluster "${peer.cluster}", node ${nodeId} to "${clusterName}": correct cluster_name, or the address in meta_addrs`,
      )
    if (peer.peer !== nodeId && hasAssignedId(peer.peer))
      return new PlatformError(ERROR_CODES.refusedByPeer, `${who} expected node ${peer.peer}, whose last address node ${nodeId} now has`, {
        detail: { reason: 'node', node: 0, isStaleAddress: true },
      })
    if (peer.node === nodeId && !peer.isOperator && !isOperator)
      return refusal('node', `${who} has the same node_id as its peer: give each node its own`)
    if (peer.peer !== nodeId)
      return refusal(
        'node',
        `${who} expected node ${peer.peer} but reached node ${nodeId}: correct the addresses in meta_addrs, or node_id`,
      )
    const different = findCountMismatch(this.self.numbers ?? NO_NUMBERS, peer.numbers)
    if (different !== undefined)
      return refusal(
        'numbers',
        `${who} has ${different.path} = ${different.others}, node ${nodeId} has ${different.own}: all nodes of a cluster need the same. ` +
          'Correct it on the node that is new, and start that one with an empty data_path',
      )
    return undefined
  }

  /** The negotiated protocol version. The hello must have passed `admit`. */
  protocolWith(peer: Hello): number {
    return must(highestCommon(peer.protocol, this.#protocol), 'a peer without a common protocol was refused')
  }

  /**
   * Admits an authenticated peer: rejects when it is too old or either disk is wrong, else remembers the peer and forgets its older
   * incarnations. `hasAdmittedUs`: the peer's own `admit` of this node has resolved. An operator has no disk and no incarnation, so
   * neither side of its handshake checks any.
   */
  async admit(peer: Hello, hasAdmittedUs = false): Promise<void> {
    const { node, disk, boot, evidence } = peer
    const { nodeId, bootEpoch, isOperator = false, observer } = this.self
    const outdated = outdatedText(peer, this.#known.clusterVersion)
    if (outdated !== undefined) throw refusal('version', outdated, node)
    if (highestCommon(peer.protocol, this.#protocol) === undefined)
      throw refusal(
        'protocol',
        `${peer.isOperator ? 'this command or joining node' : `node ${node}`} speaks protocol ${formatRange(peer.protocol)}, ` +
          `node ${nodeId} speaks ${formatRange(this.#protocol)}: upgrade the older one, by way of a release that speaks both`,
      )
    if (peer.isOperator) return
    if (isOperator) return observer?.onVerdict({ kind: 'accept' }, peer)
    const before = this.#known.get(node)
    if (before.disk === disk && boot < (this.#boots.get(node) ?? 0))
      throw refusal('boot', `node ${node} has restarted; this handshake is from its previous incarnation`)
    const verdict = this.compare(peer)
    observer?.onVerdict(verdict, peer)
    if (verdict.kind !== 'accept') throw refusal('disk', refusalText(verdict, nodeId, node), verdict.kind === 'refuse' ? node : 0)
    this.#boots.set(node, boot)
    const generation = evidence?.generation ?? 0
    // A peer stores no `ownBoot` for a stateless broker.
    const isTracked = !isBrokerNode(nodeId)
    const confirmed = hasAdmittedUs ? boot : (generation === before.generation ? before : UNKNOWN_PEER).boot
    await this.#known.remember(node, { generation, disk, boot: isTracked ? confirmed : 0, ownBoot: bootEpoch })
  }

  /** The verdict that `admit` would act on. Changes nothing. */
  compare(peer: Hello): DiskVerdict {
    const { nodeId: node, diskId: disk, bootEpoch: boot } = this.self
    const { isAlone, addresses } = this.#known
    return compareDisks({ node, disk, boot, evidence: this.#evidence(peer.node), isAlone, expectsPeer: addresses.has(peer.node) }, peer)
  }

  #evidence(peer: NodeId): DiskEvidence {
    return { ...this.#known.lineage, hasQuorum: this.self.observer?.hasQuorum() ?? false, record: this.#known.get(peer) }
  }
}

const formatRange = ({ min, max }: ProtocolRange): string => (min === max ? String(min) : `${min} to ${max}`)
