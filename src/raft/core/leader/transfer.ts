// SPDX-License-Identifier: Apache-2.0
// State of a leadership transfer: proposals stop, the target voter catches up and is told to campaign. The transfer is aborted if the
// target is not elected within an election timeout.
import { NODE_NONE, type NodeId } from '../message.ts'

export class Transfer {
  #to: NodeId = NODE_NONE
  #elapsedTicks = 0

  /** The target, or NODE_NONE. */
  get to(): NodeId {
    return this.#to
  }

  get isInProgress(): boolean {
    return this.#to !== NODE_NONE
  }

  start(to: NodeId): void {
    this.#to = to
    this.#elapsedTicks = 0
  }

  end(): void {
    this.#to = NODE_NONE
  }

  /** Aborts the transfer after `ticksMax`. */
  tick(ticksMax: number): void {
    if (this.isInProgress && ++this.#elapsedTicks >= ticksMax) this.end()
  }
}
