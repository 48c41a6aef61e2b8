// SPDX-License-Identifier: Apache-2.0
// Starts the tracing span of an incoming message. Called only while tracing is enabled.
import type { MessageSpans } from '#broker'
import type { PublishOwner } from '#messaging'
import { type PublishView, traceparentIn, withTraceparent } from '../codec/index.ts'

/** The replacements for a traced message's headers and owner. */
interface TracedPublish {
  readonly headers: Buffer
  readonly owner: PublishOwner
}

/** Returns undefined if the message is not sampled. `owner` awaits the append's outcome. */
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
