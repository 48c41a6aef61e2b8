// SPDX-License-Identifier: Apache-2.0
// All of a node's I/O dependencies. Created once by roles/ports.ts or by the simulator.
import type { AllowedHosts } from '../allowed-hosts.ts'
import type { Authorizer } from './authorizer.ts'
import type { Backends } from './backends.ts'
import type { Clock } from './clock.ts'
import type { Compression } from './compression.ts'
import type { Disk } from './disk.ts'
import type { FileReader } from './file-reader.ts'
import type { ServeGrpc } from './grpc.ts'
import type { Hashing } from './hashing.ts'
import type { HttpClient } from './http.ts'
import type { Kv } from './kv.ts'
import type { Logger } from './logger.ts'
import type { Memory } from './memory.ts'
import type { Metrics } from './metrics.ts'
import type { Network } from './network.ts'
import type { Probe } from './probe.ts'
import type { Random } from './random.ts'
import type { SourceClients } from './source-client.ts'
import type { Threads } from './threads.ts'

export interface Ports {
  readonly clock: Clock
  readonly random: Random
  readonly hashing: Hashing
  readonly compression: Compression
  readonly memory: Memory
  readonly disk: Disk
  /** The node's data_path, with the users' secrets and exports. It replaces `disk` on a broker-only node and in a worker. */
  readonly dataDirectory: { readonly disk: Disk; readonly isWorker: boolean } | undefined
  readonly files: FileReader
  readonly kv: Kv
  readonly network: Network
  /** Undefined in the simulator. */
  readonly http: HttpClient | undefined
  /** Undefined in the simulator. */
  readonly loadGrpc: (() => Promise<ServeGrpc>) | undefined
  readonly sources: SourceClients
  /** Replaces a tenant's confined `sources` for authentication, whose servers only the node's configuration can name. */
  readonly authenticationSources: SourceClients | undefined
  /** Present only for a tenant. The result is the same object until the tenant's list changes. */
  readonly allowedHosts: (() => AllowedHosts) | undefined
  /** Undefined in the simulator. */
  readonly threads: Threads | undefined
  /** Undefined in the simulator. */
  readonly backends: Backends | undefined
  /** Present only in an embedded node. */
  readonly authorizer: Authorizer | undefined
  /** The process environment. */
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly logger: Logger
  readonly metrics: Metrics
  readonly probe: Probe
  /** Where the in-memory counters begin that wrap at 2^32 between nodes. 0 in production; the simulator also starts near the limit. */
  readonly counterStart: number
  /** Logs the reason and exits immediately, for failures after which durability is unknown. The caller's work does not continue. */
  readonly crash: (reason: Error) => void
}
