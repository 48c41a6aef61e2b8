// SPDX-License-Identifier: Apache-2.0
// What the bulk routes share: the dry run, bounded concurrency, and the report (D-1350).
import * as z from 'zod'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { FLAG_PARAM, MISSING_NODES, missingIn } from '#contract/http/route'

const SAMPLE_MAX = 100
/** Items in progress at once. They share Raft entries and fsyncs. */
const WINDOW = 250

export const BULK_QUERY = { dryRun: FLAG_PARAM.optional().describe('Validate and count without changing anything.') }

export const BULK_REPORT = z
  .object({
    dryRun: z.boolean(),
    count: z.number().int().describe('Clients or messages that were affected, or would be.'),
    sample: z.array(z.string()).describe(`The client ids or topics of the first ${SAMPLE_MAX}.`),
    meta: z.object(MISSING_NODES),
  })
  .meta({ id: 'BulkReport' })

interface BulkRequest {
  readonly query: z.output<z.ZodObject<typeof BULK_QUERY>>
  readonly isAbandoned: () => boolean
}

export class BulkOperation {
  readonly #isDryRun: boolean
  readonly #isAbandoned: () => boolean
  readonly #sample: string[] = []
  #count = 0

  constructor({ query, isAbandoned }: BulkRequest) {
    this.#isDryRun = query.dryRun === true
    this.#isAbandoned = isAbandoned
  }

  /** Starts `action` for each item, in order. After a failure, rejects with an error that says how far the operation got. */
  async apply<T>(items: readonly T[], nameOf: (item: T) => string, action: (item: T) => Promise<unknown>): Promise<void> {
    for (let from = 0; from < items.length; from += WINDOW) {
      if (this.#isAbandoned()) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the caller has disconnected')
      const window = items.slice(from, from + WINDOW)
      const outcomes = this.#isDryRun ? [] : await Promise.allSettled(window.map(action))
      for (const [at, item] of window.entries()) {
        const outcome = outcomes[at]
        if (outcome?.status === 'rejected') throw this.#failure(outcome.reason, nameOf(item), window.length - at)
        if (this.#count++ < SAMPLE_MAX) this.#sample.push(nameOf(item))
      }
    }
  }

  report(missingNodes?: readonly number[]): z.input<typeof BULK_REPORT> {
    return { dryRun: this.#isDryRun, count: this.#count, sample: this.#sample, meta: missingIn(missingNodes) }
  }

  #failure(cause: unknown, name: string, uncertain: number): unknown {
    if (!isPlatformError(cause)) return cause
    const progress = `the first ${this.#count} succeeded, the next ${uncertain} may have, and no others were attempted`
    return new PlatformError(cause.code, `stopped at '${name}' (${progress}): ${cause.message}`)
  }
}
