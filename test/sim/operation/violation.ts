// SPDX-License-Identifier: Apache-2.0
// A broken promise of a restore that no workload's ledger covers.
import { SimFailure } from '../world/world.ts'

export class RestoreViolation extends SimFailure {
  readonly checker: 'cursor' | 'producer id' | 'leader epoch'

  constructor(checker: RestoreViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}
