// SPDX-License-Identifier: Apache-2.0
// Handles a PUBLISH that the ACL denies: the message is dropped, and an MQTT 5 client gets a reason code.
import { type PublishView, REASON } from '../codec/index.ts'
import { logRefusedMessage } from '../session/refused-message.ts'
import type { SessionCore } from '../session/session-core.ts'
import { refusePublish } from './delayed-publish.ts'

/** Returns REASON.success, or the reason code to disconnect with. */
export function denyPublish(session: SessionCore, publish: PublishView, topic: string): number {
  const { security } = session.context
  security.metrics.denied.publish.add(1)
  logRefusedMessage(session, 'a message is refused: the rules do not let the client publish to its topic', topic)
  const { hasReasonCodes } = session.link
  if (!hasReasonCodes && security.disconnectsDenied) return REASON.notAuthorized
  // In 3.x an acknowledgement is the only way to keep the client from sending the message again for ever.
  return refusePublish(session, publish, hasReasonCodes ? REASON.notAuthorized : REASON.success)
}
