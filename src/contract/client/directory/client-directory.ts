// SPDX-License-Identifier: Apache-2.0
// The clients that are connected to the brokers, for those who operate them.

/** A client and its connection. Times are milliseconds since 1970. */
export interface ConnectedClient {
  readonly clientId: string
  /** Undefined for one without an account. */
  readonly userName: string | undefined
  /** Node whose broker serves it. */
  readonly node: number
  /** Host and port that it connects from. */
  readonly remote: string
  /** Name of the listener that it came in by. */
  readonly listener: string
  /** 3 for MQTT 3.1, 4 for 3.1.1, 5. */
  readonly protocolVersion: number
  readonly connectedMs: number
  /** 0 for none. */
  readonly keepAliveSeconds: number
  readonly cleanStart: boolean
  /** How long the session outlives the connection; 0 for not at all. */
  readonly sessionExpirySeconds: number
  /** Shared ones included. */
  readonly subscriptions: number
  /** QoS 1 and 2 messages on their way to the client, and on their way from it. */
  readonly inFlightOut: number
  readonly inFlightIn: number
  /** By the broker, on this connection. */
  readonly sent: ClientTraffic
  readonly received: ClientTraffic
  /** Per second, over the last 10 to 20 seconds. */
  readonly rates: { readonly sent: ClientTraffic; readonly received: ClientTraffic }
}

export interface ClientTraffic {
  readonly messages: number
  readonly bytes: number
}

/** All that is given must fit. */
export interface ClientFilter {
  /** Part of the client id. */
  readonly clientId?: string | undefined
  readonly userName?: string | undefined
  /** Host that it connects from. */
  readonly address?: string | undefined
  readonly listener?: string | undefined
}

export interface ClientPage {
  /** By client id, in the order of code units. With a filter there may be fewer than were asked for although more follow. */
  readonly clients: readonly ConnectedClient[]
  /** Client id behind which the next page begins; undefined on the last one. */
  readonly next: string | undefined
  /** Nodes that did not answer: their clients are not here. */
  readonly missing?: readonly number[]
}

export interface ClientDirectory {
  page(after: string | undefined, limit: number, filter: ClientFilter): Promise<ClientPage>
  find(clientId: string): Promise<ConnectedClient | undefined>
  /** Connected clients of all nodes. */
  count(): Promise<number>
  /** Ends the connection; a v5 client is told 0x98 (administrative action). Its session stays. Resolves when the session is saved; false when there is no such client. */
  disconnect(clientId: string): Promise<boolean>
}
