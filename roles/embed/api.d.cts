// SPDX-License-Identifier: Apache-2.0
// The public API of the package. This file ships as it is, so it must not import anything.

/** Starts a node in a child process, and resolves once it accepts clients. Rejects with the cause if the node cannot start. */
export function startNode(options?: NodeOptions): Promise<EmbeddedNode>

export interface NodeOptions {
  /**
   * The keys of the configuration file, such as `{ mqtt: { tcp_port: 1883 } }`. Omitted ports are free ports, and 0 turns a listener
   * off. Without `data_path`, the node uses a temporary directory.
   */
  readonly config?: Readonly<Record<string, unknown>> | undefined
  /** Verifies a password, and turns anonymous access off by default. Only `true` within 5 seconds admits the client. */
  readonly authenticate?: ((request: AuthenticateRequest) => boolean | Promise<boolean>) | undefined
  /**
   * Restricts what the ACL allows. Only `true` within 1 second allows. The whole node waits for the answer, so the callback must be fast
   * and must not use the node. Grants are cached per connection.
   */
  readonly authorize?: ((request: AuthorizeRequest) => boolean | Promise<boolean>) | undefined
}

export interface AuthenticateRequest {
  readonly username: string
  readonly password: string
  readonly clientId: string
  /** The client's IP address. */
  readonly address: string
}

export interface AuthorizeRequest {
  readonly action: 'publish' | 'subscribe'
  /** A topic, a filter with wildcards, or the ACL name of another resource, such as `$kafka/group/billing`. */
  readonly topic: string
  /** Undefined for an anonymous client. */
  readonly username: string | undefined
  /** Chosen by the client, so it proves no identity. */
  readonly clientId: string
  /** The client's IP address. */
  readonly address: string
}

export interface EmbeddedNode {
  readonly ports: NodePorts
  /** Stops the node and deletes its temporary directory. Idempotent. Rejects, after cleaning up, if the node crashed or failed to stop cleanly. */
  readonly stop: () => Promise<void>
}

/** A listener that is off has port 0. */
export interface NodePorts {
  readonly mqtt: number
  readonly mqtts: number
  readonly ws: number
  readonly wss: number
  /** A UDP port. Off unless `mqtt.quic_port` is set. */
  readonly quic: number
  readonly kafka: number
  readonly amqp: number
  /** Off unless `rocketmq.port` is configured. */
  readonly rocketmq: number
  /** The admin API and web console. */
  readonly http: number
}
