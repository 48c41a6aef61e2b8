// SPDX-License-Identifier: Apache-2.0
// Temporary and permanent bans by client id, user name, address or network.
import { type IpNetwork, isInNetwork, parseIpAddress, parseIpNetwork } from '#base/ip-network'
import { BAN_KINDS } from '#contract/resource/bans'
import type { Principal } from './access-rule.ts'

export interface Ban {
  readonly kind: (typeof BAN_KINDS)[number]
  /** For kind 'address', an IP address or CIDR network. */
  readonly value: string
  readonly reason: string
  /** Name of the operator. */
  readonly by: string
  readonly createdMs: number
  /** 0 for a permanent ban. */
  readonly untilMs: number
}

export function readBan(value: unknown): Ban | undefined {
  const ban = value as Partial<Ban>
  const isComplete = BAN_KINDS.some((kind) => kind === ban.kind) && typeof ban.value === 'string' && typeof ban.untilMs === 'number'
  return isComplete ? (ban as Ban) : undefined
}

export class BanList {
  readonly #clientIds = new Map<string, Ban>()
  readonly #userNames = new Map<string, Ban>()
  readonly #networks: (readonly [IpNetwork, Ban])[] = []

  constructor(bans: Iterable<Ban>) {
    for (const ban of bans) {
      if (ban.kind === 'client-id') this.#clientIds.set(ban.value, ban)
      else if (ban.kind === 'username') this.#userNames.set(ban.value, ban)
      else {
        const network = parseIpNetwork(ban.value)
        if (network !== undefined) this.#networks.push([network, ban])
      }
    }
  }

  /** Returns an active ban that matches the client, if any. */
  find({ clientId, userName, address }: Principal, nowMs: number): Ban | undefined {
    const isInForce = (ban: Ban | undefined): ban is Ban => ban !== undefined && (ban.untilMs === 0 || ban.untilMs > nowMs)
    const byName = [this.#clientIds.get(clientId), userName === undefined ? undefined : this.#userNames.get(userName)].find(isInForce)
    if (byName !== undefined || this.#networks.length === 0) return byName
    const from = parseIpAddress(address)
    return from && this.#networks.find(([network, ban]) => isInNetwork(network, from) && isInForce(ban))?.[1]
  }
}
