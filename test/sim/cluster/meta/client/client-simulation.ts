// SPDX-License-Identifier: Apache-2.0
// One data group with three permanent hosts, a node that gains and loses a replica every few seconds, and a permanent client. Nodes run
// only Raft and group access, so a run reaches many more failovers and switches than a cluster of brokers.
import { must } from '#base/assert'
import { ignoreFailure } from '#base/error'
import type { PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { GroupRoutes, ReplicaStart } from '#contract/client/cluster/group-routes'
import { ClusterGroups, createMetaMachine } from '#meta'
import { FileLogStore, type RaftGroup, RaftHost } from '#raft'
import { GroupKeys } from '../../../../../src/meta/codec/key.ts'
import { explain, failureOf, kindOf } from '../../../failure.ts'
import { LogCollector } from '../../../port/logger.ts'
import { SimNetwork } from '../../../port/network.ts'
import { SimProbe } from '../../../port/probe.ts'
import { runFlags, runsOf, scenarioIn } from '../../../scenario.ts'
import type { SimRandom } from '../../../world/random.ts'
import { World } from '../../../world/world.ts'
import type { ClusterArguments } from '../../cluster-main.ts'
import { ClusterNode, type Program } from '../../cluster-node.ts'
import { LivenessBroken } from '../../liveness.ts'
import { calm } from '../../network/conditions.ts'
import { PeerNetwork } from '../../network/peer-network.ts'
import { NodeTime } from '../../node-time.ts'
import { Supervisor } from '../../supervisor.ts'
import { calmRpc, drawMetaConfiguration, type MetaConfiguration } from '../meta-configuration.ts'
import { RpcNetwork } from '../rpc/rpc-network.ts'
import { ClientWorkload } from './client-workload.ts'

const ROOT = 1
const GROUP = 0x200
const FOUNDERS = [1, 2, 3]
const MOVER = 4
const CLIENT = 5
const MOVES = 3
const FAULT_MS_MEAN = 1_200
/** A pause that outlasts the keepalive of streams. */
const STREAM_LOSS_MS = 4_500
const WAIT_MS_MAX = 120_000
const MACHINE = { kv: { delayMs: 0.5, syncDelayMs: 2 }, disk: { delayMs: 0.5, syncDelayMs: 2 } }

const FAULTS = [
  'crash',
  'pause',
  'transfer',
  'slowRequests',
  'slowResponses',
  'slowStore',
  'cutOff',
  'depose',
  'deposeBriefly',
  'heal',
] as const
type Fault = (typeof FAULTS)[number]

/** The scenarios, each with the only faults that it has. */
const FAULT_MIXES: Readonly<Record<string, readonly Fault[]>> = {
  'routes switch while proposals are on a slow link': ['slowRequests', 'slowRequests', 'transfer'],
  'deposed leaders resume': ['deposeBriefly', 'heal'],
}

interface GroupProgram extends Program {
  readonly host: RaftHost
  readonly workload: ClientWorkload
}

export class MetaClientSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: Pick<MetaConfiguration, 'peers' | 'rpc'>
  readonly #random: SimRandom
  readonly #faults: readonly Fault[]
  readonly #peers: PeerNetwork
  readonly #rpc: RpcNetwork
  readonly #nodes: readonly ClusterNode<GroupProgram>[]
  readonly #workloads: ClientWorkload[] = []
  readonly #progress = { acknowledged: 0, isRunning: true }
  /** Defined while the mover is assigned a replica. */
  #assignment: ReplicaStart | undefined
  #hasFaults = true

  constructor(seed: number, recording = false, scenario?: string) {
    this.#faults = scenarioIn(FAULT_MIXES, scenario) ?? FAULTS
    const world = new World({ seed, recording })
    const { peers, rpc } = drawMetaConfiguration(world.random.stream('configuration'))
    this.world = world
    this.log = new LogCollector(world)
    this.configuration = { peers: calm(peers), rpc }
    this.#random = world.random.stream('faults')
    this.#peers = new PeerNetwork(world, world.random.stream('peers'), this.configuration.peers)
    this.#rpc = new RpcNetwork(world, world.random.stream('rpc'), rpc, this.#peers)
    const unused = { delayMs: 1, splitRatio: 0, stallRatio: 0, stallMsMax: 1, windowBytes: 65_536, halfOpenRatio: 0 }
    const network = new SimNetwork(world, world.random.stream('network'), unused)
    const probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    const dependencies = { world, peers: this.#peers, network, log: this.log, probe }
    this.#nodes = [...FOUNDERS, MOVER, CLIENT].map(
      (id) =>
        new ClusterNode(id, dependencies, new NodeTime(1, 0, 0), MACHINE, (_, ports, transport) => this.#compose(id, ports, transport)),
    )
  }

  async run(): Promise<void> {
    new Supervisor(
      this.world,
      this.world.random.stream('supervisor'),
      () => this.#nodes,
      () => true,
    )
    this.#scheduleFault()
    for (let move = 0; move < MOVES; move++) await this.#moveInAndOut()
    this.#hasFaults = false
    this.#peers.heal()
    this.#rpc.conditions = calmRpc(this.configuration.rpc)
    const { acknowledged } = this.#progress
    for (const id of [MOVER, CLIENT])
      await this.#until(`node ${id} is served`, () => this.#node(id).program?.workload.hasCommittedAfter(acknowledged) === true)
    this.#progress.isRunning = false
    await this.#until('every proposal has an outcome', () => this.#workloads.every(({ isIdle }) => isIdle))
    await this.#until('the unassigned replica is deleted', () => !this.#hasState(MOVER))
    const { stored } = this.#node((await this.#confirmedLeader()).leader)
    for (const workload of this.#workloads) workload.check((key) => stored.get(key.toString('latin1')))
  }

  async #moveInAndOut(): Promise<void> {
    const mover = this.#node(MOVER)
    this.#assignment = { voters: [], learners: [], votesFrom: (await this.#confirmedLeader()).applied }
    for (const kind of ['addLearner', 'addVoter', 'addLearner', 'remove'] as const) {
      await this.#changeMembers(kind)
      await this.world.runFor(this.#random.range(0, 1_500))
    }
    this.#assignment = undefined
    await this.#until('the replica is stopped', () => mover.serving && mover.program?.host.replicas.has(GROUP) === false, 1)
    if (!this.#random.chance(0.7)) return
    await this.world.runFor(this.#random.range(0, 10))
    mover.crash()
  }

  async #changeMembers(kind: 'addLearner' | 'addVoter' | 'remove'): Promise<void> {
    for (;;) {
      const leader = await this.#confirmedLeader()
      const { voters, learners, outgoing } = leader.status().conf
      const current = voters.includes(MOVER) ? 'addVoter' : learners.includes(MOVER) ? 'addLearner' : 'remove'
      if (current === kind && outgoing.length === 0) return
      if (current !== kind) leader.changeMembers([{ kind, node: MOVER }]).catch(ignoreFailure)
      await this.world.runFor(100)
    }
  }

  async #confirmedLeader(): Promise<RaftGroup> {
    let confirmed: RaftGroup | undefined
    await this.#until('a leader is confirmed', () => {
      if (confirmed !== undefined && confirmed === this.#leader()) return true
      const leader = this.#leader()
      leader?.readIndex().then(() => {
        confirmed = leader
      }, ignoreFailure)
      return false
    })
    return must(confirmed, 'the wait has ended')
  }

  #leader(): RaftGroup | undefined {
    const replicas = this.#nodes.flatMap(({ program, paused }) => (paused ? [] : (program?.host.replicas.get(GROUP) ?? [])))
    return replicas.filter(({ isLeader }) => isLeader).sort((a, b) => b.term - a.term)[0]
  }

  #scheduleFault(): void {
    this.world.schedule('fault', undefined, this.#random.delayMs(FAULT_MS_MEAN), () => {
      if (!this.#hasFaults) return
      const random = this.#random
      const group = this.#leader()
      const leader = group?.leader ?? random.pick(FOUNDERS)
      const user = random.pick([MOVER, CLIENT])
      const others = [...FOUNDERS, MOVER].filter((id) => id !== leader)
      const cutOff = (): void => {
        this.#peers.heal()
        for (const other of others) this.#peers.cut(leader, other)
      }
      // The leader resumes without knowing that it was deposed. It answers on old streams, or announces its old term on new ones.
      const depose = (pauseMs: number): void => {
        cutOff()
        for (const other of others) this.#peers.cut(other, leader)
        this.#node(leader).pause(pauseMs)
      }
      const faults: Record<Fault, () => void> = {
        crash: () => this.#node(leader).crash(),
        pause: () => this.#node(leader).pause(random.range(100, 3_000)),
        transfer: () => void group?.transferLeadership(random.pick(others)).catch(ignoreFailure),
        slowRequests: () => this.#peers.slow(user, leader, random.range(20, 400)),
        slowResponses: () => this.#peers.slow(leader, user, random.range(20, 400)),
        slowStore: () => this.#node(random.pick([leader, MOVER])).slowStore(random.pick([1, 60])),
        cutOff,
        depose: () => depose(STREAM_LOSS_MS),
        deposeBriefly: () => {
          depose(random.range(1_500, 3_000))
          // The client does not hear of the next leader either.
          for (const other of others) this.#peers.cut(other, CLIENT)
        },
        heal: () => this.#peers.heal(),
      }
      faults[random.pick(this.#faults)]()
      this.#scheduleFault()
    })
  }

  #compose(self: number, ports: Ports, transport: PeerTransport): GroupProgram {
    const { incarnation } = this.#node(self)
    transport.setPeers(new Map(this.#nodes.map(({ id }) => [id, `node-${id}:1228`])))
    const durable = new FileLogStore(ports.disk, ports.clock, { directory: 'wal', segmentBytes: 1 << 16 })
    const host = new RaftHost(ports, { durable }, { nodeId: self, dynamicGroupsFrom: GROUP }, transport)
    // The routes are scripted, so each node's root group only keeps its host ticking.
    host.createGroup({ id: ROOT, machine: createMetaMachine('metadata', ROOT, 0, 1, ports.kv), store: 'durable', voters: [self] })
    const routes: GroupRoutes = {
      isPlaced: true,
      hasOneCopy: () => false,
      hostsOf: () => (this.#assignment === undefined ? FOUNDERS : [...FOUNDERS, MOVER]),
      replicaOf: () => (FOUNDERS.includes(self) ? { voters: FOUNDERS, learners: [] } : self === MOVER ? this.#assignment : undefined),
      watch: () => undefined,
    }
    const server = this.#rpc.serverFor(incarnation)
    const client = this.#rpc.clientFor({ nodeId: self, bootEpoch: incarnation.number }, incarnation)
    const groups = new ClusterGroups(ports, { self, host, routes, store: 'durable', server, client, electionTimeoutMs: 1_000 })
    const { access } = groups.add(GROUP, (kv, signal) => createMetaMachine('data', GROUP, 0, 1, kv, signal))
    const workload = new ClientWorkload(this.world, incarnation, ports, access, this.#progress)
    this.#workloads.push(workload)
    return { host, workload, components: [server, host, groups, ...(FOUNDERS.includes(self) ? [] : [workload])] }
  }

  #hasState(id: number): boolean {
    const { gte, lt } = new GroupKeys(GROUP).all()
    let isFound = false
    this.#node(id).stored.walk(gte.toString('latin1'), lt.toString('latin1'), false, () => {
      isFound = true
      return false
    })
    return isFound
  }

  #node(id: number): ClusterNode<GroupProgram> {
    return must(this.#nodes[id - 1], 'the node exists')
  }

  async #until(what: string, holds: () => boolean, pollMs = 50): Promise<void> {
    if (!(await this.world.reaches(WAIT_MS_MAX, pollMs, holds))) throw new LivenessBroken(`not within ${WAIT_MS_MAX} ms: ${what}`)
  }
}

/** Resolves with the exit code of the command. */
export async function runMetaClients(given: ClusterArguments): Promise<number> {
  const { count, brief, tailLines } = given
  for (const run of runsOf(given, Object.keys(FAULT_MIXES))) {
    const { seed, scenario } = run
    const failure = await failureOf(new MetaClientSimulation(seed, false, scenario))
    if (failure === undefined) continue
    const context = { name: `meta clients ${seed}`, repeat: `--meta-clients ${runFlags(run)}`, tailLines, sameBy: kindOf }
    if (brief) process.stdout.write(`found ${seed} ${kindOf(failure)}\n`)
    else await explain(failure, { ...context, again: new MetaClientSimulation(seed, true, scenario) })
    return 1
  }
  process.stdout.write(`all ${count} runs of meta clients passed\n`)
  return 0
}
