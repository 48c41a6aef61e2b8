// SPDX-License-Identifier: Apache-2.0
// What an engine reports to the cluster about its disk space.

export interface DiskPressure {
  /** The node can only get more space by dropping unread messages. */
  readonly isShort: boolean
  /** The node's queues may not grow. */
  readonly blocksQueues: boolean
}
