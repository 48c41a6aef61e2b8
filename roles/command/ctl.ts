// SPDX-License-Identifier: Apache-2.0
// Connects `robustmq ctl cluster` to the configured nodes.
import { formatJoinToken } from '#base/config/join-token'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type CtlCommand, type CtlOutput, runCtl } from '#cli'
import { RpcAdminClient, RpcRejoinClient } from '#meta'
import { CryptoRandom, NodeClock, NodeFileReader } from '#runtime'
import { loadGrpc } from '#server'
import { linkOptions } from '../cluster/cluster-grpc.ts'
import { SILENT } from '../wiring/silent-logger.ts'

/**
 * The admin API command that answers `cluster status` for a standalone node, which has no gRPC port. JSON is not substituted, because
 * its fields differ.
 */
export function standaloneEquivalent(
  { order, options }: CtlCommand,
  config: Config,
  defaultFile: string | undefined,
): readonly string[] | undefined {
  const { file = defaultFile, settings, via, isJson } = options
  if (order.action !== 'status' || isJson || via !== undefined || config.metaAddrs.length > 0) return undefined
  const node = [...(file === undefined ? [] : [`--config=${file}`]), ...settings.map((setting) => `--set=${setting}`)]
  return node.length === 0 ? undefined : ['nodes', ...node]
}

/** Returns whether the command succeeded. Rejects with configInvalid for an unusable configuration or certificate. */
export async function runOperatorCommand(command: CtlCommand, config: Config, output: CtlOutput): Promise<boolean> {
  const { via } = command.options
  const configured = new Map(config.metaAddrs.map(({ node, address }) => [node, address]))
  const addresses = via === undefined ? configured : new Map([[via.node, via.address ?? configured.get(via.node) ?? '']])
  if ([...addresses.values()].includes('') || addresses.size === 0)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      via === undefined
        ? 'meta_addrs names no node to ask: give --config FILE of a node of the cluster, or --node ID=HOST:PORT. For a standalone node, or with a login, use robustmq ctl nodes'
        : `meta_addrs does not say where node ${via.node} is: give --node ${via.node}=HOST:PORT`,
    )
  const clock = new NodeClock()
  const ports = { clock, random: new CryptoRandom(), logger: SILENT }
  const links = await linkOptions(new NodeFileReader(), config)
  const { createOperatorClient, generateJoinToken } = await loadGrpc()
  const operator = createOperatorClient(ports, config, links)
  const joinToken = (validMs: number, members: ReadonlyMap<number, string>): string => {
    const { secret } = links.protection
    if (secret === '')
      throw new PlatformError(
        ERROR_CODES.configInvalid,
        'the cluster has no secret that a token could be exchanged for: copy the certificates',
      )
    const nodes = [...members].map(([node, address]) => ({ node, address }))
    return formatJoinToken(generateJoinToken(ports.random, secret, clock.realtime() + validMs, nodes))
  }
  try {
    const admin = (node: number, deadlineMs: number): RpcAdminClient => new RpcAdminClient(operator.client, node, deadlineMs)
    const rejoin = (node: number, deadlineMs: number): RpcRejoinClient => new RpcRejoinClient(operator.client, node, deadlineMs)
    return await runCtl(command, addresses, { admin, rejoin, setPeers: (peers) => operator.setPeers(peers), joinToken }, clock, output)
  } finally {
    operator.close()
  }
}
