// SPDX-License-Identifier: Apache-2.0
// Reports the counters of a process that cross the limit, as its peers receive them.
import { asOneBuffer } from '#base/binary/gathered'
import type { Probe } from '#base/port/probe'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { FORWARDING_STREAM } from '../../../src/engine/cluster/forwarding-source.ts'
import { decodeSubscriberFrame } from '../../../src/engine/cluster/forwarding-wire.ts'
import { decodeCall, isJson, SHARE_METHOD } from '../../../src/messaging/share/cluster/share-wire.ts'
import type { Age } from './age.ts'

type Counters = Readonly<Record<string, number>>

const COUNTERS_BY_METHOD: Readonly<Record<string, (frame: Buffer) => Counters>> = {
  [FORWARDING_STREAM]: (frame) => {
    const message = decodeSubscriberFrame(frame)
    return 'change' in message ? { 'filter-change': message.change } : {}
  },
  [SHARE_METHOD.dispatch]: (frame) => {
    const message = isJson(frame) ? decodeCall(frame) : undefined
    return message?.call === 'seat' ? { 'member-number': message.seat, 'group-number': message.group } : {}
  },
}

export function watchingCounters(client: RpcClient, age: Age, probe: Probe): RpcClient {
  return {
    ...client,
    duplex(to, call, listener) {
      const stream = client.duplex(to, call, listener)
      const countersOf = COUNTERS_BY_METHOD[call.slice(call.indexOf('/') + 1)]
      if (countersOf === undefined) return stream
      const write = stream.write.bind(stream)
      stream.write = (frame, ...rest) => {
        for (const [counter, value] of Object.entries(countersOf(asOneBuffer(frame))))
          if (age.isCrossedBy(value)) probe.reached(age.probeOf(counter))
        return write(frame, ...rest)
      }
      return stream
    },
  }
}
