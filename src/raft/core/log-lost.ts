// SPDX-License-Identifier: Apache-2.0
// Loss of acknowledged entries: how a former leader detects it in its peers, and the error that stops the affected replica.
import { INDEX_NONE, type LogIndex, type NodeId, type Term } from './message.ts'

/** This replica lacks entries that it acknowledged. The driver must stop it, because its vote could lose committed entries. */
export class LogLost extends Error {
  override readonly name = 'LogLost'
  /** The last index that the replica acknowledged. */
  readonly acknowledged: LogIndex
  /** The last index that it actually has. */
  readonly found: LogIndex

  constructor(acknowledged: LogIndex, found: LogIndex) {
    super(`this replica has lost log that it acknowledged: up to entry ${acknowledged}, and its log ends at ${found}`)
    this.acknowledged = acknowledged
    this.found = found
  }
}

interface Mark {
  readonly index: LogIndex
  /** The term of the acknowledgement. */
  readonly term: Term
}

/**
 * The highest committed index that each peer acknowledged while this replica led. A peer with an intact disk never has less. Kept
 * until the process exits or the peer is removed.
 */
export class AcknowledgedMarks {
  readonly #marks = new Map<NodeId, Mark>()

  /** Records a peer's mark when a leadership ends. */
  remember(node: NodeId, index: LogIndex, term: Term): void {
    if (index > this.indexOf(node)) this.#marks.set(node, { index, term })
  }

  /** Members alone are remembered: a node that was removed may rejoin under its id with an empty disk. */
  keepOnly(members: readonly NodeId[]): void {
    for (const node of this.#marks.keys()) if (!members.includes(node)) this.#marks.delete(node)
  }

  indexOf(node: NodeId): LogIndex {
    return this.#marks.get(node)?.index ?? INDEX_NONE
  }

  /**
   * Whether a log ending at `lastIndex`, reported in `term`, proves a loss. A report from an earlier term may predate the
   * acknowledgement.
   */
  isLost(node: NodeId, lastIndex: LogIndex, term: Term): boolean {
    const mark = this.#marks.get(node)
    return mark !== undefined && term > mark.term && lastIndex < mark.index
  }
}
