// SPDX-License-Identifier: Apache-2.0
// The table of added functions. cel-js only checks their types: `CelProgram` calls them itself, so that they see exact numbers.
import type { ASTNode, Environment } from '@marcbachmann/cel-js'
import { calledBy, nodesIn } from '../cel-syntax.ts'
import { BYTES_FUNCTIONS } from './bytes.ts'
import type { CelFunction } from './cel-function.ts'
import { COLLECTION_FUNCTIONS } from './collections.ts'
import { MATH_FUNCTIONS } from './math.ts'
import { STRING_FUNCTIONS } from './strings.ts'
import { TIME_FUNCTIONS } from './time.ts'

const FUNCTIONS: ReadonlyMap<string, CelFunction> = new Map(
  Object.entries({ ...BYTES_FUNCTIONS, ...COLLECTION_FUNCTIONS, ...MATH_FUNCTIONS, ...STRING_FUNCTIONS, ...TIME_FUNCTIONS }),
)
const NAMESPACES = ['base64', 'hex', 'math', 'strings']

export interface FunctionCall {
  readonly name: string
  readonly target: CelFunction
  /** Includes the receiver of a method, but not a namespace. */
  readonly operands: readonly ASTNode[]
}

/** cel-js has no namespaces, so each is a constant whose type has the functions as methods. */
export function declareFunctions(environment: Environment): void {
  for (const name of NAMESPACES) {
    class Namespace {}
    environment.registerType(`ext.${name}`, Namespace).registerConstant(name, `ext.${name}`, new Namespace())
  }
  for (const [name, { overloads }] of FUNCTIONS)
    for (const overload of overloads) {
      const prefix = name.includes('.') ? 'ext.' : overload.startsWith('(') ? '' : '.'
      environment.registerFunction(overload.replace('(', `${prefix}${name}(`), () => {
        throw new TypeError(`${name}() must be called by that name`)
      })
    }
}

/** Undefined unless the node calls a function of the table. */
export function functionCallOf(node: ASTNode): FunctionCall | undefined {
  const method = calledBy(node)
  if (method === undefined) return undefined
  const operands = nodesIn(node.args)
  const [receiver] = operands
  const isQualified = node.op === 'rcall' && receiver?.op === 'id' && FUNCTIONS.has(`${receiver.args}.${method}`)
  const name = isQualified ? `${receiver.args}.${method}` : method
  const target = FUNCTIONS.get(name)
  return target && { name, target, operands: operands.slice(isQualified ? 1 : 0) }
}

/** The functions that `payload.temp.round(1)` may have meant. The type check accepts any method on a dynamic value. */
export const qualifiedNamesOf = (method: string): readonly string[] =>
  NAMESPACES.map((namespace) => `${namespace}.${method}`).filter((name) => FUNCTIONS.has(name))

export const DURATION = 'google.protobuf.Duration'
