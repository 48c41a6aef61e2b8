// SPDX-License-Identifier: Apache-2.0
// Log messages for refused and disconnected clients, by reason code.
import { REASON } from '../codec/index.ts'

/** Authentication, ACL and internal failures are logged where they occur. */
const MESSAGES: ReadonlyMap<number, string> = new Map([
  [REASON.protocolError, 'a client violated the MQTT protocol'],
  [REASON.clientIdentifierNotValid, 'a client id is longer than mqtt.client_id_bytes_max, or empty where the session needs a name'],
  [REASON.serverBusy, 'a client is refused: too many logins wait on this node, or for the same client id'],
  [REASON.topicNameInvalid, 'a client used an invalid topic name'],
  [REASON.receiveMaximumExceeded, 'a client sent more messages without waiting for their acknowledgement than mqtt.receive_maximum'],
  [REASON.topicAliasInvalid, 'a client used a topic alias above mqtt.topic_alias_maximum'],
  [REASON.quotaExceeded, 'a client has used up a quota'],
  [REASON.retainNotSupported, 'a client retains messages, which mqtt.retain_available forbids'],
  [REASON.qosNotSupported, 'a client uses a QoS above mqtt.max_qos'],
])

/** Undefined for a code that is logged elsewhere. */
export const refusalMessage = (reasonCode: number): string | undefined => MESSAGES.get(reasonCode)
