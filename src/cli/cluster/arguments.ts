// SPDX-License-Identifier: Apache-2.0
// Parses `robustmq ctl cluster`.

import { isNodeAddress } from '#base/address'
import { parseDuration } from '#base/config/text/duration'
import { nearest } from '#base/config/text/nearest'
import { isAssignedEngine } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { type Option, option, ParsedArgs, suggestOption, tokenize } from '../options.ts'

/** A cluster operation. Its fields also appear in the --json output. */
export type ClusterOperation =
  | { readonly action: 'status' }
  | { readonly action: 'add'; readonly node: NodeId; readonly address: string }
  /** Promotes all nodes in one membership change. */
  | { readonly action: 'promote'; readonly nodes: readonly NodeId[] }
  /** `losesMessages` allows discarding logs that have no quorum without the node. */
  | { readonly action: 'remove' | 'rejoin'; readonly node: NodeId; readonly losesMessages?: true; readonly dryRun?: true }
  /** `isUndone` returns a drained node to service. */
  | { readonly action: 'drain'; readonly node: NodeId; readonly isUndone?: true }
  /** Creates a join token for one new node. */
  | { readonly action: 'token'; readonly validMs: number }
  | { readonly action: 'wait' }
  /** Transfers the leadership of `group`, or of all groups if it is undefined. */
  | { readonly action: 'transfer'; readonly node: NodeId; readonly group: number | undefined }

export interface CtlOptions {
  /** The configuration file of any node of the cluster. */
  readonly file: string | undefined
  /** 'section.key=value', in order. */
  readonly settings: readonly string[]
  /** The node to contact first, instead of those in meta_addrs. `address` is required if meta_addrs does not list it. */
  readonly via: { readonly node: NodeId; readonly address: string | undefined } | undefined
  readonly timeoutMs: number
  /** The default timeout counts from the last progress. `--timeout` limits the whole command. */
  readonly renewsTimeout: boolean
  readonly isJson: boolean
}

export type CtlCommand = { readonly kind: 'ctl'; readonly order: ClusterOperation; readonly options: CtlOptions }

export type CtlParseResult = CtlCommand | { readonly kind: 'ctl-misused'; readonly problem: string } | { readonly kind: 'ctl-help' }

/** The usage and description of each verb. */
export const CLUSTER_VERBS: readonly (readonly [string, string])[] = [
  ['status', 'Show nodes, Raft groups, leaders and problems; also works with a context or login'],
  ['token', 'Print a join token, which a new node (cluster.join_token) exchanges for the cluster secret'],
  ['add NODE HOST:PORT', 'Add a node started with join = true as a learner'],
  ['promote NODE...', 'Promote learners to voters in one change, once they have caught up'],
  ['remove NODE', 'Remove a running or lost node from every group'],
  ['rejoin NODE', 'Readmit a stopped node that lost its data, under the same id and configuration, and wait for it'],
  ['drain NODE', "Move a node's replicas and leaderships to other nodes, as `nodes drain` does, and wait for the end"],
  ['wait', 'Wait until every node is ready and has caught up, between the steps of a rolling restart'],
  ['transfer NODE', 'Transfer the leadership of every group to a node'],
]

export const CLUSTER_VERB_NAMES: readonly string[] = CLUSTER_VERBS.map(([usage]) => usage.replace(/ .*/, ''))

const TIMEOUT_MS = 60_000
/** Kubernetes waits up to five minutes before it restarts a failing container. */
const REJOIN_TIMEOUT_MS = 600_000
const NODE_ID = /^[1-9]\d{0,6}$/
const NODE_ID_MAX = 65_535

const FLAGS = {
  'lose-messages': 'remove, rejoin: discard the messages that only a lost node had (replicas = 1)',
  'dry-run': 'remove: only show the effects',
  undo: 'drain: return the node to service',
  json: 'The same as --output json',
}

export const CLUSTER_OPTIONS: readonly Option[] = [
  ...[
    option('config', '-c --config FILE', "A member's configuration: meta_addrs, cluster_name, node_id, and the secret or certificates"),
    option('node', '--node ID[=HOST:PORT]', 'Contact this node first; the address is needed if meta_addrs does not list it'),
    option('timeout', '--timeout DURATION', 'Time limit of a change (default: 60s without progress; 10m for rejoin)'),
    option('group', '--group ID', 'transfer: only this group'),
    option('valid', '--valid DURATION', 'token: its lifetime (default 1h)'),
    // These flags may also be written `--json=true`.
    ...Object.entries(FLAGS).map(([flag, help]) => ({ ...option(flag, `--${flag}`, help), arity: () => 0 })),
  ].map((each) => ({ ...each, isStrict: true })),
  option('output', '-o --output FORMAT', 'table (default) or json', ['table', 'json']),
  option('set', '--set section.key=value', 'Override a key of --config', 'list'),
  option('help', '-h --help', 'Show this help'),
]

