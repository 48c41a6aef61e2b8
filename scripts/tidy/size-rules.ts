// SPDX-License-Identifier: Apache-2.0
// How long files and functions may be. Only lines of code count, so a limit is never a reason to shorten a comment.
import ts from 'typescript'
import { FILE_LINES_MAX, FUNCTION_LINES_MAX, WIRING } from './architecture.ts'
import { lineOf, type Module, type Problem, type SourceTree, visit } from './source-tree.ts'

const GENERATED = /\/generated\//
/** A comment that exempts its file from the length limit, and gives the reason. */
const COHESIVE = /^\/\/ Kept in one file because \S/m
/** The node:test functions, whose callbacks are exempt from the length limit. */
const TEST_FUNCTIONS: ReadonlySet<string> = new Set(['test', 'it', 'describe', 'suite'])

export function checkFileLengths(tree: SourceTree): readonly Problem[] {
  return tree.modules.flatMap((module) => {
    const linesMax = FILE_LINES_MAX.find(([place]) => module.path.startsWith(place))?.[1]
    if (linesMax === undefined || GENERATED.test(module.path) || COHESIVE.test(module.text)) return []
    const lines = codeLinesOver(linesMax, module.syntax)
    if (lines === undefined) return []
    const sentence = `${lines} lines of code, over ${linesMax}; split it by responsibility, or add "// Kept in one file because ..."`
    return [{ path: module.path, line: linesMax + 1, rule: 'file-length', sentence }]
  })
}

export function checkFunctionLengths(tree: SourceTree): readonly Problem[] {
  return tree.modules.filter(({ path }) => !GENERATED.test(path) && !path.startsWith(WIRING)).flatMap(checkFunctions)
}

function checkFunctions(module: Module): readonly Problem[] {
  const problems: Problem[] = []
  visit(module.syntax, (node) => {
    if (!ts.isFunctionLike(node) || !('body' in node) || node.body === undefined || isTestCode(node)) return
    const lines = codeLinesOver(FUNCTION_LINES_MAX, node)
    if (lines === undefined) return
    const sentence = `${node.name?.getText() ?? 'this function'} has ${lines} lines of code, over ${FUNCTION_LINES_MAX}`
    problems.push({ path: module.path, line: lineOf(module.syntax, node), rule: 'function-length', sentence })
  })
  return problems
}

/** The number of lines of `root` that hold a token, or undefined if it is within the limit. */
function codeLinesOver(linesMax: number, root: ts.Node): number | undefined {
  const syntax = root.getSourceFile()
  const lineAt = (position: number) => syntax.getLineAndCharacterOfPosition(position).line
  // Listing tokens is slow, and most code is within the limit even with its comments.
  if (lineAt(root.end) - lineAt(root.getStart(syntax)) < linesMax) return undefined
  const lines = new Set<number>()
  const collect = (node: ts.Node): void => {
    if (ts.isJSDoc(node) || node.kind === ts.SyntaxKind.EndOfFileToken) return
    if (!ts.isToken(node)) node.getChildren(syntax).forEach(collect)
    else for (let line = lineAt(node.getStart(syntax)); line <= lineAt(node.end); line++) lines.add(line)
  }
  collect(root)
  return lines.size > linesMax ? lines.size : undefined
}

/** The body of a test, or a function that is nothing but a list of tests: an abstract suite. */
function isTestCode(node: ts.SignatureDeclaration): boolean {
  if (ts.isCallExpression(node.parent)) return isTestCall(node.parent)
  const body = (node as ts.FunctionLikeDeclaration).body
  return (
    body !== undefined && ts.isBlock(body) && body.statements.some((item) => ts.isExpressionStatement(item) && isTestCall(item.expression))
  )
}

/** `test(...)`, `test.skip(...)`, `t.test(...)`, awaited or not. */
export function isTestCall(expression: ts.Node): expression is ts.CallExpression {
  if (ts.isAwaitExpression(expression) || ts.isVoidExpression(expression)) return isTestCall(expression.expression)
  if (!ts.isCallExpression(expression)) return false
  return expression.expression
    .getText()
    .split('.')
    .some((name) => TEST_FUNCTIONS.has(name))
}
