// SPDX-License-Identifier: Apache-2.0
// Responses of a replica. A response is sent only once all state that it could depend on is durable.
import type { AppendResponse, LogIndex, Message, NodeId, Term } from './message.ts'

/** Sends a response as soon as all earlier writes are durable. */
export type Respond = (message: Message) => void

/** Reports that the log of `from` matches the leader's up to `index`. */
export const acknowledgement = (from: NodeId, to: NodeId, term: Term, index: LogIndex, sequence: number): AppendResponse => ({
  kind: 'appendResponse',
  from,
  to,
  term,
  index,
  rejected: false,
  hintIndex: 0,
  hintTerm: 0,
  sequence,
})
