// SPDX-License-Identifier: Apache-2.0
// The `where` and `set` of a connector.
import type { LoopShare } from '#base/async/loop-share'
import { compileExpression, type Expression, ExpressionFailure, WorkBudget } from '#search'
import { RecordError, requireJson, requireWithinLimits } from '../sink/record-error.ts'
import type { SinkRecord } from '../sink/sink.ts'

export interface Expressions {
  /** Whether a message is forwarded. Throws a RecordError when a limit prevents the decision. */
  accepts(record: SinkRecord): boolean
  /** The fields of `set`, if any. Throws a RecordError when an expression fails. */
  readonly compute: ((record: SinkRecord) => Readonly<Record<string, unknown>>) | undefined
  /** Settings that parse but can never work, each as 'key: reason'. */
  readonly defects: readonly string[]
}

export async function compileExpressions(
  where: string | undefined,
  set: Readonly<Record<string, string>> = {},
  share?: LoopShare,
): Promise<Expressions> {
  const condition = where === undefined ? undefined : await compileExpression(where)
  const fields: (readonly [string, Expression])[] = []
  for (const [name, text] of Object.entries(set)) {
    await share?.enter()
    fields.push([name, await compileExpression(text)])
  }
  const compute = (record: SinkRecord): Readonly<Record<string, unknown>> => {
    const budget = new WorkBudget()
    return Object.fromEntries(fields.map(([name, expression]) => [name, fieldOf(name, expression, record, budget)]))
  }
  const defects = fields.flatMap(([name, expression]) => expression.defects.map((defect) => `set.${name}: ${defect}`))
  if (condition !== undefined) {
    defects.push(...condition.defects.map((defect) => `where: ${defect}`))
    if (!['bool', 'dyn'].includes(condition.type))
      defects.push(`where: expected a condition, but the result has the type ${condition.type}`)
  }
  return {
    accepts: (record) => condition === undefined || holds(condition, record),
    compute: fields.length === 0 ? undefined : compute,
    defects,
  }
}

function holds(condition: Expression, record: SinkRecord): boolean {
  const result = condition(record)
  if (result instanceof ExpressionFailure && result.isLimit) throw new RecordError(`where: ${result.reason}`)
  if (result !== true && condition.variables.has('payload')) requireWithinLimits(record)
  return result === true
}

function fieldOf(name: string, expression: Expression, record: SinkRecord, budget: WorkBudget): unknown {
  const result = expression(record, budget)
  if (result instanceof ExpressionFailure) throw new RecordError(`set.${name}: ${result.reason}`)
  if (result === undefined && expression.variables.has('payload')) requireJson(record)
  return result
}
