// SPDX-License-Identifier: Apache-2.0
// Collects what an import would do, what it cannot carry over, and what prevents it.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type FieldProblem, RequestProblem } from '#contract/http/route'
import { AmqpError } from '../../codec/amqp-error.ts'

const PROBLEMS_MAX = 100

const noCounts = () => ({ new: 0, existing: 0, skipped: 0 })

export class ImportReport {
  readonly counts = {
    vhosts: noCounts(),
    policies: noCounts(),
    exchanges: noCounts(),
    queues: noCounts(),
    bindings: noCounts(),
    users: noCounts(),
  }
  readonly warnings = new Set<string>()
  /** The subjects of the entries that were left out. */
  readonly skipped = new Set<string>()
  /** The parts that protect data or access in RabbitMQ, and are left out. Each also has a warning. */
  readonly ignoredProtections: string[] = []
  readonly #problems: FieldProblem[] = []
  readonly #isAbandoned: () => boolean

  constructor(isAbandoned = (): boolean => false) {
    this.#isAbandoned = isAbandoned
  }

  warn(subject: string, text: string): void {
    this.warnings.add(`${subject}: ${text}`)
  }

  skip(kind: keyof ImportReport['counts'], subject: string, reason: string): void {
    this.counts[kind].skipped++
    this.skipped.add(subject)
    this.warn(subject, `not imported, because ${reason}`)
  }

  /** `path` locates the problem in the file. Throws once there are too many problems to list. */
  refuse(path: readonly PropertyKey[], message: string): void {
    if (this.#problems.push({ field: ['body', ...path].join('.'), message }) >= PROBLEMS_MAX) this.throwIfRefused()
  }

  /** Records an AmqpError from `validate` as a problem. */
  check(path: readonly PropertyKey[], validate: () => void): void {
    try {
      validate()
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      this.refuse(path, error.text)
    }
  }

  /** Cancels the import once nobody waits for its report. */
  throwIfAbandoned(): void {
    if (this.#isAbandoned()) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the caller has disconnected')
  }

  throwIfRefused(): void {
    if (this.#problems.length > 0) throw new RequestProblem(this.#problems)
  }
}
