// SPDX-License-Identifier: Apache-2.0
// A missing value normally leaves the whole expression without one. Within a collection, that would let one gap erase the other elements.
import type { ASTNode } from '@marcbachmann/cel-js'
import { calledBy, isListMacro, nodesIn } from './cel-syntax.ts'

/** Operators and functions that pass the collections among their operands on to their result. */
const PASSING: readonly unknown[] = ['list', 'map', '?:', '+', 'filter', 'slice', 'merge', 'bind']

type Substitute = readonly [node: ASTNode, value: false | null]

/**
 * The nodes that get a substitute for a missing value: false for the predicate of a filter, and null for an element of the result or of a
 * chain of macros. Other collections get no nulls, or `payload.a != [payload.b]` would hold for a message without `b`.
 */
export function gapSubstitutesIn(node: ASTNode, isResult = true): readonly Substitute[] {
  const operands = nodesIn(node.args)
  const name = calledBy(node)
  const predicate = name === 'filter' || name === 'exists_one' || (name === 'map' && operands.length === 4) ? operands[2] : undefined
  const passesResult = isResult && PASSING.includes(name ?? node.op)
  return [
    ...(predicate === undefined ? [] : [[predicate, false] as const]),
    ...(isResult ? elementsOf(node, operands).map((element) => [element, null] as const) : []),
    ...operands.flatMap((operand, at) =>
      gapSubstitutesIn(operand, passesResult || (at === 0 && isListMacro(node) && isListMacro(operand))),
    ),
  ]
}

function elementsOf(node: ASTNode, operands: readonly ASTNode[]): readonly ASTNode[] {
  if (node.op === 'list') return operands
  if (node.op === 'map') return operands.filter((_, at) => at % 2 === 1)
  return calledBy(node) === 'map' ? operands.slice(-1) : []
}
