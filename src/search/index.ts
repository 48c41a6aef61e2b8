// SPDX-License-Identifier: Apache-2.0
export { type Birth, BirthIndex, type BirthIndexDeps, type IsBirthCovered } from './birth-index.ts'
export { compileExpression, type Expression, ExpressionFailure } from './expression.ts'
export { isTimeZone, machineTimeZone } from './function/time-zone.ts'
export { SearchEvaluator } from './search-evaluator.ts'
export type { SearchJob } from './search-job.ts'
export { Searches } from './searches.ts'
export { WorkBudget } from './work-budget.ts'
