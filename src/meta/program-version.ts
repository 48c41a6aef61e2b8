// SPDX-License-Identifier: Apache-2.0
// Version numbers for rolling upgrades. The cluster version is the lowest program version among the members. A feature stays disabled
// until the cluster version reaches it, because a replica must stop when it encounters an unknown command.
import { VERSION_FLOOR } from '#contract/client/cluster/version-floor'
import { COMMAND } from './command/command.ts'

/** Increment once per release that adds a command or snapshot format. */
export const PROGRAM_VERSION = 10

/** Earlier versions would stop at, or apply differently, the entries and rows that data format 9 adds. */
export const FORMAT_9_SINCE = 10

/** Earlier versions would ignore Kafka ACL bindings, client quotas, and users with two SCRAM credentials. */
export const KAFKA_SECURITY_SINCE = 9

/** Earlier versions would stop at the first queue command in a topic's log. */
export const RANGE_QUEUES_SINCE = 9

/** Earlier versions would deliver the records of aborted Kafka transactions, and stop at the first entry that begins one. */
export const TRANSACTIONS_SINCE = 9

/** Earlier versions would rebalance the logs that an operator has placed. */
export const MANUAL_PLACEMENT_SINCE = 9

/** Earlier versions would mistake queue logs for topic logs and stop at the first queue command. */
export const QUEUES_SINCE = 8

/** Earlier versions would close a Raft stream at the first node heartbeat. */
export const NODE_HEARTBEATS_SINCE = 7

/** Earlier versions would mistake engines with assigned ids for brokers and evict them. */
export const ASSIGNED_ENGINES_SINCE = 6

/** Earlier versions expect every node to replicate every group. */
export { PLACEMENT_SINCE } from '#contract/client/meta-admin-client'

/** Earlier versions would mistake partial replicas for full ones. */
export const PARTIAL_REPLICAS_SINCE = 3

/** Earlier versions would mistake partitions for topic logs and stop at the first packed record. */
export const PARTITIONS_SINCE = 4

/** Earlier versions would stop at the first key-value command in an offset group. */
export const KV_SHARDS_SINCE = 7

/** Earlier versions would stop at the first archive entry. */
export const ARCHIVES_SINCE = 5

/** Earlier versions write under their process's boot number, which any fence would reject. */
export const LOG_FENCES_SINCE = 5

/** Earlier versions would close a message forwarding stream at the first probe. */
export const FORWARDING_PROBES_SINCE = 5

/** The version that introduced each command type, if later than 1. */
const COMMANDS_SINCE: ReadonlyMap<number, number> = new Map([
  [COMMAND.openOwnSession, 2],
  [COMMAND.enterLog, 2],
  [COMMAND.putDelayedOnce, 3],
  [COMMAND.parkSubscriptions, 8],
])

export interface ProgramVersion {
  readonly version: number
  /** Older programs are refused as peers, so the cluster version rises to this without waiting for any member. */
  readonly floor: number
  readonly commandsSince: ReadonlyMap<number, number>
}

export const THIS_PROGRAM: ProgramVersion = Object.freeze({ version: PROGRAM_VERSION, floor: VERSION_FLOOR, commandsSince: COMMANDS_SINCE })
