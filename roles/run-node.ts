// SPDX-License-Identifier: Apache-2.0
// Runs a node from startup to process exit. Loaded lazily, so that other commands do not load the server.

import { availableParallelism } from 'node:os'
import type { Component } from '#base/component'
import { addedKeyRisks } from '#base/config/added-keys'
import type { LoadedConfig } from '#base/config/load'
import type { RuntimeValues } from '#base/config/runtime-keys'
import type { Config } from '#base/config/schema'
import { listEffective } from '#base/config/text/render'
import { nodeDataPathOf } from '#base/config/worker-config'
import { fitToDisk } from '#base/disk-limits'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerOnly } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import { VERSION } from '#base/version'
import { Broker } from '#broker'
import { DefinitionsLoader } from '#protocol'
import { RetryingDisk } from '#raft'
import {
  descriptorLimit,
  NodeDisk,
  NodeFileReader,
  openDescriptors,
  programFiles,
  readProgramCommit,
  saveCodeCache,
  setPretenuring,
  tuneCompiler,
  warnOfIgnoredCodeCache,
} from '#runtime'
import { type ConfigTarget, type ConsoleFile, type MetricsSource, readConsole } from '#server'
import { withAssignedId } from './cluster/assigned-id.ts'
import { joinAsBroker } from './cluster/broker-node.ts'
import { withClusterCounts } from './cluster/cluster-counts.ts'
import { openClusterGrpc } from './cluster/cluster-grpc.ts'
import { checkDisk } from './cluster/disk-check.ts'
import { joinAsEngine } from './cluster/engine-node.ts'
import { FormatMarker } from './cluster/identity.ts'
import { redeemJoinToken } from './cluster/join-token.ts'
import { offerRestoredLogs } from './cluster/restored-logs.ts'
import { yieldToRecovery } from './command/recover/recovery-watch.ts'
import { composeNode } from './compose/node.ts'
import type { ConfigResult } from './configuration/configuration.ts'
import { exposureCheck } from './configuration/exposure-check.ts'
import { LoginMarker } from './configuration/login-marker.ts'
import { Reloader, type RereadConfig } from './configuration/reloader.ts'
import { RuntimeTarget } from './configuration/runtime-target.ts'
import { readRuntimeValues } from './configuration/runtime-values.ts'
import { type CrashPath, formatFatal } from './crash-path.ts'
import { EXIT } from './exit.ts'
import { Node } from './node.ts'
import {
  coalescingComponent,
  type EarlyPorts,
  logComponent,
  openEarlyPorts,
  openPorts,
  type RealPorts,
  type SharedProcess,
  storeComponent,
} from './ports.ts'
import { CopyProcesses } from './rescue/copy-process.ts'
import type { NodeView } from './wiring/admin.ts'
import { NodeWorkers } from './wiring/node-workers.ts'

/** npm forwards a signal that the terminal has already sent to the process group. A repeat within this time is ignored. */
const SIGNAL_ECHO_MS = 100

export interface RunPorts {
  readonly crashPath: CrashPath
  /** Logs a fatal error and exits. */
  readonly crash: (reason: unknown) => void
  /** Rereads the file, environment and arguments. */
  readonly readAgain: (clock: Clock, ...now: Parameters<RereadConfig>) => Promise<ConfigResult>
  readonly say: (line: string) => void
  /** Logged at the start. */
  readonly warnings: readonly string[]
  /** Called with the addresses of the ready line. */
  readonly onReady: ((addresses: readonly string[]) => void) | undefined
  /** Set if this process is a worker. */
  readonly worker: ParentNode | undefined
}

/** A worker's view of its parent node. */
export interface ParentNode extends SharedProcess {
  /** The worker's number, starting at 1. */
  readonly worker: number
  /** The parent's node id. */
  readonly parent: number
  /** The cluster-wide runtime settings. */
  readonly runtime: RuntimeValues
  /** True if the parent is stopping and is the cluster's only node. */
  readonly isAlone: boolean
  attach(duties: WorkerControl): void
  /** Reports the node id that the cluster assigned to this worker. */
  reportJoined(node: number): void
  /** Resolves once the node has sent a configuration with this version of the runtime settings, or seems to have refused it. */
  whenConfigured(clock: EarlyPorts['clock'], version: number): Promise<void>
  /** Reports that the worker accepts clients. */
  ready(metrics: MetricsSource): void
}

/** The commands that a node sends to its worker. */
export interface WorkerControl {
  stop(): void
  /** Applies the configuration that `readAgain` now returns. */
  reload(): void
}

