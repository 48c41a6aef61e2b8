// SPDX-License-Identifier: Apache-2.0
// Tenants on three hosts of the meta groups and a node that reaches the data and offset groups remotely.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { GroupRoutes } from '#contract/client/cluster/group-routes'
import { AppliedSignal, ClusterGroups, createMetaMachine, LocalGroup, MetaService, type TenantMeta } from '#meta'
import { FileLogStore, RaftHost } from '#raft'
import { contentsOf, expectedContents, MARKS, populate } from '../../../unit/meta/service/tenant/marked-rows.ts'
import { FreshSeeds } from '../../fresh-seeds.ts'
import { LogCollector } from '../../port/logger.ts'
import { SimNetwork } from '../../port/network.ts'
import { SimProbe } from '../../port/probe.ts'
import { World } from '../../world/world.ts'
import { ClusterNode, type Program } from '../cluster-node.ts'
import { calm } from '../network/conditions.ts'
import { PeerNetwork } from '../network/peer-network.ts'
import { NodeTime } from '../node-time.ts'
import { Supervisor } from '../supervisor.ts'
import { calmRpc, drawMetaConfiguration } from './meta-configuration.ts'
import { RpcNetwork } from './rpc/rpc-network.ts'

const seeds = new FreshSeeds(import.meta.url)

const HOSTS = [1, 2, 3]
const CLIENT = 4
const NODES = [...HOSTS, CLIENT]
const FIRST_GROUP = { metadata: 1, offset: 0x100, data: 0x200 } as const
const MACHINE = { kv: { delayMs: 0.5, syncDelayMs: 2 }, disk: { delayMs: 0.5, syncDelayMs: 2 } }

interface MetaProgram extends Program {
  readonly meta: MetaService
  readonly clock: Clock
}

class TenantCluster {
  readonly world: World
  readonly #rpc: RpcNetwork
  readonly #nodes: readonly ClusterNode<MetaProgram>[]

