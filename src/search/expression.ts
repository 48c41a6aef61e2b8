// SPDX-License-Identifier: Apache-2.0
// CEL expressions over a message, such as payload.temp > 30 && topic.startsWith('plant/'). The cost of evaluation is bounded for any
// message.

import type { ASTNode, Compiled, Environment } from '@marcbachmann/cel-js'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadOptional } from '#base/optional-package'
import { LinearRegex } from '#base/text/linear-regex'
import type { MessageProperties } from '#contract/client/message-client'
import { type PayloadType, payloadOf } from '#contract/record/payload'
import type { RecordAuthor } from '#contract/record/record-author'
import { ARITHMETIC, areEqual, truncated } from './cel-numbers.ts'
import { CelProgram } from './cel-program.ts'
import { correctBytesLiterals } from './cel-strings.ts'
import { calledBy, isListMacro, nodesIn, variableUsesIn } from './cel-syntax.ts'
import type { CallContext } from './function/cel-function.ts'
import { DURATION, declareFunctions, functionCallOf, qualifiedNamesOf } from './function/functions.ts'
import type { Timestamp } from './function/time-zone.ts'
import { propertyMapOf } from './property-map.ts'
import { WorkBudget } from './work-budget.ts'

/** A message. Only the members that an expression needs are read. */
export interface ExpressionInput {
  readonly id: string
  readonly topic: string
  readonly payload: Buffer
  /** The parsed payload; undefined when it is not JSON. */
  readonly json: unknown
  /** The element of a connector's `each`. */
  readonly item?: unknown
  readonly properties: MessageProperties
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
  readonly author?: RecordAuthor | undefined
}

/** Why an expression has no value for a message. */
export class ExpressionFailure {
  readonly reason: string
  /** The work budget ran out; the message itself may well fit the expression. */
  readonly isLimit: boolean

  constructor(reason: string, isLimit: boolean) {
    this.reason = reason
    this.isLimit = isLimit
  }
}

export interface Expression {
  /** A Value, a Buffer or an ExpressionFailure. Undefined when a member that the expression needs is missing or null. */
  (message: ExpressionInput, budget?: WorkBudget): unknown
  /** The CEL type of the result; 'dyn' when it depends on the message. */
  readonly type: string
  /** Why the expression, although well-typed, can never work. */
  readonly defects: readonly string[]
  /** The identifiers that the expression references. */
  readonly variables: ReadonlySet<string>
  /** It reads a member or the elements of the payload, which therefore must be JSON. */
  readonly readsMembers: boolean
  /** It uses the payload as a whole, so the result can depend on the payload's type. */
  readonly readsWholePayload: boolean
  /** It may pass a text without a UTC offset to `timestamp(text)`, so the result can depend on the option `timeZone`. */
  readonly mayReadLocalTime: boolean
}

export interface ExpressionOptions {
  /** Rejects expressions that can build values far larger than the message. Set for searches, which viewers may run (D-942). */
  readonly isMemoryBounded?: boolean
  /** Declares the variable `item`. */
  readonly hasItem?: boolean
  /** Declares the variables `clientid` and `username`. */
  readonly hasAuthor?: boolean
  /** Reading a payload of another type is an error. By default, `payload` is the first of JSON, text and bytes that fits. */
  readonly payloadType?: PayloadType | undefined
  /** The zone of times without an offset. By default, `timestamp()` refuses those. */
  readonly timeZone?: string | undefined
}

const LIMITS = { maxAstNodes: 500, maxDepth: 32 }

/** `read` returns an error for a value that the expression must not use. */
type Variable = readonly [name: string, type: string, read: (message: ExpressionInput) => unknown]

const VARIABLES: readonly Variable[] = [
  ['id', 'string', ({ id }) => id],
  ['topic', 'string', ({ topic }) => topic],
  ['properties', 'map', ({ properties }) => propertyMapOf(properties.userProperties ?? [])],
  ['timestamp', 'double', ({ timeMs }) => timeMs],
  ['qos', 'int', ({ qos }) => BigInt(qos)],
  ['retain', 'bool', ({ retain }) => retain],
]
const ITEM: Variable = ['item', 'dyn', ({ item }) => item]
const AUTHOR: readonly Variable[] = [
  ['clientid', 'dyn', ({ author }) => author?.clientId ?? null],
  ['username', 'dyn', ({ author }) => author?.userName ?? null],
]
const NOT_JSON = new TypeError('the payload is not JSON')
const NOT_TEXT = new TypeError('the payload is not UTF-8')
const PAYLOADS: Readonly<Record<PayloadType | 'guessed', Variable>> = {
  guessed: ['payload', 'dyn', (message) => message.json ?? payloadOf(message)],
  json: ['payload', 'dyn', ({ json }) => (json === undefined ? NOT_JSON : json)],
  text: ['payload', 'string', textIn],
  bytes: ['payload', 'bytes', ({ payload }) => payload],
}
/** Functions whose output can be quadratic in their input, or worse. */
const MULTIPLYING: readonly unknown[] = ['map', 'join', 'bind']
/** Functions whose output is up to twice their input. */
const DOUBLING: readonly unknown[] = ['hex', 'base64', 'encode', 'quote']
/** Operators that are done with one operand before they evaluate the next. All others hold their operands at the same time. */
const SHORT_CIRCUIT: readonly string[] = ['||', '&&', '?:']
/** Copies of a message that a memory-bounded expression may hold at a time. */
const COPIES_MAX = 16
/** A literal is short beside the largest payload, but it can be doubled as well. */
const LITERAL_COPIES = 0.01
const PATTERNS_MAX = 100
const PATTERN_COMPILE_STEPS = 200_000

