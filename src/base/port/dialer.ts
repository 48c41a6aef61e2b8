// SPDX-License-Identifier: Apache-2.0
// Outbound connections that are confined to a tenant's hosts.

/** Options for Node.js's `net.connect`, which client libraries pass on. */
export interface DialOptions {
  readonly lookup: (
    name: string,
    options: {
      readonly all?: boolean | undefined
      readonly family?: number | 'IPv4' | 'IPv6' | undefined
      readonly hints?: number | undefined
    },
    done: (error: Error | null, address: string | { address: string; family: number }[], family?: number) => void,
  ) => void
}

/** Confines the client libraries that open their own sockets. A refusal is a PlatformError with configInvalid. */
export interface Dialer {
  /** Throws if `host` is refused without DNS. The options only check names, so the library must not connect to any other address. */
  options(host: string): DialOptions
  /** A permitted address of `host`, for a library that takes no options. */
  resolve(host: string): Promise<string>
  /** A Node.js socket, for a library that connects to the hosts that a server advertises. A refusal is its 'error' event. */
  connect(host: string, port: number, tls: object | undefined, connected?: () => void): unknown
}
