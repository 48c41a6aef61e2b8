// SPDX-License-Identifier: Apache-2.0
// The seeded configuration of a metadata cluster: that of any cluster, plus its clients and their network.
import type { SimRandom } from '../../world/random.ts'
import { type ClusterConfiguration, drawClusterConfiguration, type HostSettings, isSlow } from '../cluster-configuration.ts'
import type { RpcConditions } from './rpc/rpc-conditions.ts'

export interface MetaWorkload {
  readonly clients: number
  readonly keys: number
  readonly thinkMs: number
  /** The number of concurrent calls per client session. */
  readonly lanes: number
  readonly readRatio: number
  /** The maximum padding of a value, which makes logs grow and get compacted. */
  readonly paddingMax: number
  readonly watches: number
  readonly durationMs: number
}

export interface SessionBehaviour {
  /** The client ids that all brokers contend for. */
  readonly clients: number
  /** Mean time between two takeovers by one broker. */
  readonly visitMs: number
  /** The probability that a broker lists all sessions instead of taking one over. */
  readonly listRatio: number
  /** Mean time between the writes of an owner. */
  readonly pauseMs: number
}

export interface MetaConfiguration extends Omit<ClusterConfiguration, 'workload'> {
  readonly rpc: RpcConditions
  readonly workload: MetaWorkload
  readonly sessions: SessionBehaviour
}

/** A transaction with its padding must fit in. */
const UNCOMMITTED_BYTES_MIN = 1 << 17
/** The minimum that production allows. */
const ELECTION_TICKS_MIN = 10
/** The ratio of the slowest sync to the mean. A slow sync must not trigger an election (R16). */
const SYNC_TAIL = 10
/** With one message in flight, each must hold several of the largest entries, or replication falls behind the brokers. */
const MESSAGE_BYTES_MIN = 1 << 16
/** The minimum write batch on slow disks. With one sync per entry they would fall behind until every call times out. */
const WRITE_BYTES_MIN = 1 << 16
/** The minimum interval between a broker's takeovers, in syncs, so that slow disks keep up. */
const VISIT_SYNCS_MIN = 20

export function drawMetaConfiguration(random: SimRandom): MetaConfiguration {
  const drawn = drawClusterConfiguration(random)
  const host = withEnoughThroughput(drawn)
  const syncTicks = Math.ceil((SYNC_TAIL * drawn.machine.disk.syncDelayMs) / host.tickMs)
  const electionTicks = Math.max(host.timing.electionTicks, ELECTION_TICKS_MIN, syncTicks)
  return {
    ...drawn,
    voters: random.stream('members').pick([2, 3, 3, 3, 3, 5]),
    host: { ...host, timing: { ...host.timing, electionTicks } },
    rpc: drawRpc(random.stream('rpc'), Object.keys(drawn.faults).length > 0),
    workload: drawWorkload(random.stream('meta workload')),
    sessions: drawSessions(random.stream('sessions'), VISIT_SYNCS_MIN * drawn.machine.disk.syncDelayMs),
  }
}

/** Adjusts the settings so that the cluster can keep up with the workload. */
function withEnoughThroughput({ host: drawn, machine }: ClusterConfiguration): HostSettings {
  const host = { ...drawn, uncommittedBytesMax: Math.max(drawn.uncommittedBytesMax, UNCOMMITTED_BYTES_MIN) }
  if (drawn.inflightMessagesMax === 1 || drawn.inflightBytesMax < MESSAGE_BYTES_MIN)
    host.messageBytesMax = Math.max(drawn.messageBytesMax, MESSAGE_BYTES_MIN)
  if (isSlow(machine)) host.writeBytesMax = Math.max(drawn.writeBytesMax, WRITE_BYTES_MIN)
  return host
}

/** Whether the clients may propose more than the cluster can commit: two small messages per slow sync. */
export const isOverloaded = ({ host, machine }: MetaConfiguration): boolean =>
  isSlow(machine) && host.inflightMessagesMax === 2 && host.messageBytesMax < MESSAGE_BYTES_MIN

function drawRpc(random: SimRandom, faulty: boolean): RpcConditions {
  const loss = faulty ? random.pick([0, 0.005, 0.03]) : 0
  return {
    delayMsMean: random.pick([0.3, 1, 5]),
    tailRatio: faulty ? random.pick([0, 0.01, 0.05]) : 0,
    tailMs: random.pick([500, 5_000, 12_000]),
    lossRatio: loss,
    breakRatio: faulty ? random.pick([0, 0.01, 0.05]) : 0,
    windowMessages: random.pick([1, 4, 32]),
  }
}

function drawWorkload(random: SimRandom): MetaWorkload {
  const clients = random.range(2, 4)
  return {
    clients,
    keys: random.range(1, 4),
    thinkMs: random.pick([20, 60, 200]) * clients,
    lanes: random.pick([1, 1, 3]),
    readRatio: random.pick([0.2, 0.4]),
    paddingMax: random.pick([0, 200, 4000]),
    watches: random.range(2, 4),
    durationMs: random.pick([8_000, 15_000, 25_000]),
  }
}

function drawSessions(random: SimRandom, visitMsMin: number): SessionBehaviour {
  const clients = random.range(1, 3)
  const listRatio = random.pick([0.1, 0.8])
  const visitMs = listRatio < 0.5 ? random.pick([300, 1000, 3000]) : 100
  return { clients, listRatio, visitMs: Math.max(visitMs, visitMsMin), pauseMs: random.pick([20, 100, 400]) }
}

/** The RPC conditions after healing: no loss and no tail latency. */
export const calmRpc = (conditions: RpcConditions): RpcConditions => ({ ...conditions, tailRatio: 0, lossRatio: 0, breakRatio: 0 })
