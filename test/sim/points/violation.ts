// SPDX-License-Identifier: Apache-2.0
// A broken promise of continuous backup that no workload's ledger covers.
import { SimFailure } from '../world/world.ts'

export class PointViolation extends SimFailure {
  readonly checker: 'unreadable point' | 'pruned point' | 'ok point' | 'archived object' | 'resumption' | 'foreign backup'

  constructor(checker: PointViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}
