// SPDX-License-Identifier: Apache-2.0
// The `each`, `where` and `set` of a connector.

import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isValueObject, type Value } from '#base/value/value'
import { isUnparsed, type PayloadType, payloadOf } from '#contract/record/payload'
import { compileExpression, type Expression, ExpressionFailure, WorkBudget } from '#search'
import { RecordError, requireJson, requireWithinLimits } from '../sink/record-error.ts'
import type { SinkRecord } from '../sink/sink.ts'
import { isDeletion } from '../sink/template-bytes.ts'

export type OnWhereError = (reason: string) => void

export interface Expressions {
  /** Whether a message is forwarded. Throws a RecordError at a limit and, with a payload type, for any other error too. */
  accepts(record: SinkRecord, budget?: WorkBudget, onError?: OnWhereError): boolean
  readonly payloadType?: PayloadType | undefined
  /** The expressions by their keys. */
  readonly compiled?: ReadonlyMap<string, Expression>
  /** The fields of `set`, if any. Throws a RecordError when an expression fails. */
  readonly compute: ((record: SinkRecord, budget?: WorkBudget) => Readonly<Record<string, unknown>>) | undefined
  /** The list of `each`, if any. Throws a RecordError. */
  readonly elementsOf: ((record: SinkRecord) => readonly Value[]) | undefined
  /** Settings that parse but can never work, each as 'key: reason'. */
  readonly defects: readonly string[]
}

interface ExpressionTexts {
  readonly each?: string | undefined
  readonly where?: string | undefined
  readonly set?: Readonly<Record<string, string>> | undefined
  readonly timeZone?: string | undefined
  readonly payloadType?: PayloadType | undefined
}

/** Rejects with configInvalid, naming the key. */
export async function compileExpressions(texts: ExpressionTexts, share?: LoopShare): Promise<Expressions> {
  const { each, where, set = {}, timeZone, payloadType } = texts
  const compiled = new Map<string, Expression>()
  const compile = async (key: string, text: string): Promise<Expression> => {
    const options = { hasItem: each !== undefined && key !== 'each', hasAuthor: true, timeZone, payloadType } as const
    const expression = await compileExpression(text, options).catch((cause: unknown) => {
      throw isPlatformError(cause, ERROR_CODES.configInvalid) ? new PlatformError(cause.code, `${key}: ${cause.message}`) : cause
    })
    compiled.set(key, expression)
    return expression
  }
  const list = each === undefined ? undefined : await compile('each', each)
  const condition = where === undefined ? undefined : await compile('where', where)
  const fields: (readonly [string, Expression])[] = []
  for (const [name, text] of Object.entries(set)) {
    await share?.enter()
    fields.push([name, await compile(`set.${name}`, text)])
  }
  const compute = (record: SinkRecord, budget = new WorkBudget()): Readonly<Record<string, unknown>> =>
    Object.fromEntries(fields.map(([name, expression]) => [name, resultOf(`set.${name}`, expression, record, budget)]))
  const defects = fields.flatMap(([name, expression]) => expression.defects.map((defect) => `set.${name}: ${defect}`))
  if (condition !== undefined) {
    defects.push(...condition.defects.map((defect) => `where: ${defect}`))
    if (!['bool', 'dyn'].includes(condition.type))
      defects.push(`where: expected a condition, but the result has the type ${condition.type}`)
  }
  if (list !== undefined) {
    defects.push(...list.defects.map((defect) => `each: ${defect}`))
    if (!/^(?:dyn|list)/.test(list.type)) defects.push(`each: expected a list, but the result has the type ${list.type}`)
  }
  return {
    elementsOf: list && ((record) => elementsOf(list, record)),
    accepts: (record, budget, onError) => {
      if (condition !== undefined && !holds(condition, record, budget, onError)) return false
      if (list === undefined) requireType(record)
      return true
    },
    payloadType,
    compiled,
    compute: fields.length === 0 ? undefined : compute,
    defects,
  }
}

export const readsAuthor = ({ compiled }: Expressions): boolean =>
  [...(compiled?.values() ?? [])].some(({ variables }) => variables.has('clientid') || variables.has('username'))

/** A missing list has no elements. */
function elementsOf(list: Expression, record: SinkRecord): readonly Value[] {
  requireType(record)
  const result = resultOf('each', list, record, new WorkBudget()) ?? []
  if (!Array.isArray(result)) throw new RecordError('each: the result is not a list')
  return result
}

function requireType(record: SinkRecord): void {
  if (record.payloadType === 'json' && !isDeletion(record)) requireJson(record)
  if (record.payloadType === 'text' && typeof payloadOf(record) !== 'string') throw new RecordError('the payload is not UTF-8')
}

function holds(condition: Expression, record: SinkRecord, budget: WorkBudget | undefined, onError: OnWhereError | undefined): boolean {
  const result = condition(record, budget)
  if (result === true) return true
  const problem = isDeletion(record) ? undefined : problemWith(result, condition, record)
  if (problem !== undefined) onError?.(`where: ${problem}`)
  if (result instanceof ExpressionFailure && result.isLimit) throw new RecordError(`where: ${result.reason}`)
  if (condition.variables.has('payload')) requireWithinLimits(record)
  if (problem !== undefined && (record.payloadType !== undefined || isDocument(record))) throw new RecordError(`where: ${problem}`)
  return false
}

/** A bare value that the condition cannot use, such as "Online", is another kind of message. A document, even a broken one, may be a match. */
const isDocument = ({ json, payload }: SinkRecord): boolean =>
  isValueObject(json) || Array.isArray(json) || /^\s*\{\s*"/.test(payload.toString('latin1', 0, 64))

/** Undefined if the result means "no match": it is false, or a member is absent or null. */
function problemWith(result: unknown, { readsMembers }: Expression, record: SinkRecord): string | undefined {
  if (result instanceof ExpressionFailure) return result.reason
  if (result === undefined) return readsMembers && record.json === undefined ? 'the payload is not JSON' : undefined
  return result === false || result === null ? undefined : 'the result is neither true nor false'
}

function resultOf(key: string, expression: Expression, record: SinkRecord, budget: WorkBudget): unknown {
  const result = expression(record, budget)
  if (result instanceof ExpressionFailure) throw new RecordError(`${key}: ${result.reason}`)
  if (result === undefined && expression.variables.has('payload') && !isUnparsed(record.payloadType)) requireJson(record)
  return result
}
