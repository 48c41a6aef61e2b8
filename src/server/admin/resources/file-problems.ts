// SPDX-License-Identifier: Apache-2.0
// Collects what is wrong with the entries of a resource file, so that one attempt reports them all.
import { isPlatformError, type PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type FieldProblem, PROBLEMS_MAX, RequestProblem } from '#contract/http/route'

/** Whether an error blames the request, and not the state of a node. */
export const isRefusal = (error: unknown): error is PlatformError =>
  isPlatformError(error) && error.code.http < 500 && error.code !== ERROR_CODES.preconditionFailed

export class FileProblems {
  readonly #problems: (FieldProblem & { readonly index: number })[] = []

  /** `index` is undefined for an item that is not in the file. `field` is a path within the item. */
  add(index: number | undefined, field: string, message: string): void {
    const place = index === undefined ? ['body'] : ['body.items', index, field]
    this.#problems.push({ index: index ?? Number.MAX_SAFE_INTEGER, field: place.filter((part) => part !== '').join('.'), message })
  }

  /** Rethrows an error that is no refusal. */
  addError(index: number | undefined, error: unknown, prefix = ''): void {
    if (!isRefusal(error)) throw error
    const fields = error instanceof RequestProblem ? error.fields : [{ field: '', message: error.message }]
    for (const { field, message } of fields) this.add(index, field.replace(/^\w+\.?/, ''), prefix + message)
  }

  throwIfAny(): void {
    if (this.#problems.length === 0) return
    const first = this.#problems.sort((a, b) => a.index - b.index).slice(0, PROBLEMS_MAX)
    throw new RequestProblem(first.map(({ field, message }) => ({ field, message })))
  }
}
