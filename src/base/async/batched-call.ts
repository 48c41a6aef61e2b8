// SPDX-License-Identifier: Apache-2.0
// Joins concurrent requests into one call, such as the writes to a table whose commits would make each other retry.
import { CoalescedCall } from './coalesced-call.ts'

export class BatchedCall<Input, Result> {
  readonly #inputs: Input[] = []
  readonly #call: CoalescedCall<readonly Result[]>

  /** `run` resolves with one result per input, in their order. Its calls never overlap. */
  constructor(run: (inputs: readonly Input[]) => Promise<readonly Result[]>) {
    this.#call = new CoalescedCall(() => run(this.#inputs.splice(0)))
  }

  async add(input: Input): Promise<Result> {
    const index = this.#inputs.push(input) - 1
    return (await this.#call.join())[index] as Result
  }
}
