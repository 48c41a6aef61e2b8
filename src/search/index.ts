// SPDX-License-Identifier: Apache-2.0
export { compileExpression, type Expression, ExpressionFailure } from './expression.ts'
export { Searches } from './searches.ts'
export { SearchEvaluator } from './sieve.ts'
export type { SearchJob } from './sieve-job.ts'
export { WorkBudget } from './work-budget.ts'
