// SPDX-License-Identifier: Apache-2.0
// Runs one `robustmq ctl cluster` command. Results go to standard output, progress to standard error.

import { must } from '#base/assert'
import { isPlatformError } from '#base/error'
import { hasAssignedId } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { dryRunText, effectsText } from '../text/effect-text.ts'
import type { ClusterOperation, CtlCommand } from './arguments.ts'
import { ClusterChange } from './cluster-change.ts'
import { type ClusterAccess, ClusterInspector, type ClusterStatus } from './cluster-inspector.ts'
import { clusterText } from './status-text.ts'

/** Maximum number of members listed in a join token. */
const MEMBERS_MAX = 5

export interface CtlOutput {
  /** `text` includes its trailing newline. */
  out(text: string): void
  err(text: string): void
}

/** Returns whether the command succeeded. */
export async function runCtl(
  { order, options }: CtlCommand,
  addresses: ReadonlyMap<NodeId, string>,
  access: ClusterAccess,
  clock: Clock,
  { out, err }: CtlOutput,
): Promise<boolean> {
  const { isJson, timeoutMs, renewsTimeout } = options
  try {
    const inspector = new ClusterInspector(access, addresses, clock)
    if (order.action === 'status') {
      const { moves, upgrade, ...status } = await inspector.report()
      out(isJson ? jsonLine({ ...status, moves, upgrade }) : clusterText(status, moves, upgrade))
      return true
    }
    if (order.action === 'token') {
      const token = must(access.joinToken, 'an operator has the secret')(order.validMs, membersOf(await inspector.inspect()))
      out(isJson ? jsonLine({ done: true, ...order, token }) : `${token}\n`)
      return true
    }
    const change = new ClusterChange(inspector, access, clock, { timeoutMs, renewsTimeout, onProgress: (line) => err(`${line}\n`) })
    if (order.action === 'remove' && order.dryRun) {
      const effects = await change.previewRemoval(order.node, order.losesMessages === true)
      out(isJson ? jsonLine({ ...order, effects }) : dryRunText(effects))
      return true
    }
    const outcome = await execute(order, change, err)
    out(isJson ? jsonLine({ done: true, ...order, outcome }) : `${outcome}\n`)
    return true
  } catch (error) {
    if (!isPlatformError(error)) throw error
    if (isJson) out(jsonLine({ done: false, ...order, code: error.code.name, problem: error.message }))
    else err(`robustmq: cluster ${order.action}: ${error.message}\n`)
    return false
  }
}

type ChangeOperation = Exclude<ClusterOperation, { readonly action: 'status' | 'token' }>

function execute(order: ChangeOperation, change: ClusterChange, err: CtlOutput['err']): Promise<string> {
  switch (order.action) {
    case 'add':
      return change.add(order.node, order.address)
    case 'promote':
      return change.promote(order.nodes)
    case 'remove':
      return change.remove(order.node, order.losesMessages === true, (effect) => err(effectsText([effect])))
    case 'rejoin':
      return change.rejoin(order.node, order.losesMessages === true)
    case 'drain':
      return order.isUndone === true ? change.undrain(order.node) : change.drain(order.node)
    case 'wait':
      return change.untilCaughtUp()
    case 'transfer':
      return change.transfer(order.node, order.group)
  }
}

/** The members that a new node should contact: reachable, and with a configured id. */
const membersOf = ({ nodes }: ClusterStatus): ReadonlyMap<NodeId, string> =>
  new Map(
    nodes
      .filter(({ node, address, problem }) => address !== '' && problem === undefined && !hasAssignedId(node))
      .slice(0, MEMBERS_MAX)
      .map(({ node, address }) => [node, address]),
  )

const jsonLine = (value: Readonly<Record<string, unknown>>): string => `${JSON.stringify(value)}\n`
