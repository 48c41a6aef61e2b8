// SPDX-License-Identifier: Apache-2.0
// What all dead letters of topics have in common.

/** User properties that carry the reason and the original topic. */
export const DEAD_LETTER = Object.freeze({ reason: 'dlq-reason', topic: 'dlq-topic' })
