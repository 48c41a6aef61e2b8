// SPDX-License-Identifier: Apache-2.0
// What the brokers of all tenants share in one process: the incarnation, the alarms that protect the node, and its memory.
import type { Alarms } from '#base/alarms'
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { MetaClient } from '#contract/client/meta-client'
import type { BrokerIdentity } from '#contract/record/session'
import { DiskAlarm } from './alarm/disk-alarm.ts'
import { HeapBudget } from './alarm/heap-budget.ts'
import { MemoryAlarm } from './alarm/memory-alarm.ts'
import { Membership } from './membership.ts'
import { SpoolBudget } from './network/input-spool.ts'
import { MemoryBudget } from './network/memory-budget.ts'
import { WriteStalls } from './network/write-stall.ts'
import { LoginQueue } from './security/login-queue.ts'
import { SessionLease } from './session-lease.ts'
import { MessageSpans } from './telemetry/message-spans.ts'
import { SpanExporter } from './telemetry/span-exporter.ts'
import { ClusterSecurity } from './tenant/cluster-security.ts'

export interface NodeResourcesDeps {
  readonly ports: Ports
  readonly meta: Pick<MetaClient, 'registerNode'>
  readonly engine: { abandonAppends(): void }
  readonly alarms: Alarms
  /** Undefined on a single node. */
  readonly liveness: ClusterLiveness | undefined
}

interface Telemetry {
  readonly spans: MessageSpans
  readonly exporter: SpanExporter
}

export class NodeResources {
  readonly diskAlarm: DiskAlarm
  readonly memoryAlarm: MemoryAlarm
  readonly heapBudget: HeapBudget
  readonly memoryBudget: MemoryBudget
  readonly stalls: WriteStalls
  readonly logins: LoginQueue
  readonly spoolBudget = new SpoolBudget()
  /** Undefined while messages are not traced. */
  readonly telemetry: Telemetry | undefined
  /** Undefined on a single node. */
  readonly membership: Membership | undefined
  /** Undefined on a single node. */
  readonly lease: SessionLease | undefined
  /** Each running broker adds the function that disconnects its clients for a failover. */
  readonly evictors = new Set<() => Promise<void>>()
  /** By protocol. They count the connections of all tenants and workers. */
  readonly acceptors = new Map<string, { readonly isFull: boolean }>()
  readonly security = new ClusterSecurity()
  readonly #deps: NodeResourcesDeps
  readonly #singletons = new Map<unknown, unknown>()
  #config: Config
  /** The incarnation of a single node. In a cluster, `Membership` tracks the incarnation. */
  #identity: BrokerIdentity | undefined

  constructor(deps: NodeResourcesDeps, config: Config) {
    const { ports, alarms, liveness } = deps
    const { clock, disk, memory } = ports
    const { mqtt, limits } = config
    const logger = ports.logger.scope('broker')
    this.#deps = deps
    this.#config = config
    this.telemetry = openTelemetry(ports, logger, config)
    const hasCopies = config.metaAddrs.length > 1 && config.roles.includes('engine')
    this.diskAlarm = new DiskAlarm(clock, disk, logger, alarms, limits.diskFreeMin, hasCopies, () => ports.kv.tableBytes?.() ?? 0)
    this.heapBudget = new HeapBudget(clock, memory)
    const queuedBytes = (): number => this.memoryBudget.output.queuedBytes
    this.memoryAlarm = new MemoryAlarm(clock, memory, this.heapBudget, logger, alarms, limits.memoryHigh, queuedBytes)
    this.memoryBudget = new MemoryBudget(clock, () => this.memoryAlarm.budgetBytes, mqtt.writeQueueTotal)
    this.stalls = new WriteStalls(clock, () => this.#config.mqtt.writeStallTimeout)
    this.logins = new LoginQueue(clock, ports.metrics)
    this.membership = liveness && new Membership(liveness, () => this.#failOver(), logger, ports.crash)
    this.lease = liveness && new SessionLease(ports, liveness.appendRights, () => this.membership?.renewing)
  }

  /** This process's current incarnation. */
  readonly identity = (): BrokerIdentity =>
    this.membership?.incarnation ?? must(this.#identity, 'the broker accepts connections after it has registered')

  /** The memory use and the free disk space at which publishers are paused. */
  get watermarks(): { readonly memoryBytes: number | undefined; readonly diskFreeBytes: number | undefined } {
    const { watermarkBytes } = this.memoryAlarm
    return {
      memoryBytes: Number.isFinite(watermarkBytes) ? Math.floor(watermarkBytes) : undefined,
      diskFreeBytes: this.diskAlarm.watermarkBytes,
    }
  }

  /** The process's one instance of a protocol's class. The broker of `default` is composed first, so it is the one that creates it. */
  singleton<T>(type: new (...parameters: never[]) => T, create: () => T): T {
    if (!this.#singletons.has(type)) this.#singletons.set(type, create())
    return this.#singletons.get(type) as T
  }

  async register(): Promise<void> {
    const { meta, ports } = this.#deps
    if (this.membership === undefined) this.#identity = await meta.registerNode(this.#config.nodeId, ports.clock.realtime())
    else this.membership.start()
    this.lease?.start()
  }

  async startAlarms(): Promise<void> {
    await this.diskAlarm.start()
    this.memoryAlarm.start()
  }

  reload(config: Config): void {
    this.#config = config
    this.diskAlarm.freeMinBytes = config.limits.diskFreeMin
    this.memoryAlarm.highBytes = config.limits.memoryHigh
    this.memoryBudget.setOutputLimit(config.mqtt.writeQueueTotal)
  }

  stop(): void {
    this.lease?.stop()
    this.diskAlarm.stop()
    this.memoryAlarm.stop()
    this.stalls.stop()
    this.memoryBudget.stop()
  }

  async #failOver(): Promise<void> {
    await Promise.all([...this.evictors].map((evict) => evict()))
    this.#deps.engine.abandonAppends()
  }
}

function openTelemetry(
  { clock, http, metrics, random }: Ports,
  logger: Logger,
  { clusterName, nodeId, tracing }: Config,
): Telemetry | undefined {
  if (tracing.endpoint === '' || http === undefined) return undefined
  const exporter = new SpanExporter({ clock, http, metrics }, logger, tracing.endpoint, { cluster: clusterName, node: nodeId })
  return { exporter, spans: new MessageSpans(clock, random.stream('traces'), exporter, tracing) }
}