/** Parses the arguments after `ctl`. */
export function parseCtl(words: readonly string[]): CtlParseResult {
  const args = new ParsedArgs(tokenize(words, CLUSTER_OPTIONS), (name) =>
    name === '--url' || name === '--context'
      ? ': this verb needs --config FILE; ctl nodes uses the admin API'
      : suggestOption(name, CLUSTER_OPTIONS),
  )
  if (args.has('help')) return { kind: 'ctl-help' }
  if (args.error !== undefined) return invalidUsage(args.error)
  const negated = Object.keys(FLAGS).find((flag) => args.texts(flag).some((value) => !/^(true|yes|on|1)$/i.test(value)))
  if (negated !== undefined) return invalidUsage(`--${negated} takes no value`)
  const order = parseOperation(args)
  if (typeof order === 'string') return invalidUsage(order)
  if (args.has('dry-run') && order.action !== 'remove') return invalidUsage('--dry-run only applies to remove')
  const via = viaOf(args.text('node'))
  if (via === 'invalid') return invalidUsage('--node takes the id of a node, or ID=HOST:PORT')
  const defaultMs = order.action === 'rejoin' ? REJOIN_TIMEOUT_MS : TIMEOUT_MS
  const timeoutMs = args.has('timeout') ? parseDuration(args.text('timeout') ?? '') : defaultMs
  if (timeoutMs === undefined) return invalidUsage('--timeout takes a duration with its unit, such as 90s')
  return {
    kind: 'ctl',
    order,
    options: {
      file: args.text('config'),
      settings: args.texts('set'),
      via,
      timeoutMs,
      renewsTimeout: !args.has('timeout'),
      isJson: args.has('json') || args.text('output') === 'json',
    },
  }
}

/** Returns the operation, or a usage error. */
function parseOperation(args: ParsedArgs): ClusterOperation | string {
  const [noun, action, ...operands] = args.positionals
  const [group, valid] = [args.text('group'), args.text('valid')]
  const [losesMessages, isUndone] = [args.has('lose-messages'), args.has('undo')]
  if (noun === undefined) return 'ctl needs a command'
  if (noun !== 'cluster')
    return `ctl ${noun} is not a command${/^(status|token|add|promote|remove|rejoin|drain|wait|transfer|finalize)$/.test(noun) ? `: did you mean ctl cluster ${noun}?` : ''}`
  if (group !== undefined && (action !== 'transfer' || !/^\d{1,9}$/.test(group)))
    return '--group takes the id of a group, and only applies to transfer'
  if (action === 'status') return operands.length === 0 ? { action } : 'ctl cluster status takes no arguments'
  if (losesMessages && action !== 'remove' && action !== 'rejoin') return '--lose-messages only applies to remove or rejoin'
  if (isUndone && action !== 'drain') return '--undo only applies to drain'
  if (action === 'token') return parseTokenOperation(operands, valid)
  if (valid !== undefined) return '--valid only applies to token'
  if (action === 'wait') return operands.length === 0 ? { action } : 'ctl cluster wait takes no arguments'
  const node = nodeOf(operands[0])
  switch (action) {
    case 'add': {
      const address = operands[1] ?? ''
      if (operands.length !== 2 || node === undefined || !isNodeAddress(address)) return 'ctl cluster add takes NODE HOST:PORT'
      return { action, node, address }
    }
    case 'promote': {
      const nodes = [...new Set(operands.map(nodeOf))].filter((some) => some !== undefined)
      return nodes.length > 0 && nodes.length === operands.length
        ? { action, nodes }
        : 'ctl cluster promote takes NODE, or several different ones'
    }
    case 'remove':
    case 'rejoin':
      if (operands.length !== 1 || node === undefined) return `ctl cluster ${action} takes NODE`
      return { action, node, ...(losesMessages && { losesMessages }), ...(args.has('dry-run') && { dryRun: true }) }
    case 'drain':
      if (operands.length !== 1 || node === undefined) return 'ctl cluster drain takes NODE'
      return isUndone ? { action, node, isUndone } : { action, node }
    case 'transfer':
      if (operands.length !== 1 || node === undefined) return 'ctl cluster transfer takes NODE'
      return { action, node, group: group === undefined ? undefined : Number(group) }
    default:
      return action === undefined ? 'ctl cluster needs a command' : unknownVerb(action)
  }
}

function unknownVerb(verb: string): string {
  const meant = nearest(verb, CLUSTER_VERB_NAMES)
  return `ctl cluster ${verb} is not a command${meant === undefined ? '' : `: did you mean ctl cluster ${meant}?`}`
}

const TOKEN_MS = 3_600_000
/** Limits how long a leaked, unused token stays dangerous. */
const TOKEN_MS_MAX = 7 * 24 * TOKEN_MS

function parseTokenOperation(operands: readonly string[], valid: string | undefined): ClusterOperation | string {
  if (operands.length > 0) return 'ctl cluster token takes only --valid'
  const validMs = valid === undefined ? TOKEN_MS : parseDuration(valid)
  const isGood = validMs !== undefined && validMs > 0 && validMs <= TOKEN_MS_MAX
  return isGood ? { action: 'token', validMs } : '--valid takes a duration with its unit, up to 7d, such as 30m'
}

function nodeOf(word: string | undefined): NodeId | undefined {
  const node = Number(NODE_ID.exec(word ?? '')?.[0])
  return node <= NODE_ID_MAX || isAssignedEngine(node) ? node : undefined
}

function viaOf(word: string | undefined): CtlOptions['via'] | 'invalid' {
  if (word === undefined) return undefined
  const [id, address] = word.split(/=(.*)/s)
  const node = nodeOf(id)
  return node === undefined || (address !== undefined && !isNodeAddress(address)) ? 'invalid' : { node, address }
}

const invalidUsage = (problem: string): CtlParseResult => ({ kind: 'ctl-misused', problem })
