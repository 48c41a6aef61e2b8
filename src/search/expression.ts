// SPDX-License-Identifier: Apache-2.0
// Expressions over a message, in the Common Expression Language: payload.temp > 30 && topic.startsWith('plant/'). What one costs is bounded, whatever the message holds.

import type { ASTNode, Compiled, Environment } from '@marcbachmann/cel-js'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadOptional } from '#base/optional-package'
import { LinearRegex } from '#base/text/linear-regex'
import { withDoubles } from '#base/value/value'
import type { MessageProperties } from '#contract/client/message-client'
import { payloadOf } from '#contract/record/payload'

/** A message. Only the members that an expression needs are read. */
export interface ExpressionInput {
  readonly id: string
  readonly topic: string
  readonly payload: Buffer
  /** The payload as JSON; undefined when it is none. */
  readonly json: unknown
  readonly properties: MessageProperties
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
}

export interface Expression {
  /** Undefined when the message lacks something that the expression needs. */
  (message: ExpressionInput): unknown
  /** Names that stand in it. */
  readonly variables: ReadonlySet<string>
}

export interface ExpressionOptions {
  /** Refuses what can make values many times as large as the message: for expressions of those who may only look (D-942). */
  readonly isFrugal?: boolean
}

const LIMITS = { maxAstNodes: 500, maxDepth: 32 }
const VARIABLES: readonly (readonly [name: string, type: string, read: (message: ExpressionInput) => unknown])[] = [
  ['id', 'string', ({ id }) => id],
  ['topic', 'string', ({ topic }) => topic],
  ['payload', 'dyn', (message) => withDoubles(message.json) ?? payloadOf(message)],
  ['properties', 'map', ({ properties }) => Object.fromEntries(properties.userProperties ?? [])],
  ['timestamp', 'double', ({ timeMs }) => timeMs],
  ['qos', 'int', ({ qos }) => BigInt(qos)],
  ['retain', 'bool', ({ retain }) => retain],
]
/** They go through a list: one in another would cost the square of its length. */
const MACROS: readonly unknown[] = ['all', 'exists', 'exists_one', 'map', 'filter']
/** What they make can be the square of what they are given, or more. */
const MULTIPLYING: readonly unknown[] = ['map', 'join', 'bind']
/** What they make is up to twice as long. */
const DOUBLING: readonly unknown[] = ['hex', 'base64']
/** Operators that are done with one operand before they evaluate the next. All others hold their operands at the same time. */
const ONE_BY_ONE: readonly string[] = ['||', '&&', '?:']
/** Copies of a message that a frugal expression may hold at a time. */
const COPIES_MAX = 16
/** A literal is short beside the largest payload, but it can be doubled as well. */
const LITERAL_COPIES = 0.01
const PATTERNS_MAX = 100
/** Characters that like() looks at; a longer text is not like anything. */
const TEXT_MAX = 10_000

/** Rejects with configInvalid when `text` is none, and with platformUnsupported without the package. */
export async function compileExpression(text: string, { isFrugal = false }: ExpressionOptions = {}): Promise<Expression> {
  const { Environment } = await loadOptional('@marcbachmann/cel-js', () => import('@marcbachmann/cel-js'))
  const environment = prepare(new Environment({ homogeneousAggregateLiterals: false, limits: LIMITS }))
  let compiled: Compiled
  try {
    compiled = environment.parse(text)
    const { valid, error } = compiled.check()
    if (!valid) throw error ?? new Error('it is no expression')
  } catch (error) {
    throw refusal(text, messageOf(error).split('\n', 1)[0] ?? '')
  }
  refuseCostly(compiled.ast, text, false)
  if (isFrugal) copiesIn(compiled.ast, text)
  const variables = new Set(namesIn(compiled.ast))
  const needed = VARIABLES.filter(([name]) => variables.has(name))
  const evaluate = (message: ExpressionInput): unknown => {
    try {
      const context: Record<string, unknown> = {}
      for (const [name, , read] of needed) context[name] = read(message)
      return plainOf(compiled(context))
    } catch {
      return undefined
    }
  }
  return Object.assign(evaluate, { variables })
}

function prepare(environment: Environment): Environment {
  for (const [name, type] of VARIABLES) environment.registerVariable(name, type)
  // Numbers of JSON are doubles, and people write payload.temp * 2.
  const operators: Readonly<Record<string, (a: number, b: number) => number>> = {
    '+': (a, b) => a + b,
    '-': (a, b) => a - b,
    '*': (a, b) => a * b,
    '/': (a, b) => a / b,
  }
  for (const [sign, calculate] of Object.entries(operators)) {
    const handle = (a: number | bigint, b: number | bigint): number => calculate(Number(a), Number(b))
    environment.registerOperator(`double ${sign} int`, handle).registerOperator(`int ${sign} double`, handle)
  }
  const patterns = new Map<string, LinearRegex>()
  return environment.registerFunction('string.like(string): bool', (value: string, pattern: string) => {
    let regex = patterns.get(pattern)
    if (regex === undefined) {
      if (patterns.size >= PATTERNS_MAX) patterns.clear()
      regex = LinearRegex.compile(pattern)
      if (regex === undefined) throw new Error(`'${pattern}' is no pattern`)
      patterns.set(pattern, regex)
    }
    return value.length <= TEXT_MAX && regex.match(value) !== undefined
  })
}

/** The nodes among the arguments of a node, which may stand in lists. */
function nodesIn(args: unknown): readonly ASTNode[] {
  if (Array.isArray(args)) return args.flatMap(nodesIn)
  return typeof args === 'object' && args !== null && 'op' in args ? [args as ASTNode] : []
}

/** Name of the function that a node calls. */
const calledBy = ({ op, args }: ASTNode): unknown => ((op === 'rcall' || op === 'call') && Array.isArray(args) ? args[0] : undefined)

const namesIn = ({ op, args }: ASTNode): readonly string[] => (op === 'id' ? [String(args)] : nodesIn(args).flatMap(namesIn))

const refusal = (text: string, why: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, `'${text}': ${why}`)

function refuseCostly(node: ASTNode, text: string, isInMacro: boolean): void {
  const name = calledBy(node)
  if (name === 'matches') throw refusal(text, 'use like() in place of matches(), whose time has no bound')
  const isMacro = node.op === 'rcall' && MACROS.includes(name)
  if (isMacro && isInMacro) throw refusal(text, `${name}() can't stand in another one of its kind`)
  for (const inner of nodesIn(node.args)) refuseCostly(inner, text, isInMacro || isMacro)
}

/** How many copies of the message the evaluation of a node can hold at a time. Throws configInvalid when those are too many. */
function copiesIn(node: ASTNode, text: string): number {
  const name = calledBy(node)
  if (MULTIPLYING.includes(name)) throw refusal(text, `a search can't use ${name}(), whose memory has no bound`)
  const inner = nodesIn(node.args).map((operand) => copiesIn(operand, text))
  const held = Math.max(LITERAL_COPIES, ONE_BY_ONE.includes(node.op) ? Math.max(...inner) : inner.reduce((sum, copies) => sum + copies, 0))
  const copies = node.op === 'id' ? 1 : DOUBLING.includes(name) ? 2 * held : held
  if (copies > COPIES_MAX) throw refusal(text, `a search can't put more than ${COPIES_MAX} values of a message together`)
  return copies
}

/** As JSON has it. */
function plainOf(value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value)
  if (Array.isArray(value)) return value.map(plainOf)
  if (value instanceof Map) return Object.fromEntries([...value].map(([name, member]) => [String(name), plainOf(member)]))
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, plainOf(member)]))
}
