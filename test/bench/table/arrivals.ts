// SPDX-License-Identifier: Apache-2.0
// Devices that connect, twenty at a time.
import type { TestScope } from '../../cluster/server-process.ts'
import type { Contender } from './contenders.ts'
import { gather, idleTally, Peer } from './peer.ts'

/** The returned function connects `count` more devices. */
export type Arrivals = (scope: TestScope, contender: Contender) => (count: number) => Promise<void>

const CONCURRENCY = 20
const RETURNING_DEVICES = 2000

/** Runs `operation` `count` times, `width` at a time. */
export async function repeat(count: number, width: number, operation: () => Promise<unknown>): Promise<void> {
  let started = 0
  await gather(width, async () => {
    while (started++ < count) await operation()
  })
}

/** Each device connects, publishes one QoS 0 message and disconnects. */
export const shortConnections: Arrivals = (_scope, contender) => {
  let next = 0
  return (count) =>
    repeat(count, CONCURRENCY, async () => {
      const device = next++ % RETURNING_DEVICES
      const peer = await Peer.connect(contender, `device-${device}`, 4, idleTally())
      peer.prepare({ topic: `bench/${device}`, qos: 0, payloadBytes: 64, isTopicNew: false })
      peer.publish(1)
      await peer.disconnect()
    })
}

/** Each device opens a persistent session with a retained will message, subscribes, publishes a retained status, and stays. Devices take the nodes in turn. */
export const persistentDevices: Arrivals = (scope, { port: first, ports = [first] }) => {
  let next = 0
  return (count) =>
    repeat(count, CONCURRENCY, async () => {
      const port = ports[next % ports.length] as number
      const id = `device-${next++}`
      const status = { topic: `status/${id}`, qos: 1, retain: true } as const
      const tally = idleTally()
      const peer = await Peer.connect({ port, isPersistent: true, will: { ...status, payload: Buffer.from('off') } }, id, 4, tally)
      scope.after(() => peer.close())
      const acknowledged = new Promise<void>((resolve) => {
        tally.onProgress = () => peer.acknowledged > 0 && resolve()
      })
      const subscribed = peer.subscribe([`command/${id}`], 1)
      peer.prepare({ ...status, payloadBytes: 8, isTopicNew: false })
      peer.publish(1)
      await Promise.all([subscribed, acknowledged])
    })
}
