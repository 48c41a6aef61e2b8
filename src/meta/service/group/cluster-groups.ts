// SPDX-License-Identifier: Apache-2.0
// The data and offset groups of a cluster member. Serves those that it leads, and connects to all hosts of those that it uses remotely,
// so that a new leader can announce itself at once.
import { PeriodicTask } from '#base/async/periodic-task'
import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { Founders } from '#contract/client/cluster/group-routes'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import { GroupServer } from './group-server.ts'
import { type CreateMachine, GroupSlot, type SlotOptions, type SlotPorts } from './group-slot.ts'
import { GROUP_SERVICE } from './group-wire.ts'
import { HostConnection, type HostConnectionOptions } from './host-connection.ts'

/** Paces counter updates, reconnects and timeouts. */
const TICK_MS = 100
const START_POLL_MS = 20
const WAITING_WARNING_POLLS = 250
/** Election timeouts that a proposal may take, as on a follower. */
const PROPOSAL_TIMEOUTS = 3

export interface ClusterGroupsOptions extends SlotOptions {
  readonly server: RpcServer
  readonly client: Pick<RpcClient, 'duplex'>
  readonly electionTimeoutMs: number
}

/** Starts after the routes are loaded, and before the meta service. */
export class ClusterGroups implements Component {
  readonly name = 'meta groups'
  readonly #ports: SlotPorts
  readonly #options: ClusterGroupsOptions
  readonly #server = new GroupServer()
  readonly #slots = new Map<number, GroupSlot>()
  /** Groups that were created while this node ran, and whose first election it has not seen. They hold no data yet. */
  readonly #electing = new Set<GroupSlot>()
  readonly #connections = new Map<NodeId, HostConnection>()
  readonly #connectionOptions: HostConnectionOptions
  readonly #ticks: PeriodicTask
  #isInterrupted = false

  constructor(ports: SlotPorts, options: ClusterGroupsOptions) {
    this.#ports = { ...ports, logger: ports.logger.scope('meta') }
    this.#options = options
    this.#ticks = new PeriodicTask(ports.clock, TICK_MS, async () => this.#tick())
    this.#connectionOptions = {
      client: options.client,
      proposalTicks: () => Math.ceil((options.host.timeoutFactor * PROPOSAL_TIMEOUTS * options.electionTimeoutMs) / TICK_MS),
      onStatus: (from, status) => this.#slots.get(status.group)?.remote.onStatus(from, status),
    }
    options.server.register(GROUP_SERVICE, this.#server.rpcService())
  }

  /** Registers a group. After `start`, only a new one: the next tick opens its replica, if the routes assign one to this node. */
  add(id: number, createMachine: CreateMachine, founders?: Founders): GroupSlot {
    const slot = new GroupSlot(this.#ports, id, createMachine, this.#options, this.#server, founders)
    if (this.#ticks.isRunning) this.#electing.add(slot)
    this.#slots.set(id, slot)
    return slot
  }

  /** Resolves when a read barrier has passed in every group; there is no timeout. */
  async start(): Promise<void> {
    // A killed process may have removed a deletion marker without a sync. A power loss would bring it back, to delete the next replica.
    await this.#ports.disk.syncDirectory('')
    for (const slot of this.#slots.values()) await slot.start()
    this.#tick()
    this.#ticks.start()
    const waiting = new Set(this.#slots.keys())
    for (const slot of this.#slots.values()) void this.#awaitBarrier(slot, waiting)
    // Polled, because a barrier on a lagging replica cannot be interrupted.
    for (let poll = 1; waiting.size > 0; poll++) {
      if (this.#isInterrupted) throw new PlatformError(ERROR_CODES.stopping, 'the node stopped while waiting for the meta groups')
      if (poll % WAITING_WARNING_POLLS === 0) this.#ports.logger.log('warn', 'waiting for meta groups', { groups: [...waiting].join(' ') })
      await sleep(this.#ports.clock, START_POLL_MS)
    }
  }

  /** The groups that this node leads. */
  get led(): readonly GroupSlot['access'][] {
    return [...this.#slots.values()].flatMap(({ isLeader, access }) => (isLeader ? access : []))
  }

  interrupt(): void {
    this.#isInterrupted = true
  }

  async stop(): Promise<void> {
    this.#ticks.stop()
    for (const connection of this.#connections.values()) connection.close()
    for (const slot of this.#slots.values()) await slot.settled()
  }

  unready(): string | undefined {
    const leaderless = [...this.#slots.values()].filter((slot) => slot.leader === 0 && !this.#electing.has(slot))
    return leaderless.length === 0 ? undefined : `no leader is known for raft groups ${leaderless.map(({ id }) => id).join(', ')}`
  }

  async #awaitBarrier({ id, access }: GroupSlot, waiting: Set<number>): Promise<void> {
    while (waiting.has(id) && !this.#isInterrupted) {
      await access.readIndex().then(() => waiting.delete(id), ignoreFailure)
      await sleep(this.#ports.clock, START_POLL_MS)
    }
  }

  #tick(): void {
    const hosts = new Set<NodeId>()
    for (const slot of this.#slots.values()) {
      slot.tick()
      if (slot.leader !== 0) this.#electing.delete(slot)
      for (const node of slot.remoteHosts) hosts.add(node)
    }
    for (const [node, connection] of this.#connections) {
      connection.tick()
      if (!hosts.has(node) && connection.isIdle) connection.close()
      if (connection.isClosed) this.#connections.delete(node)
    }
    for (const node of hosts)
      if (!this.#connections.has(node)) this.#connections.set(node, new HostConnection(node, this.#connectionOptions))
    this.#server.announce()
  }
}
