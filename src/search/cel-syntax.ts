// SPDX-License-Identifier: Apache-2.0
// Navigation in the syntax tree of cel-js.
import type { ASTNode } from '@marcbachmann/cel-js'

/** The nodes among the arguments of a node, which may stand in lists. */
export function nodesIn(args: unknown): readonly ASTNode[] {
  if (Array.isArray(args)) return args.flatMap(nodesIn)
  return typeof args === 'object' && args !== null && 'op' in args ? [args as ASTNode] : []
}

/** Name of the function that a node calls. */
export const calledBy = ({ op, args }: ASTNode): string | undefined =>
  (op === 'rcall' || op === 'call') && Array.isArray(args) ? String(args[0]) : undefined
