// SPDX-License-Identifier: Apache-2.0
// Keeps the cluster's id and the generation of each readmitted node in the metadata, and copies both to this node's peer file, where the
// handshake finds them without a quorum (D-050, D-051).

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { errorOf, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterTable, ClusterTables, SerialTable } from '#contract/client/cluster/cluster-table'
import { REJOIN_PHASES, type Rejoin, type RejoinClient, type RejoinState } from '#contract/client/cluster/rejoin-client'
import type { RpcServer, UnaryHandler } from '#contract/client/cluster/rpc'
import { decodeRequest, encodeState, REJOIN_SERVICE } from '../../wire/rejoin-wire.ts'

const ID = 'id'
const RETRY_MS = 1_000
const READ_MS = 2_000
const NEVER_REJOINED: Rejoin = Object.freeze({ generation: 0, phase: 'done', wasVoter: false, indexes: [] })

/** A restored backup contains the rejoins of the cluster that it was taken from; those do not count. */
type StoredRejoin = Rejoin & { readonly clusterId: string }

export interface LineageOptions {
  /** Changes take effect at once, and resolve when they are durable. */
  readonly peers: {
    readonly lineage: { readonly clusterId: string }
    rememberClusterId(clusterId: string): Promise<void>
    retire(node: NodeId, generation: number): Promise<void>
  }
  readonly isRemoved: (node: NodeId) => Promise<boolean>
  readonly resetReplica: RejoinClient['resetReplica']
}

type LineagePorts = Pick<Ports, 'clock' | 'random' | 'crash'>

export class LineageService implements Component {
  readonly name = 'lineage'
  readonly #ports: LineagePorts
  readonly #options: LineageOptions
  readonly #identity: ClusterTable<string>
  readonly #rejoins: SerialTable<StoredRejoin>
  readonly #retries: PeriodicTask
  /** Undefined until the metadata and the peer file agree on it. */
  #clusterId: string | undefined

  constructor(ports: LineagePorts, tables: ClusterTables, server: RpcServer, options: LineageOptions) {
    this.#ports = ports
    this.#options = options
    this.#identity = tables.table('clusterIdentity', (value) => (typeof value === 'string' ? value : undefined))
    this.#rejoins = tables.serialTable('rejoins', readRejoin)
    this.#retries = new PeriodicTask(ports.clock, RETRY_MS, () => this.#agreeOnId())
    server.register(REJOIN_SERVICE, { unary: this.#handlers(), serverStream: new Map() })
  }

  async start(): Promise<void> {
    await this.#identity.watch(() => undefined)
    await this.#rejoins.watch(() => this.#retireDisks())
    await this.#agreeOnId()
    if (this.#clusterId === undefined) this.#retries.start()
  }

  async stop(): Promise<void> {
    this.#retries.stop()
  }

  /** The first founder's proposal wins. A node that began the cluster with its own data has an id already, which replaces that of a backup. */
  async #agreeOnId(): Promise<void> {
    const { peers } = this.#options
    const own = peers.lineage.clusterId
    const stored = this.#identity.entries.get(ID)
    try {
      if (own !== '' && stored !== own) await this.#identity.put(ID, own)
      else if (stored === undefined) await this.#identity.add(ID, this.#ports.random.bytes(16).toString('hex'))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return
    }
    this.#clusterId = this.#identity.entries.get(ID)
    if (this.#clusterId === undefined) return
    this.#retries.stop()
    if (own === '') await peers.rememberClusterId(this.#clusterId)
    this.#retireDisks()
  }

  #retireDisks(): void {
    for (const [node, { clusterId, generation }] of this.#rejoins.entries)
      if (clusterId === this.#clusterId)
        this.#options.peers.retire(Number(node), generation).catch((error: unknown) => this.#ports.crash(errorOf(error)))
  }

  async #latest(node: NodeId): Promise<StoredRejoin> {
    const clusterId = this.#clusterId
    if (clusterId === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting')
    await this.#rejoins.upToDate(READ_MS)
    const stored = this.#rejoins.entries.get(String(node))
    return stored?.clusterId === clusterId ? stored : { ...NEVER_REJOINED, clusterId }
  }

  async #state(node: NodeId): Promise<RejoinState> {
    return { ...(await this.#latest(node)), isRemoved: await this.#options.isRemoved(node) }
  }

  async #save(node: NodeId, rejoin: Rejoin): Promise<void> {
    const { clusterId, generation } = await this.#latest(node)
    if (rejoin.generation < generation)
      throw new PlatformError(ERROR_CODES.invalid, `another command has readmitted node ${node} meanwhile`)
    if (!(await this.#rejoins.commit(new Map([[String(node), { ...rejoin, clusterId }]]))))
      throw new PlatformError(ERROR_CODES.conflict, 'another rejoin is under way')
  }

  #handlers(): ReadonlyMap<keyof RejoinClient, UnaryHandler> {
    const change =
      (apply: (request: ReturnType<typeof decodeRequest>) => Promise<void>): UnaryHandler =>
      async (message) => {
        await apply(decodeRequest(message))
        return Buffer.alloc(0)
      }
    return new Map<keyof RejoinClient, UnaryHandler>([
      ['state', async (message) => encodeState(await this.#state(decodeRequest(message).node))],
      ['save', change(({ node, rejoin }) => this.#save(node, rejoin))],
      ['resetReplica', change(({ group, node }) => this.#options.resetReplica(group, node))],
    ])
  }
}

function readRejoin(value: unknown): StoredRejoin | undefined {
  const { clusterId, generation, phase, wasVoter, indexes } = (value ?? {}) as Partial<Record<keyof StoredRejoin, unknown>>
  const known = REJOIN_PHASES.find((name) => name === phase)
  if (typeof clusterId !== 'string' || typeof generation !== 'number' || known === undefined || !Array.isArray(indexes)) return undefined
  return { clusterId, generation, phase: known, wasVoter: wasVoter === true, indexes }
}
