// SPDX-License-Identifier: Apache-2.0
export { compileExpression } from './expression.ts'
export { Searches } from './searches.ts'
export { Sieve } from './sieve.ts'
export type { SieveJob } from './sieve-job.ts'
