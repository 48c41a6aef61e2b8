// SPDX-License-Identifier: Apache-2.0
// A message that arrives and may be traced. Only called while traces are on.
import type { MessageSpans } from '#broker'
import type { PublishOwner } from '#messaging'
import { type PublishView, traceparentIn, withTraceparent } from '../codec/index.ts'

/** What of a message is other because it is traced. */
interface TracedPublish {
  readonly headers: Buffer
  readonly owner: PublishOwner
}

/** Undefined when the message is not traced. `owner`: who waits for it to be stored, if anybody does. */
export function tracePublish(
  spans: MessageSpans,
  clientId: string,
  topic: string,
  { qos, headers, payloadStart, payloadEnd }: PublishView,
  owner: PublishOwner | undefined,
): TracedPublish | undefined {
  const message = { clientId, topic, qos, payloadBytes: payloadEnd - payloadStart }
  const span = spans.arrive(message, traceparentIn(headers, 0, headers.length))
  return (
    span && {
      headers: span.traceparent === undefined ? headers : withTraceparent(headers, span.traceparent),
      owner: {
        publishEpoch: owner?.publishEpoch ?? 0,
        published: (tag, outcome) => {
          span.end(outcome)
          owner?.published(tag, outcome)
        },
      },
    }
  )
}
