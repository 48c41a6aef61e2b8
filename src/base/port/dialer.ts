// SPDX-License-Identifier: Apache-2.0
// Outbound connections that are confined to a tenant's hosts.
import type { Endpoint } from '../allowed-hosts.ts'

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
  /** Throws if `endpoint` is refused without DNS. The options only check names, so the library must use no other address or port. */
  options(endpoint: Endpoint): DialOptions
  /** A permitted address of `endpoint`, for a library that takes no options. */
  resolve(endpoint: Endpoint): Promise<string>
}
