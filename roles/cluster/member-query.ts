// SPDX-License-Identifier: Apache-2.0
// Queries the cluster's members during startup, before the node is composed, and retries until one responds.
import { hostOf, isLoopback, isWildcard, portOf } from '#base/address'
import { sleep } from '#base/async/sleep'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { BROKER_NODES_FROM, isBrokerOnly } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { FileReader } from '#base/port/file-reader'
import type { Logger } from '#base/port/logger'
import { CryptoRandom, ownAddressTowards } from '#runtime'
import { loadGrpc, type OperatorClient } from '#server'
import { SILENT } from '../wiring/silent-logger.ts'
import { withHealth } from '../wiring/startup-health.ts'
import { linkOptions } from './cluster-grpc.ts'
import { requireFinalized } from './upgrade-check.ts'

/** Deadline of one call that a joining node makes. */
export const ADMISSION_MS = 10_000
const AWAITING_ADMISSION = 'waiting for admission to the cluster'
const FINAL: readonly unknown[] = [ERROR_CODES.configInvalid, ERROR_CODES.dataVersion]
const PAUSE_MS = 1_000
/** A waiting node logs one warning per this many attempts. */
const ATTEMPTS_PER_WARNING = 10

export interface StartupPorts {
  readonly files: FileReader
  readonly clock: Clock
  readonly logger: Logger
}

/** What the node is waiting for, worded for /health/ready and for the log. */
export interface WaitReason {
  readonly status: string
  readonly logged: string
}

/** The response, or the reason why there is none yet. */
export type Reply<Answer> = { readonly answer: Answer } | { readonly problem: string }

/** Opens an operator connection and retries `query` until it succeeds. Rejects if `query`, `linkOptions` or `withHealth` does. */
export async function queryMembers<Answer>(
  ports: StartupPorts,
  config: Config,
  waiting: WaitReason,
  query: (operator: OperatorClient) => Promise<Reply<Answer>>,
): Promise<Answer> {
  const self = { clusterName: config.clusterName, nodeId: isBrokerOnly(config.roles) ? BROKER_NODES_FROM : config.nodeId }
  const clientPorts = { clock: ports.clock, random: new CryptoRandom(), logger: SILENT }
  const { createOperatorClient } = await loadGrpc()
  const operator = createOperatorClient(clientPorts, self, await linkOptions(ports.files, { ...config, ...self }))
  try {
    return await retryUntilAnswered(ports, config, waiting, () => query(operator))
  } finally {
    operator.close()
  }
}

/** Retries `query` until it succeeds, and serves the health endpoints meanwhile. */
export function retryUntilAnswered<Answer>(
  { clock, logger }: Omit<StartupPorts, 'files'>,
  config: Config,
  { status, logged }: WaitReason,
  query: () => Promise<Reply<Answer>>,
): Promise<Answer> {
  return withHealth({ clock, logger }, config, async (setStatus) => {
    setStatus(status)
    for (let round = 0; ; round++) {
      const outcome = await query()
      if ('answer' in outcome) return outcome.answer
      setStatus(`${status}: ${outcome.problem}`)
      if (round % ATTEMPTS_PER_WARNING === 0) logger.log('warn', logged, { reason: outcome.problem })
      await sleep(clock, PAUSE_MS)
    }
  })
}

/**
 * Calls `admit` with each member of `meta_addrs` in turn until one call succeeds. `nodeIp` is where that member can reach this node.
 * A rejection with configInvalid or dataVersion is final; other platform errors are retried.
 */
export function requestAdmission<Answer>(
  ports: StartupPorts,
  config: Config,
  admit: (operator: OperatorClient, member: number, nodeIp: string) => Promise<Answer>,
): Promise<Answer> {
  return queryMembers(ports, config, { status: AWAITING_ADMISSION, logged: AWAITING_ADMISSION }, async (operator) => {
    operator.setPeers(new Map(config.metaAddrs.map(({ node, address }) => [node, address])))
    const problems = new Set<string>()
    for (const { node, address } of config.metaAddrs) {
      try {
        await requireFinalized(operator, await operator.handshake(node))
        return { answer: await admit(operator, node, await advertisedHost(config.nodeIp, address)) }
      } catch (error) {
        if (!isPlatformError(error) || FINAL.includes(error.code)) throw error
        problems.add(error.message)
      }
    }
    return { problem: [...problems].join('; ') }
  })
}

/** Unless `node_ip` is routable, a joining node advertises the local address of its route to the member. */
async function advertisedHost(nodeIp: string, member: string): Promise<string> {
  if (!isLoopback(nodeIp) && !isWildcard(nodeIp)) return nodeIp
  const own = await ownAddressTowards(hostOf(member), portOf(member))
  if (own === undefined) throw new PlatformError(ERROR_CODES.unreachable, `cannot reach ${member}`)
  return isLoopback(own) && isLoopback(nodeIp) ? nodeIp : own
}