/** Resolves once the node is serving, or was stopped during startup. */
export async function runNode(
  given: LoadedConfig,
  { crashPath, crash, readAgain, say, warnings, onReady, worker }: RunPorts,
): Promise<void> {
  // A closed log pipe must not crash the node.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
  const early = openEarlyPorts(
    given.config,
    (line) => crashPath.isExiting || process.stderr.write(line),
    worker && `worker${worker.worker}`,
  )
  const node = new Node(early.clock, early.logger)
  const marker = new LoginMarker()
  const reread = marker.wrap((...now) => readAgain(early.clock, ...now))
  let asStarted = (next: Config): Config => next
  const reloader = new Reloader(early.logger, reread, { reload: (next) => node.reload(asStarted(next)) }, given)
  process.on('SIGHUP', () => reloader.request())
  const stop = stopOnSignals(node, early, say)
  worker?.attach({ stop, reload: () => reloader.request() })
  const { dataPath } = given.config
  logStart(early, given, warnings)
  try {
    await yieldToRecovery({ ...early, crash }, given)
    const files = new NodeFileReader()
    const identified = await identify({ ...early, files }, given)
    await marker.load(files, dataPath)
    const runtime = worker?.runtime ?? (await readRuntimeValues(files, dataPath))
    const read = (values: RuntimeValues): Promise<ConfigResult> => reread(reloader.running, values)
    const current = runtime.version === 0 ? marker.applyTo(identified) : await withAssignedId(files, configOrThrow(await read(runtime)))
    const loaded = await joinAsEngine({ ...early, files }, await withClusterCounts({ ...early, files }, current))
    reloader.complete(loaded, runtime)
    const workers = loaded.config.broker.workers > 1 ? new NodeWorkers(early, reloader, loaded.config.broker.workers) : undefined
    const { config: own } = workers?.asMember(loaded) ?? loaded
    const isStandalone = loaded.config.metaAddrs.length === 0
    const enter = isBrokerOnly(own.roles) ? joinAsBroker : checkDisk
    const config = isStandalone ? own : await enter({ ...early, files }, own)
    worker?.reportJoined(config.nodeId)
    const ports = await openPorts(early, config, crash, worker ?? workers, isStandalone)
    crashPath.closeOnExit(ports.kv)
    early.logger.log('info', 'opened the data', { disk: ports.identity.diskId })
    declareInfo(ports, config)
    const disk = new RetryingDisk(ports.disk, ports.clock, async () => {})
    const formatMarker = new FormatMarker(disk, ports.identity)
    const target = new RuntimeTarget(disk, reloader, read, worker?.whenConfigured.bind(worker, early.clock))
    const metrics = workers?.withMetrics(ports.metrics) ?? ports.metrics
    // Not `ports.disk`: a broker-only node or worker empties that subdirectory at every start.
    const historyDisk = await NodeDisk.open(dataPath)
    const view = {
      ...viewOf(node, { ...early, historyDisk }, { reloader, target, isWorker: worker !== undefined }, metrics),
      formatMarker,
      console: await openConsole(ports),
    }
    const link = config.metaAddrs.length === 0 ? undefined : await openClusterGrpc({ ...ports, disk }, config, isStandalone)
    const cluster = link && { ...link, workers, worker }
    const { sizeBytes } = await ports.disk.space()
    const dataDirectory = { disk: worker ? await NodeDisk.open(nodeDataPathOf(dataPath)) : historyDisk, isWorker: worker !== undefined }
    asStarted = (next) => fitToDisk(withIdentity(next, config), sizeBytes)
    const parts = composeNode({ ...ports, dataDirectory }, asStarted(config), view, cluster)
    const guarded = worker ? parts : [marker.component(historyDisk, early.logger, config), ...withExposureCheck(parts, loaded)]
    setPretenuring(false)
    const outcome = await node.start([logComponent(early), coalescingComponent(early, config), storeComponent(ports), ...guarded])
    if (outcome === 'stopped') return
    reloader.open()
    saveStartupCode(early, config, worker !== undefined)
    // Skipped in a cluster, where JIT compilation would delay acknowledgements whenever a node joins.
    if (worker !== undefined || isStandalone) tuneCompiler()
    if (worker === undefined) process.stdout.write(`robustmq ${VERSION} ready: ${node.addresses().join(', ')}\n`)
    else worker.ready(metrics)
    onReady?.(node.addresses())
  } catch (error) {
    crashPath.end(`cannot start: ${formatFatal(error)}`, isPlatformError(error, ERROR_CODES.configInvalid) ? EXIT.usage : EXIT.failure)
  }
}

/** The cache is saved under the V8 flags with which the next process will read it. A worker would repeat its node's warning. */
function saveStartupCode({ logger }: EarlyPorts, { metaAddrs, roles }: Config, isWorker: boolean): void {
  if (!isWorker) warnOfIgnoredCodeCache(logger)
  setPretenuring(true)
  saveCodeCache(metaAddrs.length === 0 ? 'standalone' : isBrokerOnly(roles) ? 'broker' : 'member')
  setPretenuring(false)
}

/** Adds the id that an engine was assigned earlier, unless it has just given up its restored data. */
async function identify(ports: EarlyPorts & { readonly files: NodeFileReader }, given: LoadedConfig): Promise<LoadedConfig> {
  const found = await withAssignedId(ports.files, given, { mayListen: true })
  await redeemJoinToken(ports, found.config)
  const isEmptied = await offerRestoredLogs(ports, found.config)
  return isEmptied ? await withAssignedId(ports.files, given) : found
}

