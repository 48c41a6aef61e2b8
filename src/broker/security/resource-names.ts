// SPDX-License-Identifier: Apache-2.0
// How protocols other than MQTT present their resources to the ACL rules, which name everything like a topic.

/** Rules that are limited to some QoS levels treat protocols without QoS as at-least-once. */
export const IMPLIED_QOS = 1

/** Makes a name a single topic level, so that a rule for a kind's prefix and '+' covers the whole kind. */
export const escapeLevel = (name: string): string => name.replace(/[/+#%]/g, encodeURIComponent)

/** The AMQP exchange whose routing keys are topics. */
export const TOPIC_EXCHANGE = 'amq.topic'
/** Topics have no virtual hosts, so amq.topic is an ordinary exchange in all others (D-1160). */
export const TOPIC_VHOST = '/'

/** Turns a routing key into a topic, and a topic into a routing key. */
export const swapSeparators = (name: string): string => name.replace(/[./]/g, (separator) => (separator === '.' ? '/' : '.'))
