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

/** Macros that iterate over a list. */
const MACROS: readonly unknown[] = ['all', 'exists', 'exists_one', 'map', 'filter']

export const isListMacro = (node: ASTNode): boolean => node.op === 'rcall' && MACROS.includes(calledBy(node))

export interface VariableUse {
  readonly name: string
  /** The variable is indexed or iterated over, rather than used as a whole. */
  readonly isContainer: boolean
}

/** The uses of variables, without those that macros bind. */
export function variableUsesIn(node: ASTNode, isContainer = false): readonly VariableUse[] {
  if (node.op === 'id') return [{ name: String(node.args), isContainer }]
  const operands = nodesIn(node.args)
  const isBind = calledBy(node) === 'bind'
  const bound = isBind || isListMacro(node) ? operands[1]?.args : undefined
  const containerAt = node.op === 'in' ? 1 : node.op === '.' || node.op === '[]' || isListMacro(node) ? 0 : -1
  return operands.flatMap((operand, at) => {
    const uses = variableUsesIn(operand, at === containerAt)
    return at === (isBind ? 2 : 0) ? uses : uses.filter(({ name }) => name !== bound)
  })
}

/** The name of a value of the type `type`. cel-js shortens that of null. */
export const typeNameOf = ({ name }: { readonly name: unknown }): string => (name === 'null' ? 'null_type' : String(name))