  constructor(seed: number) {
    const world = new World({ seed, recording: false })
    const { random } = world
    const configuration = drawMetaConfiguration(random.stream('configuration'))
    const peers = new PeerNetwork(world, random.stream('peers'), calm(configuration.peers))
    const unused = { delayMs: 1, splitRatio: 0, stallRatio: 0, stallMsMax: 1, windowBytes: 65_536, halfOpenRatio: 0 }
    const network = new SimNetwork(world, random.stream('network'), unused)
    const probe = new SimProbe(random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    const dependencies = { world, peers, network, log: new LogCollector(world), probe }
    this.world = world
    this.#rpc = new RpcNetwork(world, random.stream('rpc'), calmRpc(configuration.rpc), peers)
    this.#nodes = NODES.map(
      (id) =>
        new ClusterNode(id, dependencies, new NodeTime(1, 0, 0), MACHINE, (_, ports, transport) => this.#compose(id, ports, transport)),
    )
    new Supervisor(
      world,
      random.stream('supervisor'),
      () => this.#nodes,
      () => true,
    )
  }

  node(id: number): ClusterNode<MetaProgram> {
    return must(this.#nodes[id - 1], 'the node exists')
  }

  /** Waits until all nodes serve and have polled. */
  async settle(): Promise<void> {
    assert.ok(await this.world.reaches(60_000, 50, () => this.#nodes.every(({ serving }) => serving)), 'all nodes serve')
    await this.world.runFor(3_000)
  }

  on<T>(id: number, work: (meta: MetaService) => Promise<T>): Promise<T> {
    const { meta, clock } = must(this.node(id).program, 'the node runs')
    return this.world.runUntil(sleep(clock, 0).then(() => work(meta)))
  }

  /** Repeats `step` on the nodes in turn until it resolves with true. */
  async repeat(ids: readonly number[], step: (meta: MetaService) => Promise<boolean>): Promise<void> {
    for (let round = 0; round < 500; round++) {
      if ((await this.on(ids[round % ids.length] as number, (meta) => step(meta).catch(ignoreFailure))) === true) return
      await this.world.runFor(100)
    }
    assert.fail('the work does not end')
  }

  #compose(self: number, ports: Ports, transport: PeerTransport): MetaProgram {
    const { incarnation } = this.node(self)
    transport.setPeers(new Map(NODES.map((id) => [id, `node-${id}:1228`])))
    const durable = new FileLogStore(ports.disk, ports.clock, { directory: 'wal', segmentBytes: 1 << 16 })
    const host = new RaftHost(ports, { durable }, { nodeId: self, dynamicGroupsFrom: FIRST_GROUP.offset }, transport)
    const signal = new AppliedSignal()
    const machine = createMetaMachine('metadata', FIRST_GROUP.metadata, 0, 1, ports.kv, signal)
    const root = host.createGroup({ id: FIRST_GROUP.metadata, machine, store: 'durable', voters: NODES })
    const routes: GroupRoutes = {
      isPlaced: true,
      hasOneCopy: () => false,
      hostsOf: () => HOSTS,
      replicaOf: () => (self === CLIENT ? undefined : { voters: HOSTS, learners: [] }),
      watch: () => undefined,
    }
    const server = this.#rpc.serverFor(incarnation)
    const client = this.#rpc.clientFor({ nodeId: self, bootEpoch: incarnation.number }, incarnation)
    const groups = new ClusterGroups(ports, { self, host, routes, store: 'durable', server, client, electionTimeoutMs: 1_000 })
    const add = (kind: 'data' | 'offset', ordinal: number) => {
      const id = FIRST_GROUP[kind] + ordinal
      return groups.add(id, (kv, applied) => createMetaMachine(kind, id, ordinal, 1, kv, applied)).access
    }
    const meta = new MetaService(ports, {
      metadata: new LocalGroup(ports, root, signal),
      offset: [add('offset', 0)],
      data: [add('data', 0)],
      open: async ({ kind, ordinal }) => add(kind, ordinal),
      hasDuties: () => true,
      members: () => NODES,
    })
    const start = async (): Promise<void> => {
      await meta.registerNode(self, ports.clock.realtime())
      await meta.defaultTenant.duties.start()
    }
    const broker = { name: 'broker', start, stop: async () => {} }
    const waiting = [meta, broker]
    return { meta, clock: ports.clock, components: [server, host, groups, ...waiting, meta.awaitLeadersDuringStart(waiting)] }
  }
}

const viewOf = (meta: MetaService, tenant: number): TenantMeta => (tenant === 0 ? meta.defaultTenant : meta.openTenant(tenant))

for (const erasingMs of [10, 20])
  it(`hosts and remote clients see only their tenant through a split, crashes and an erasure that is interrupted after ${erasingMs} ms`, () =>
    seeds.each(async (seed) => {
      const expected = await Promise.all([0, 1, 2, 3].map(expectedContents))
      const cluster = new TenantCluster(seed)
      const check = async (erased?: number): Promise<void> => {
        await cluster.settle()
        for (const id of [1, CLIENT])
          for (const [tenant, mark] of MARKS) {
            const contents = await cluster.on(id, (meta) => contentsOf(viewOf(meta, tenant)))
            assert.deepEqual(contents, expected[tenant === erased ? 0 : mark], `tenant ${tenant} on node ${id}`)
          }
      }
      await cluster.settle()
      await cluster.on(CLIENT, (meta) => Promise.all([...MARKS].map(([tenant, mark]) => populate(viewOf(meta, tenant), mark))))
      await check()

      for (const kind of ['data', 'offset'] as const)
        await cluster.repeat(HOSTS, (meta) => meta.shards.splitters[kind].advance({ kind, to: 2, force: false }))
      cluster.node(1).crash()
      await check()

      assert.equal(await cluster.on(2, (meta) => meta.eraseTenant(1)), false)
      void must(cluster.node(2).program, 'the node runs').meta.eraseTenant(1).catch(ignoreFailure)
      await cluster.world.runFor(erasingMs)
      cluster.node(2).crash()
      await cluster.repeat([CLIENT], (meta) => meta.eraseTenant(1))
      await check(1)
    }))