/** Rejects with configInvalid for an invalid expression, and with platformUnsupported without the CEL package. */
export async function compileExpression(text: string, options: ExpressionOptions = {}): Promise<Expression> {
  const { payloadType = 'guessed', hasItem = false, hasAuthor = false } = options
  const declared = [...VARIABLES, PAYLOADS[payloadType], ...(hasItem ? [ITEM] : []), ...(hasAuthor ? AUTHOR : [])]
  const { Environment } = await loadOptional('@marcbachmann/cel-js', () => import('@marcbachmann/cel-js'))
  const environment = prepare(new Environment({ homogeneousAggregateLiterals: false, limits: LIMITS }))
  for (const [name, type] of declared) environment.registerVariable(name, type)
  const patterns = new Map<string, LinearRegex>()
  environment.registerFunction('string.like(string): bool', (value: string, pattern: string) =>
    like(value, pattern, patterns, program.budget),
  )
  let compiled: Compiled
  try {
    compiled = environment.parse(text)
    correctBytesLiterals(compiled.ast, text, environment)
    const { valid, error } = compiled.check()
    if (!valid) throw error ?? new Error('it is no expression')
  } catch (error) {
    throw refusal(text, summaryOf(error))
  }
  refuseUnsupported(compiled.ast, text, false)
  if (options.isMemoryBounded === true) copiesIn(compiled.ast, text)
  const uses = variableUsesIn(compiled.ast)
  const variables = new Set(uses.map(({ name }) => name))
  const needed = declared.filter(([name]) => variables.has(name))
  const program: CelProgram = new CelProgram(compiled, options.timeZone, payloadType === 'guessed')
  const defects = literalDefects(compiled.ast, environment, patterns, program)
  const evaluate = (message: ExpressionInput, budget = new WorkBudget()): unknown => {
    try {
      return program.run(contextOf(needed, message), budget, message.timeMs)
    } catch (error) {
      return new ExpressionFailure(summaryOf(error), budget.isExhausted)
    }
  }
  return Object.assign(evaluate, {
    variables,
    defects,
    readsMembers: uses.some(({ name, isContainer }) => name === 'payload' && isContainer),
    readsWholePayload: uses.some(({ name, isContainer }) => name === 'payload' && !isContainer),
    mayReadLocalTime: mayReadLocalTime(compiled.ast),
    type: compiled.check().type ?? 'dyn',
  })
}

function textIn(message: ExpressionInput): string | Error {
  const text = payloadOf(message)
  return typeof text === 'string' ? text : NOT_TEXT
}

/** An unusable variable fails only when it is read, so that a condition on the topic can exclude payloads of another type. */
function contextOf(variables: readonly Variable[], message: ExpressionInput): object {
  const context: Record<string, unknown> = {}
  for (const [name, , read] of variables) {
    const value = read(message)
    if (value instanceof Error)
      Object.defineProperty(context, name, {
        get() {
          throw value
        },
      })
    else context[name] = value
  }
  return context
}

/** Declares the added functions, and the overloads that payload numbers need: they are doubles, and people write payload.temp * 2. */
function prepare(environment: Environment): Environment {
  declareFunctions(environment)
  for (const [sign, calculate] of Object.entries(ARITHMETIC)) {
    environment.registerOperator(`double ${sign} int`, calculate).registerOperator(`int ${sign} double`, calculate)
    if (sign === '%') environment.registerOperator('double % double', calculate)
  }
  return environment
    .registerOperator('double == int', areEqual)
    .registerFunction(`duration(${DURATION}): ${DURATION}`, (duration: unknown) => duration)
    .registerFunction('int(uint): int', truncated)
    .registerFunction('int(google.protobuf.Timestamp): int', (date: Timestamp) => BigInt(Math.floor(date.getTime() / 1000)))
    .registerFunction('string(google.protobuf.Timestamp): string', (date: Timestamp) => date.toISOString())
}

