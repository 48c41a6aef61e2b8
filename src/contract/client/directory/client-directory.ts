// SPDX-License-Identifier: Apache-2.0
// The admin view of connected clients.

/** A client and its connection. Times are milliseconds since 1970. */
export interface ConnectedClient {
  readonly clientId: string
  /** Undefined for an anonymous client. */
  readonly userName: string | undefined
  /** The node that holds the connection. */
  readonly node: number
  /** The client's host and port. */
  readonly remote: string
  readonly listener: string
  /** 3 for MQTT 3.1, 4 for 3.1.1, 5. */
  readonly protocolVersion: number
  readonly connectedMs: number
  /** 0 for none. */
  readonly keepAliveSeconds: number
  readonly cleanStart: boolean
  /** How long the session outlives the connection; 0 for not at all. */
  readonly sessionExpirySeconds: number
  /** Includes shared subscriptions. */
  readonly subscriptions: number
  /** Unacknowledged outbound and inbound QoS 1 and 2 messages. */
  readonly inFlightOut: number
  readonly inFlightIn: number
  /** Totals for this connection, from the broker's perspective. */
  readonly sent: ClientTraffic
  readonly received: ClientTraffic
  /** Per second, over the last 10 to 20 seconds. */
  readonly rates: { readonly sent: ClientTraffic; readonly received: ClientTraffic }
}

export interface ClientTraffic {
  readonly messages: number
  readonly bytes: number
}

/** All given fields must match. */
export interface ClientFilter {
  /** Substring match. */
  readonly clientId?: string | undefined
  readonly userName?: string | undefined
  /** The client's host. */
  readonly address?: string | undefined
  readonly listener?: string | undefined
}

export interface ClientPage {
  /** Sorted by client id. A filtered page may be short even if more follow. */
  readonly clients: readonly ConnectedClient[]
  /** The `after` value for the next page; undefined on the last. */
  readonly next: string | undefined
  /** Unresponsive nodes, whose clients are omitted. */
  readonly missing?: readonly number[]
}

export interface ClientDirectory {
  page(after: string | undefined, limit: number, filter: ClientFilter): Promise<ClientPage>
  find(clientId: string): Promise<ConnectedClient | undefined>
  /** Connected clients of all nodes. */
  count(): Promise<number>
  /**
   * Disconnects the client, with reason 0x98 in MQTT 5, and keeps its session. Resolves once the session is saved; false if there is
   * no such client.
   */
  disconnect(clientId: string): Promise<boolean>
}
