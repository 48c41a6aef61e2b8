// SPDX-License-Identifier: Apache-2.0
// Loop detection for bridges and links, using these MQTT 5 user properties:
//
//   robustmq-hops: N              how many sinks and sources have forwarded the message
//   robustmq-via: CLUSTER         a connector of this cluster sent the message out
//   robustmq-via: CLUSTER/HOST    a connector of this cluster has taken it from the broker at HOST
import * as z from 'zod'
import type { MessageProperties } from '#contract/client/message-client'

type UserProperties = NonNullable<MessageProperties['userProperties']>

const HOPS = 'robustmq-hops'
const VIA = 'robustmq-via'
/** Ends a loop that the marks do not reveal. */
const HOPS_MAX = 8

export const HOPS_SETTING = z
  .number()
  .int()
  .min(1)
  .max(100)
  .optional()
  .describe('Messages that were already forwarded this many times are skipped. By default, those that may be on their way back are.')

export interface BridgeRoute {
  /** The local cluster's id. */
  readonly cluster: string
  /** Address of the remote broker. */
  readonly url: string
  /** Messages with this many hops are not forwarded. */
  readonly hopsMax: number | undefined
}

/**
 * Whether a message may go to the remote broker. A sink does not know the id of its target, so it cannot rule out that a message which
 * another cluster's sink has pushed here came from there (D-3981). `isPushedAlike` is false if it came by another protocol.
 */
export function mayLeave(properties: MessageProperties, { cluster, url, hopsMax }: BridgeRoute, isPushedAlike = true): boolean {
  const hops = hopsOf(properties)
  if (hops >= (hopsMax ?? HOPS_MAX) || has(properties, `${cluster}/${hostOf(url)}`)) return false
  if (hopsMax !== undefined || hops === 0) return true
  const isPushed = waysOf(properties).at(-1)?.includes('/') === false
  return !has(properties, cluster) && !(isPushed && isPushedAlike)
}

/** Whether a message of the remote broker may come in. One that a source has pulled there may have been pulled from here. */
export function mayEnter(properties: MessageProperties, { cluster, hopsMax }: BridgeRoute): boolean {
  const hops = hopsOf(properties)
  if (hops >= (hopsMax ?? HOPS_MAX) || has(properties, cluster)) return false
  if (hopsMax !== undefined || hops === 0) return true
  const ways = waysOf(properties)
  return ways.at(-1)?.includes('/') !== true && !ways.some((way) => way.startsWith(`${cluster}/`))
}

export const markLeaving = (properties: MessageProperties, { cluster }: BridgeRoute): UserProperties => marked(properties, cluster)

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

const waysOf = ({ userProperties = [] }: MessageProperties): readonly string[] =>
  userProperties.flatMap(([name, way]) => (name === VIA ? way : []))

const has = ({ userProperties = [] }: MessageProperties, way: string): boolean =>
  userProperties.some(([name, value]) => name === VIA && value === way)

const marked = (properties: MessageProperties, way: string): UserProperties => [
  ...(properties.userProperties ?? []).filter(([name]) => name !== HOPS),
  [HOPS, String(hopsOf(properties) + 1)],
  [VIA, way],
]

const hostOf = (url: string): string => new URL(url).host
