// SPDX-License-Identifier: Apache-2.0
// Loop detection for bridges and links, using these MQTT 5 user properties:
//
//   robustmq-hops: N              how many connectors have forwarded the message
//   robustmq-via: CLUSTER         a connector of this cluster sent the message out
//   robustmq-via: CLUSTER/HOST    a connector of this cluster has taken it from the broker at HOST
import type { MessageProperties } from '#contract/client/message-client'

type UserProperties = NonNullable<MessageProperties['userProperties']>

const HOPS = 'robustmq-hops'
const VIA = 'robustmq-via'

export interface BridgeRoute {
  /** The local cluster's id. */
  readonly cluster: string
  /** Address of the remote broker. */
  readonly url: string
  /** Messages with this many hops are not forwarded. */
  readonly hopsMax: number
}

/** Whether a message may go to the remote broker. */
export const mayLeave = (properties: MessageProperties, { cluster, url, hopsMax }: BridgeRoute): boolean =>
  hopsOf(properties) < hopsMax && !has(properties, `${cluster}/${hostOf(url)}`)

/** Whether a message of the remote broker may come in. */
export const mayEnter = (properties: MessageProperties, { cluster, hopsMax }: BridgeRoute): boolean =>
  hopsOf(properties) < hopsMax && !has(properties, cluster)

export const markLeaving = (properties: MessageProperties, { cluster }: BridgeRoute): UserProperties => marked(properties, cluster)

export const markEntering = (properties: MessageProperties, { cluster, url }: BridgeRoute): UserProperties =>
  marked(properties, `${cluster}/${hostOf(url)}`)

/** For a message that a link has brought from `cluster`. */
export const markedVia = (properties: MessageProperties, cluster: string): UserProperties => marked(properties, cluster)

/**
 * Whether a message has been in `cluster` before its last hop. The last hop is left out because sites that were cloned from one image
 * share an id; a link recognizes its own messages by their publisher.
 */
export const hasPassed = ({ userProperties }: MessageProperties, cluster: string): boolean =>
  userProperties
    ?.filter(([name]) => name === VIA)
    .slice(0, -1)
    .some(([, way]) => way === cluster) === true

export const isRouteProperty = (name: string): boolean => name === HOPS || name === VIA

const hopsOf = ({ userProperties }: MessageProperties): number => Number(userProperties?.find(([name]) => name === HOPS)?.[1] ?? 0)

const has = ({ userProperties = [] }: MessageProperties, way: string): boolean =>
  userProperties.some(([name, value]) => name === VIA && value === way)

const marked = (properties: MessageProperties, way: string): UserProperties => [
  ...(properties.userProperties ?? []).filter(([name]) => name !== HOPS),
  [HOPS, String(hopsOf(properties) + 1)],
  [VIA, way],
]

const hostOf = (url: string): string => new URL(url).host