function like(value: string, pattern: string, patterns: Map<string, LinearRegex>, budget: WorkBudget): boolean {
  let regex = patterns.get(pattern)
  if (regex === undefined) {
    budget.charge(PATTERN_COMPILE_STEPS + pattern.length)
    regex = compilePattern(pattern)
    if (patterns.size < PATTERNS_MAX) patterns.set(pattern, regex)
  }
  budget.charge(regex.cost(value.length) / 2)
  return regex.test(value)
}

function compilePattern(pattern: string): LinearRegex {
  const regex = LinearRegex.compile(pattern)
  if (regex === undefined) throw new SyntaxError(`'${pattern}' is not a supported regular expression`)
  return regex
}

/** Finds literal patterns, time zones, durations and timestamps that are invalid. Adds the valid patterns to `patterns`. */
function literalDefects(node: ASTNode, environment: Environment, patterns: Map<string, LinearRegex>, context: CallContext): string[] {
  const operands = nodesIn(node.args)
  const defects = operands.flatMap((operand) => literalDefects(operand, environment, patterns, context))
  const [name, last] = [calledBy(node), operands.at(-1)]
  if ((node.op === '/' || node.op === '%') && last?.op === 'value' && Number(last.args) === 0) defects.push('division by zero')
  if (name === undefined) return defects
  const call = functionCallOf(node)
  const text = last && literalOf(last)
  try {
    if (call !== undefined) call.target.checkLiterals?.(call.operands.map(literalOf), context)
    else if (typeof text !== 'string') return defects
    else if (name === 'like') patterns.set(text, compilePattern(text))
    else if (node.op === 'call' && text.length <= 64) environment.parse(`${name}(topic)`)({ topic: text })
  } catch (error) {
    defects.push(call === undefined ? summaryOf(error) : `${call.name}(): ${summaryOf(error)}`)
  }
  return defects
}

function mayReadLocalTime(node: ASTNode): boolean {
  const call = functionCallOf(node)
  const [operand, format] = call?.name === 'timestamp' ? call.operands : []
  return (operand !== undefined && format === undefined && mayBeLocalTime(operand)) || nodesIn(node.args).some(mayReadLocalTime)
}

function mayBeLocalTime({ op, args, checkedType }: ASTNode): boolean {
  if (op === 'value') return typeof args === 'string' && !/:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/.test(args)
  return !['*', '/', '%', '-'].includes(op) && ['dyn', 'string'].includes(checkedType?.name ?? 'dyn')
}

const literalOf = ({ op, args }: ASTNode): unknown => (op === 'value' ? args : op === '-_' ? negativeLiteralOf(args as ASTNode) : undefined)

const negativeLiteralOf = ({ op, args }: ASTNode): unknown => (op === 'value' ? -Number(args) : undefined)

/** cel-js quotes the expression after the first line, and may quote a whole payload in it. */
const summaryOf = (error: unknown): string => messageOf(error).slice(0, 200).split('\n', 1)[0] ?? ''

const refusal = (text: string, why: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, `'${text}': ${why}`)

function refuseUnsupported(node: ASTNode, text: string, isInMacro: boolean): void {
  const name = calledBy(node)
  if (name === 'matches') throw refusal(text, 'use like() in place of matches(), whose time has no bound')
  const meant = name === undefined || functionCallOf(node) !== undefined ? [] : qualifiedNamesOf(name)
  if (meant.length > 0) throw refusal(text, `${name}() is not a method: use ${meant.join('() or ')}()`)
  const isMacro = isListMacro(node)
  if (isMacro && isInMacro) throw refusal(text, `${name}() cannot be nested in another list macro`)
  // A macro's body runs for each element, so nesting there has quadratic cost. Its receiver is evaluated once.
  for (const [at, inner] of nodesIn(node.args).entries()) refuseUnsupported(inner, text, isInMacro || (isMacro && at > 0))
}

/** How many copies of the message the evaluation of a node can hold at a time. Throws configInvalid when those are too many. */
function copiesIn(node: ASTNode, text: string): number {
  const name = calledBy(node)
  if (MULTIPLYING.includes(name)) throw refusal(text, `a search can't use ${name}(), whose memory has no bound`)
  const inner = (functionCallOf(node)?.operands ?? nodesIn(node.args)).map((operand) => copiesIn(operand, text))
  const held = Math.max(
    LITERAL_COPIES,
    SHORT_CIRCUIT.includes(node.op) ? Math.max(...inner) : inner.reduce((sum, copies) => sum + copies, 0),
  )
  const copies = node.op === 'id' ? 1 : DOUBLING.includes(name) ? 2 * held : held
  if (copies > COPIES_MAX) throw refusal(text, `a search can't put more than ${COPIES_MAX} values of a message together`)
  return copies
}
