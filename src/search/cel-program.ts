// SPDX-License-Identifier: Apache-2.0
// Runs a checked cel-js program on exact values and within a work budget.
//
// cel-js has neither a cost limit nor a way to replace built-in overloads, so this file wraps its evaluator and the handlers of its syntax nodes. Those are
// internals of the pinned version (cel-js.d.ts); the tests of expressions fail when an upgrade changes them.

import type { ASTNode, Compiled, Comprehension, Evaluator, Handler } from '@marcbachmann/cel-js'
import { messageOf } from '#base/error'
import { parseValue } from '#base/value/json'
import { type Numeric, plainDecimal } from '#base/value/number'
import { operandOf } from '#base/value/operand'
import { isExactNumber, isValueObject } from '#base/value/value'
import { gapSubstitutesIn } from './cel-gaps.ts'
import { ARITHMETIC, areEqual, COMPARISONS, integerValue, isNumeric, negated, toInt, truncated, unboxed } from './cel-numbers.ts'
import { callOnString, compareStrings } from './cel-strings.ts'
import { calledBy, nodesIn, typeNameOf } from './cel-syntax.ts'
import { type FunctionCall, functionCallOf } from './function/functions.ts'
import { entriesOf } from './property-map.ts'
import { lengthOf, WorkBudget } from './work-budget.ts'

/** An error that `||`, `exists` and the like absorb has still captured a stack and quoted the expression. */
const ERROR_STEPS = 2000
const NUMBER_STEPS = 4
/** Thrown for an absent member or a null operand. Shared, since many messages lack a member and a stack trace is expensive. */
const MISSING = new Error('no such value')
/** Thrown for a member of a payload that is text or bytes. That is no gap in the data, so it gets no substitute. */
const NO_MEMBERS = new Error('the payload has no members')
const MISSING_STEPS = 100
/** The operators and methods that hold for a repeated property if they hold for any of its values. */
const EXISTENTIAL: readonly unknown[] = ['==', 'in', 'startsWith', 'endsWith', 'contains', 'like']
const ORDERINGS: readonly string[] = ['<', '<=', '>', '>=']
const NUMBER_TYPES: readonly string[] = ['int', 'uint', 'double']
/** Replaces the checked type of a macro's variable, because even a list of ints can have a null for a gap. */
const ANY_TYPE = { matchesValueType: () => true }

export class CelProgram {
  /** The budget of the evaluation in progress. */
  budget = new WorkBudget()
  /** When the message in progress was stored. */
  storedMs: number | undefined
  readonly timeZone: string | undefined
  readonly #compiled: Compiled
  readonly #isPayloadGuessed: boolean
  readonly #substitutes: ReadonlyMap<ASTNode, false | null>

  constructor(compiled: Compiled, timeZone: string | undefined, isPayloadGuessed: boolean) {
    this.#isPayloadGuessed = isPayloadGuessed
    this.timeZone = timeZone
    this.#compiled = compiled
    const { ast } = compiled
    this.#substitutes = new Map(gapSubstitutesIn(ast))
    this.#wrapHandlers(ast)
    const { evaluate } = ast
    // The evaluator is reachable only as an argument. The first evaluation replaces this hook.
    ast.evaluate = (evaluator, node, context) => {
      this.#wrapEvaluator(evaluator)
      return evaluate.call(ast, evaluator, node, context)
    }
  }

  /** A Value or a Buffer; undefined when a member is missing. Throws for any other error. */
  run(variables: object, budget: WorkBudget, storedMs: number): unknown {
    this.budget = budget
    this.storedMs = storedMs
    try {
      const result = this.#compiled(variables)
      return result instanceof Uint8Array
        ? Buffer.from(budget.copy(result, libraryScalar) as Uint8Array)
        : budget.copy(result, resultScalar)
    } catch (error) {
      if (isMissing(error)) return undefined
      throw error
    }
  }

