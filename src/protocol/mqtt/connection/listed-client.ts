// SPDX-License-Identifier: Apache-2.0
// A connected client's entry in the admin API's client list.
import { type ClientWindow, type SessionClient, TrafficRate } from '#broker'
import type { ClientTraffic, ConnectedClient } from '#contract/client/directory/client-directory'
import type { Subscription } from '#contract/record/session'
import { REASON } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'

/** The attributes of a connection that are fixed at CONNECT. */
export interface ConnectInfo {
  readonly remote: string
  readonly listener: string
  readonly connectedMs: number
  readonly protocolVersion: number
  readonly keepAliveSeconds: number
  readonly cleanStart: boolean
}

/** One direction of a connection. */
interface Direction {
  readonly total: ClientTraffic
}

export class ListedClient implements SessionClient {
  readonly #session: SessionCore
  readonly #info: ConnectInfo
  readonly #sent: Direction
  readonly #rate: TrafficRate

  constructor(session: SessionCore, info: ConnectInfo, sent: Direction) {
    this.#session = session
    this.#info = info
    this.#sent = sent
    this.#rate = new TrafficRate(this.#now())
  }

  get clientId(): string {
    return this.#session.clientId
  }

  noteTraffic(): void {
    this.#rate.snapshot(this.#now(), this.#sent.total, this.#received)
  }

  describe(): ConnectedClient {
    const session = this.#session
    const [sent, received] = [this.#sent.total, this.#received]
    return {
      clientId: session.clientId,
      userName: session.access.principal.userName,
      node: session.context.identity().node,
      ...this.#info,
      sessionExpirySeconds: session.record.expirySeconds,
      subscriptions: session.subscriptions.size + session.shared.size,
      inFlightOut: session.outbound.size,
      inFlightIn: session.inbound.size,
      sent,
      received,
      rates: this.#rate.ratesAt(this.#now(), sent, received),
    }
  }

  subscriptions(): readonly Subscription[] {
    const { subscriptions, shared, replays, suspended } = this.#session
    return [...subscriptions.values(), ...shared.subscriptions(), ...replays.subscriptions(), ...suspended.values()]
  }

  window(): ClientWindow {
    const { outbound, sample, link } = this.#session
    return {
      inFlight: outbound.counted,
      inFlightMax: outbound.limit,
      waitsSinceMs: sample.open?.publishedMs,
      hasRoom: link.isBelowHighWater,
    }
  }

  async expel(): Promise<void> {
    this.#session.link.refuse(REASON.administrativeAction)
    await this.#session.close(true)
  }

  deleteSession(): Promise<void> {
    return this.#session.delete()
  }

  get #received(): ClientTraffic {
    const { messagesIn, bytesIn } = this.#session.scope
    return { messages: messagesIn, bytes: bytesIn }
  }

  #now(): number {
    return Math.floor(this.#session.context.clock.monotonic())
  }
}
