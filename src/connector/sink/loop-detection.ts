// SPDX-License-Identifier: Apache-2.0
// Loop detection for bridges and links, using these MQTT 5 user properties:
//
//   robustmq-hops: N              how many sinks and sources have forwarded the message
//   robustmq-via: CLUSTER         the message has left this cluster
//   robustmq-via: CLUSTER/HOST    a connector of this cluster has taken it from the broker at HOST
//
// A message is skipped only on its way to a cluster that it has been in (D-3981). Kafka clients know a cluster by another id, so the
// Kafka connectors mark that one too.
import * as z from 'zod'
import type { MessageProperties } from '#contract/client/message-client'
import { CLUSTER_PROPERTY } from '#messaging'

type UserProperties = NonNullable<MessageProperties['userProperties']>

const HOPS = 'robustmq-hops'
const VIA = 'robustmq-via'
/** Ends a loop that the marks do not reveal. */
const HOPS_MAX = 100

export const HOPS_SETTING = z
  .number()
  .int()
  .min(1)
  .max(HOPS_MAX)
  .optional()
  .describe('Messages that were already forwarded this many times are skipped. By default, those that would return to a cluster are.')

export interface BridgeRoute {
  /** The local cluster's id. */
  readonly cluster: string
  /** The local cluster's id for Kafka clients, if the route uses Kafka. */
  readonly alias?: string | undefined
  /** The id that the remote cluster has given, if any. */
  readonly peer?: string | undefined
  /** Address of the remote broker. */
  readonly url: string
  /** Messages with this many hops are not forwarded. */
  readonly hopsMax: number | undefined
}

/** Whether a message may go to the remote broker. */
export function mayLeave(properties: MessageProperties, { cluster, peer, url, hopsMax }: BridgeRoute): boolean {
  if (hopsOf(properties) >= (hopsMax ?? HOPS_MAX) || has(properties, `${cluster}/${hostOf(url)}`)) return false
  return hopsMax !== undefined || !(has(properties, cluster) || hasBeenIn(properties, peer))
}

/** Whether a message of the remote broker may come in. */
export function mayEnter(properties: MessageProperties, { cluster, alias, hopsMax }: BridgeRoute): boolean {
  if (hopsOf(properties) >= (hopsMax ?? HOPS_MAX)) return false
  if (hopsMax !== undefined) return !has(properties, cluster)
  return !hasBeenIn(properties, cluster) && !hasBeenIn(properties, alias)
}

/** The cluster id among the user properties of a CONNACK. */
export function peerOf(userProperties: Readonly<Record<string, unknown>> | undefined): string | undefined {
  const id = userProperties?.[CLUSTER_PROPERTY]
  return typeof id === 'string' ? id : undefined
}

/** Only for a message with marks does `mayLeave` need the peer's id. */
export const hasMarks = ({ userProperties = [] }: MessageProperties): boolean => userProperties.some(([name]) => name === VIA)

/** Adds the mark of the cluster that a source reads from, which has no connector on this route to do so. */
export function receivedFrom(
  properties: MessageProperties,
  { cluster, alias, peer }: Omit<BridgeRoute, 'url' | 'hopsMax'>,
): MessageProperties {
  const isMarked = peer === undefined || peer === cluster || peer === alias || has(properties, peer)
  return isMarked ? properties : { ...properties, userProperties: markedVia(properties, peer) }
}

export const markLeaving = (properties: MessageProperties, { cluster, alias }: BridgeRoute): UserProperties =>
  marked(alias === undefined ? properties : { userProperties: markedVia(properties, alias) }, cluster)

export const markEntering = (properties: MessageProperties, { cluster, url }: BridgeRoute): UserProperties =>
  marked(properties, `${cluster}/${hostOf(url)}`)

/** For a message that a link has brought from `cluster`. It counts as no hop, because links know each other's ids. */
export const markedVia = ({ userProperties = [] }: MessageProperties, cluster: string): UserProperties => [
  ...userProperties,
  [VIA, cluster],
]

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

const hasBeenIn = ({ userProperties = [] }: MessageProperties, cluster: string | undefined): boolean =>
  cluster !== undefined && userProperties.some(([name, way]) => name === VIA && (way === cluster || way.startsWith(`${cluster}/`)))

const has = ({ userProperties = [] }: MessageProperties, way: string): boolean =>
  userProperties.some(([name, value]) => name === VIA && value === way)

const marked = (properties: MessageProperties, way: string): UserProperties => [
  ...(properties.userProperties ?? []).filter(([name]) => name !== HOPS),
  [HOPS, String(hopsOf(properties) + 1)],
  [VIA, way],
]

const hostOf = (url: string): string => new URL(url).host