  #wrapEvaluator(evaluator: Evaluator): void {
    const { tryEval, debugType } = evaluator
    evaluator.run = (node, context) => {
      this.budget.charge(1)
      const substitute = this.#substitutes.size === 0 ? undefined : this.#substitutes.get(node)
      if (substitute === undefined) return node.evaluate(evaluator, node, context)
      try {
        return node.evaluate(evaluator, node, context) ?? substitute
      } catch (error) {
        if (!isMissing(error) || error === NO_MEMBERS) throw error
        this.budget.charge(error === MISSING ? MISSING_STEPS : ERROR_STEPS)
        return substitute
      }
    }
    evaluator.tryEval = (node, context) => {
      const result = tryEval.call(evaluator, node, context)
      if (result instanceof Error) this.budget.charge(result === MISSING || result === NO_MEMBERS ? MISSING_STEPS : ERROR_STEPS)
      return result
    }
    // cel-js tells types by `constructor`, which a payload may have as a key.
    evaluator.debugType = (value) => debugType.call(evaluator, isExactNumber(value) ? 0 : isValueObject(value) ? {} : value)
  }

  #wrapHandlers(node: ASTNode): void {
    for (const inner of nodesIn(node.args)) this.#wrapHandlers(inner)
    const target = node.meta.alternate ?? node
    if (target.op === 'comprehension') (target.args as Comprehension).iterCtx.iterType = ANY_TYPE
    if (target.handle === undefined) return
    const handler = this.#overAllValues(target, this.#handlerOf(target, target.handle))
    target.handle = this.#isPayloadGuessed ? withPayloadAsText(target, handler) : handler
  }

  /** Extends a comparison with `properties[name]` to every value of that name. `!=` remains the negation of `==`. */
  #overAllValues(node: ASTNode, compare: Handler): Handler {
    const method = node.op === 'rcall' ? calledBy(node) : undefined
    if (node.op !== '!=' && !EXISTENTIAL.includes(method ?? node.op)) return compare
    const operands = nodesIn(node.args)
    const at = operands.findIndex((operand) => isAccessTo('properties', operand))
    const access = operands[at]
    const read = access?.handle
    if (access === undefined || read === undefined) return compare
    let entries: ReturnType<typeof entriesOf>
    access.handle = (map, name, ...rest) => {
      entries = entriesOf(map, name)
      return read(map, name, ...rest)
    }
    return (...args) => {
      if (entries === undefined) return compare(...args)
      const holdsFor = ([, value]: readonly [string, string]): boolean => {
        const replace = (list: readonly unknown[]): unknown[] => list.map((operand, index) => (index === at ? value : operand))
        return compare(...(method === undefined ? replace(args) : [replace(args[0] as unknown[]), ...args.slice(1)])) === true
      }
      return node.op === '!=' ? entries.every(holdsFor) : entries.some(holdsFor)
    }
  }

  #handlerOf(node: ASTNode, builtIn: Handler): Handler {
    const { op } = node
    const call = functionCallOf(node)
    if (call !== undefined)
      return (args, ...rest) => this.#callAdded(call, args as unknown[]) ?? builtIn(this.budget.copy(args, libraryScalar), ...rest)
    const name = calledBy(node)
    if (name !== undefined) return (args, ...rest) => this.#call(name, args as unknown[], (converted) => builtIn(converted, ...rest))
    const isOfPayload = isAccessTo('payload', node)
    if (op === '.' || op === '[]') return (container, key) => this.#member(container, key, isOfPayload)
    if (op === '!_' || op === '-_' || op === '?:')
      return (value, ...rest) => {
        if (value === null) throw MISSING
        const converted = this.budget.copy(value, libraryScalar)
        return op === '-_' && isExactNumber(value) ? negated(value) : builtIn(converted, ...rest)
      }
    if (op === 'comprehension') return (range, ...rest) => builtIn(this.#items(range), ...rest)
    return (left, right, ...rest) => {
      const result = this.#binary(op, left, right)
      return result ?? builtIn(this.budget.copy(left, libraryScalar), this.budget.copy(right, libraryScalar), ...rest)
    }
  }

  #items(range: unknown): unknown {
    if (range === null) throw MISSING
    if (Array.isArray(range)) return range
    if (!isValueObject(range)) throw new TypeError('expected a list or a map')
    const keys = Object.keys(range)
    this.budget.charge(8 * keys.length)
    return keys
  }

  #member(container: unknown, key: unknown, isOfPayload: boolean): unknown {
    const found = this.#lookUp(container, key)
    if (found !== undefined) return found
    throw isOfPayload && (typeof container === 'string' || container instanceof Uint8Array) ? NO_MEMBERS : MISSING
  }

  #lookUp(container: unknown, key: unknown): unknown {
    this.budget.charge(lengthOf(key) / 32)
    const index = libraryScalar(unboxed(key))
    if (Array.isArray(container)) return isNumeric(index) ? container[Number(index)] : undefined
    if (typeof index === 'object' || !isValueObject(container)) return undefined
    return Object.hasOwn(container, String(index)) ? container[String(index)] : undefined
  }

  /** Undefined leaves the operation to cel-js. */
  #binary(op: string, left: unknown, right: unknown): unknown {
    if (op === 'in') return this.#contains(right, unboxed(left))
    if (left === null || right === null) {
      if (op !== '==' && op !== '!=') throw MISSING
      return (left === right) === (op === '==')
    }
    if (op === '+' && Array.isArray(left) && Array.isArray(right)) {
      this.budget.charge(left.length + right.length)
      return left.concat(right)
    }
    if (typeof left === 'string' && typeof right === 'string' && ORDERINGS.includes(op)) {
      this.budget.charge(Math.min(left.length, right.length) / 16)
      return COMPARISONS[op]?.(compareStrings(left, right), 0)
    }
    const [a, b] = [unboxed(left), unboxed(right)]
    // Two CEL integers keep their integer division and overflow checks.
    if (!isNumeric(a) || !isNumeric(b) || (typeof a === 'bigint' && typeof b === 'bigint')) return undefined
    this.budget.charge(NUMBER_STEPS + lengthOf(a) + lengthOf(b))
    return (ARITHMETIC[op] ?? COMPARISONS[op])?.(operandOf(a), operandOf(b))
  }

  #contains(container: unknown, item: unknown): boolean | undefined {
    if (isValueObject(container)) return this.#lookUp(container, item) !== undefined
    if (!Array.isArray(container) || !isNumeric(item)) return undefined
    return container.some((each) => {
      this.budget.charge(1 + lengthOf(each) + lengthOf(item))
      const other = unboxed(each)
      return isNumeric(other) && areEqual(operandOf(item), operandOf(other))
    })
  }

  #callAdded({ name, target, operands }: FunctionCall, evaluated: readonly unknown[]): unknown {
    const args = evaluated.slice(-operands.length)
    if (args.includes(null)) throw MISSING
    this.budget.charge(4 * NUMBER_STEPS)
    // Lists and bytes may be read in part, so the function charges for those.
    for (const arg of args) if (typeof arg === 'string' || isExactNumber(arg)) this.budget.charge(lengthOf(arg) / 8)
    try {
      return target.call(args, this)
    } catch (cause) {
      throw new Error(`${name}(): ${messageOf(cause)}`, { cause })
    }
  }

  #call(name: string, args: readonly unknown[], builtIn: Handler): unknown {
    const first = unboxed(args[0])
    if (name === 'dyn') return args[0]
    if (name !== 'type' && args.includes(null)) throw MISSING
    if (name === 'size' && (Array.isArray(first) || isValueObject(first))) return BigInt(lengthOf(this.#items(first)))
    this.budget.charge(4 * NUMBER_STEPS)
    this.budget.chargeCall(name, args)
    if (name === 'json' && first instanceof Uint8Array) {
      const parsed = parseValue(Buffer.from(first))
      if ('error' in parsed) throw new SyntaxError(parsed.error)
      return parsed.value
    }
    if (NUMBER_TYPES.includes(name) && typeof first === 'string' && first.trim() === '')
      throw new TypeError(`${name}(): an empty string is not a number`)
    const converted = isNumeric(first) ? CONVERSIONS[name]?.(first, builtIn) : callOnString(name, args, this.budget)
    if (converted !== undefined) return converted
    if (name === 'type' && isExactNumber(first)) return builtIn([0])
    return builtIn(args.map((arg, at) => this.budget.copy(at === 0 ? arg : indexOf(arg), libraryScalar)))
  }
}

