// SPDX-License-Identifier: Apache-2.0
export { compileExpression, type Expression, ExpressionFailure } from './expression.ts'
export { Searches } from './searches.ts'
export { Sieve } from './sieve.ts'
export type { SieveJob } from './sieve-job.ts'
export { WorkBudget } from './work-budget.ts'