/** What a node has settled while joining is in no file, and must survive a reload: a broker would otherwise act as node 1. */
const withIdentity = (config: Config, { nodeId, nodeIp, dataPath, join }: Config): Config => ({ ...config, nodeId, nodeIp, dataPath, join })

function logStart({ logger }: EarlyPorts, { config, settings }: LoadedConfig, warnings: readonly string[]): void {
  const { nodeId, roles, dataPath } = config
  const hasOwnId = roles.includes('meta') || settings.get('node_id')?.source.kind !== 'default'
  logger.log('info', 'starting', { version: VERSION, ...(hasOwnId && { node: nodeId }), roles: roles.join(' '), data: dataPath })
  for (const warning of warnings) logger.log('warn', warning)
}

/** The users of a definitions file count. AMQP starts first, so no listener opens before they are loaded. */
function withExposureCheck(parts: readonly Component[], loaded: LoadedConfig): readonly Component[] {
  const broker = parts.find((part) => part instanceof Broker)
  if (broker === undefined) return parts
  const preceding = parts.find((part) => part instanceof DefinitionsLoader) ?? broker
  return parts.toSpliced(parts.indexOf(preceding) + 1, 0, exposureCheck(loaded, broker))
}

/** Throws if the saved runtime settings conflict with the current configuration file. */
function configOrThrow(reading: ConfigResult): LoadedConfig {
  if (reading.kind === 'loaded') return reading
  throw new PlatformError(ERROR_CODES.configInvalid, reading.problems.join('\n'))
}

/** What the admin API shows of this process. */
function viewOf(
  node: Node,
  { clock, logger, historyDisk }: EarlyPorts & { readonly historyDisk: NodeDisk },
  { reloader, target, isWorker }: { readonly reloader: Reloader; readonly target: ConfigTarget; readonly isWorker: boolean },
  metrics: MetricsSource,
): NodeView {
  const filesMax = descriptorLimit()
  return {
    unready: () => node.unready(),
    warnings: () => node.warnings(),
    rollbackRisks: async () => [...addedKeyRisks(reloader.running.settings), ...(await node.rollbackRisks())],
    metrics,
    copyProcesses: new CopyProcesses(reloader.running.config.dataPath, () => reloader.running),
    descriptors: () => ({ used: openDescriptors(), max: filesMax }),
    process: {
      startedMs: clock.realtime(),
      cpu: { cores: availableParallelism(), seconds: cpuSeconds },
      commit: readProgramCommit(),
      historyDisk,
      addresses: () => node.addresses(),
      settings: () => listEffective(reloader.running.settings),
      sourceOf: (path) => reloader.running.settings.get(path)?.source.kind,
      config: target,
      resolveConfig: (values) => reloader.preview(values),
      // A worker only repeats the reloads of its node.
      auditReloads: (audit) => {
        if (!isWorker) reloader.audit = audit
      },
      logLevel: () => logger.level,
      setLogLevel: (level) => logger.setLevel(level),
    },
  }
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

/** Missing console files are not fatal. */
async function openConsole({ hashing, logger }: RealPorts): Promise<readonly ConsoleFile[]> {
  try {
    return await readConsole({ hashing, files: programFiles }, 'dist/console')
  } catch (error) {
    if (!isPlatformError(error)) throw error
    logger.log('warn', 'the console files are missing', { error: error.message, advice: 'install or build RobustMQ again' })
    return []
  }
}

/** Returns an idempotent function that stops the node like SIGTERM. */
function stopOnSignals(node: Node, { clock, logger }: EarlyPorts, say: RunPorts['say']): () => void {
  let stoppingSinceMs: number | undefined
  const onSignal = (signal: NodeJS.Signals): void => {
    if (stoppingSinceMs === undefined) {
      stoppingSinceMs = clock.monotonic()
      logger.log('info', 'stopping', { signal })
      void stopAndExit(node, say)
    } else if (clock.monotonic() - stoppingSinceMs > SIGNAL_ECHO_MS) {
      say(`${signal} while stopping: exiting immediately`)
      process.exit(EXIT.failure)
    }
  }
  process.on('SIGTERM', onSignal)
  process.on('SIGINT', onSignal)
  return () => {
    if (stoppingSinceMs === undefined) onSignal('SIGTERM')
  }
}

async function stopAndExit(node: Node, say: RunPorts['say']): Promise<void> {
  const outcome = await node.stop()
  if (outcome.kind === 'unclean') for (const problem of outcome.problems) say(`not stopped cleanly: ${problem}`)
  process.exit(outcome.kind === 'clean' ? EXIT.clean : EXIT.failure)
}

/** The conventional Prometheus info metric, for joining name and version labels to other metrics. */
function declareInfo({ metrics }: RealPorts, config: Config): void {
  const labels = { cluster: config.clusterName, node: String(config.nodeId), version: VERSION }
  metrics.gauge('robustmq_info', 'Always 1; the labels identify the node and its version.', () => 1, labels)
}
