// SPDX-License-Identifier: Apache-2.0
// The part of @marcbachmann/cel-js 8.0.0 that expression.ts uses, for working trees that were installed before the package was needed.

declare module '@marcbachmann/cel-js' {
  export interface ASTNode {
    readonly op: string
    readonly args: unknown
  }

  export interface Compiled {
    (context: object): unknown
    readonly ast: ASTNode
    check(): { readonly valid: boolean; readonly error?: Error }
  }

  export class Environment {
    constructor(options: {
      readonly homogeneousAggregateLiterals: boolean
      readonly limits: { readonly maxAstNodes: number; readonly maxDepth: number }
    })
    registerVariable(name: string, type: string): this
    registerFunction(signature: string, handler: (...values: never[]) => unknown): this
    registerOperator(signature: string, handler: (a: never, b: never) => unknown): this
    parse(expression: string): Compiled
  }
}
