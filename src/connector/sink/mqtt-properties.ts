// SPDX-License-Identifier: Apache-2.0
// The properties of an outgoing PUBLISH, in the form that mqtt-packet and MQTT.js take.
import type { MessageProperties } from '#contract/client/message-client'

/** `lifetimeMs` is undefined for a message that does not expire. */
export function publishProperties(properties: MessageProperties, lifetimeMs: number | undefined) {
  const { contentType, responseTopic, correlationData, isText, userProperties = [] } = properties
  // One object would group the values by name [MQTT-3.3.2-18]. The encoder also takes a list of them, which its types omit.
  const inOrder = userProperties.map(([name, value]) => ({ [name]: value })) as unknown as Record<string, string>
  return {
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData }),
    ...(isText !== undefined && { payloadFormatIndicator: isText }),
    ...(userProperties.length > 0 && { userProperties: inOrder }),
    ...(lifetimeMs !== undefined && { messageExpiryInterval: Math.ceil(lifetimeMs / 1000) }),
  }
}