const CONVERSIONS: Readonly<Record<string, (number: Numeric, builtIn: Handler) => unknown>> = {
  int: toInt,
  uint: (number, builtIn) => builtIn([typeof number === 'number' ? number : truncated(number)]),
  double: (number) => Number(number),
  string: (number) => String(operandOf(number)),
}

function isMissing(error: unknown): boolean {
  const { code } = error as { readonly code?: string }
  return error === MISSING || error === NO_MEMBERS || code === 'no_such_key' || code === 'index_out_of_bounds'
}

/** A payload that was guessed to be a number or a boolean is its text again where the expression treats it as a string. */
function withPayloadAsText(node: ASTNode, handler: Handler): Handler {
  const at = nodesIn(node.args).findIndex(({ op, args }) => op === 'id' && args === 'payload')
  const asText = (value: unknown): unknown => (isNumeric(value) || typeof value === 'boolean' ? String(value) : value)
  if (at === 0 && (node.op === 'rcall' || calledBy(node) === 'size'))
    return (args, ...rest) => handler((args as unknown[]).with(0, asText((args as unknown[])[0])), ...rest)
  if (at === 0 && node.op === 'in')
    return (item, list, ...rest) => handler(item, list, ...rest) === true || (asText(item) !== item && handler(asText(item), list, ...rest))
  if (at < 0 || !['==', '!=', '+'].includes(node.op)) return handler
  return (...args) => handler(...(typeof args[1 - at] === 'string' ? args.with(at, asText(args[at])) : args))
}

function isAccessTo(variable: string, { op, args }: ASTNode): boolean {
  const [container] = nodesIn(args)
  return (op === '.' || op === '[]') && container?.op === 'id' && container.args === variable
}

const libraryScalar = (value: unknown): unknown => (isExactNumber(value) ? operandOf(value) : value)

/** Every numeric parameter of a method is an int, as in `substring(payload.length)`. */
function indexOf(arg: unknown): unknown {
  const value = libraryScalar(arg)
  return typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : arg
}

/** Follows CEL's JSON mapping, except that integers stay numbers. */
function resultScalar(result: unknown): unknown {
  const value = unboxed(result)
  if (typeof value === 'bigint') return integerValue(value)
  if (typeof value === 'number' && !Number.isFinite(value)) throw new RangeError(`the result is ${value}: division by zero or overflow`)
  if (typeof value !== 'object' || value === null || isExactNumber(value)) return value
  if (value instanceof Date) return value.toISOString()
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  if ('nanos' in value) return `${plainDecimal(Number(value) / 1000)}s`
  return 'name' in value ? typeNameOf(value) : String(value)
}
