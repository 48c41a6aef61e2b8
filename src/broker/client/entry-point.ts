// SPDX-License-Identifier: Apache-2.0
// The settings and counters that all clients of one protocol, or of another way into the broker, share.
import type { Config } from '#base/config/schema'
import type { EntryPointTraffic } from '../metric/protocol-traffic.ts'

/** 'client': a protocol. 'trusted': operators and connectors. 'deferred': messages that were acknowledged earlier. */
export type EntryKind = 'client' | 'trusted' | 'deferred'

export class EntryPoint {
  readonly name: string
  readonly kind: EntryKind
  readonly traffic: EntryPointTraffic
  /** Per client and second; 0 for no limit. */
  messageRate = 0
  byteRate = 0
  /** 0 for no limit. */
  payloadBytesMax = 0
  detectsFlapping = false

  constructor(name: string, kind: EntryKind, traffic: EntryPointTraffic, config: Config) {
    this.name = name
    this.kind = kind
    this.traffic = traffic
    this.reload(config)
  }

  /** The only place where a rule depends on the protocol. Each exception keeps the meaning of a released key. */
  reload({ limits, mqtt, security }: Config): void {
    // A limit that is lowered must not discard what was acknowledged under the previous one.
    if (this.kind !== 'deferred') this.payloadBytesMax = limits.payloadBytesMax
    if (this.kind !== 'client') return
    const isMqtt = this.name === 'mqtt'
    this.messageRate = stricter(limits.clientMessageRate, isMqtt ? mqtt.maxMessageRate : 0)
    this.byteRate = stricter(limits.clientByteRate, isMqtt ? mqtt.maxByteRate : 0)
    this.detectsFlapping = security.flapping.protocols.some((protocol) => protocol === this.name)
  }

  /** The configured rules that do not apply here, each with the key that would extend it. */
  missedRules({ mqtt, security }: Config): readonly (readonly [rule: string, key: string])[] {
    const rules = [
      [mqtt.maxMessageRate > 0 && this.messageRate === 0, 'mqtt.max_message_rate', 'limits.client_message_rate'],
      [mqtt.maxByteRate > 0 && this.byteRate === 0, 'mqtt.max_byte_rate', 'limits.client_byte_rate'],
      [security.flapping.enable && !this.detectsFlapping, 'security.flapping', 'security.flapping.protocols'],
    ] as const
    return rules.filter(([isMissed]) => isMissed).map(([, rule, key]) => [rule, key])
  }
}

/** The lower of two limits, where 0 means unlimited. */
const stricter = (a: number, b: number): number => Math.min(a || b, b || a)
