// SPDX-License-Identifier: Apache-2.0
// The deliberate differences from Apache Kafka. The table in docs/protocols/kafka-compatibility.md has the same rows.

export interface AcceptedDifference {
  /** Named by the steps that show the difference. */
  readonly id: string
  /** The test that must see the difference. */
  readonly area: string
  readonly request: string
  readonly kafka: string
  readonly robustmq: string
  readonly reason: string
}

export const ACCEPTED_DIFFERENCES: readonly AcceptedDifference[] = []
