// SPDX-License-Identifier: Apache-2.0
// The `each`, `where` and `set` of a connector.
import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Value } from '#base/value/value'
import { compileExpression, type Expression, ExpressionFailure, WorkBudget } from '#search'
import { RecordError, requireJson, requireWithinLimits } from '../sink/record-error.ts'
import type { SinkRecord } from '../sink/sink.ts'

export interface Expressions {
  /** Whether a message is forwarded. Throws a RecordError when a limit prevents the decision. */
  accepts(record: SinkRecord, budget?: WorkBudget): boolean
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
}

/** Rejects with configInvalid, naming the key. */
export async function compileExpressions({ each, where, set = {}, timeZone }: ExpressionTexts, share?: LoopShare): Promise<Expressions> {
  const compile = (key: string, text: string): Promise<Expression> =>
    compileExpression(text, { hasItem: each !== undefined && key !== 'each', timeZone }).catch((cause: unknown) => {
      throw isPlatformError(cause, ERROR_CODES.configInvalid) ? new PlatformError(cause.code, `${key}: ${cause.message}`) : cause
    })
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
    accepts: (record, budget) => condition === undefined || holds(condition, record, budget),
    compute: fields.length === 0 ? undefined : compute,
    defects,
  }
}

/** A missing list has no elements. */
function elementsOf(list: Expression, record: SinkRecord): readonly Value[] {
  const result = resultOf('each', list, record, new WorkBudget()) ?? []
  if (!Array.isArray(result)) throw new RecordError('each: the result is not a list')
  return result
}

function holds(condition: Expression, record: SinkRecord, budget: WorkBudget | undefined): boolean {
  const result = condition(record, budget)
  if (result instanceof ExpressionFailure && result.isLimit) throw new RecordError(`where: ${result.reason}`)
  if (result !== true && condition.variables.has('payload')) requireWithinLimits(record)
  return result === true
}

function resultOf(key: string, expression: Expression, record: SinkRecord, budget: WorkBudget): unknown {
  const result = expression(record, budget)
  if (result instanceof ExpressionFailure) throw new RecordError(`${key}: ${result.reason}`)
  if (result === undefined && expression.variables.has('payload')) requireJson(record)
  return result
}
