// SPDX-License-Identifier: Apache-2.0
// Continuous backup of one run: its settings, its store, and the recovery point that replaces the cluster.

import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { pointInput } from '../../../roles/restore/point-input.ts'
import { restore } from '../../../roles/restore/restore.ts'
import { pointIdOf } from '../../../src/backup/continuous/object-names.ts'
import { calmBackend, SimBackend } from '../archive/backend.ts'
import type { SimArchive } from '../archive/node-archives.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { type Backup, type OperationContext, type PointSource, SPREAD_MS } from '../operation/operation.ts'
import { restoredData } from '../operation/restore.ts'
import type { Incarnation } from '../world/incarnation.ts'
import { ObjectDamage } from './object-damage.ts'
import { ownerOf, PointChecker, type StoredPoint } from './point-checker.ts'
import type { PointConfiguration } from './point-configuration.ts'
import { PointFaults } from './point-faults.ts'
import { PointViolation } from './violation.ts'

const KIB = 1024
const NEVER = Number.POSITIVE_INFINITY
/** No topic is archived here. */
const ARCHIVE = { packBytes: KIB, packAgeMs: 1_000, flushBytes: KIB, flushIntervalMs: 5, maxAgeMs: NEVER, deleteAfterMs: 30_000 }
const SMALL_WAL = { walBytes: 32 * KIB, segmentBytes: 8 * KIB }
/** Covers the longest fault, and two of the writer's longest backoffs. */
const RESUMPTION_MS_MAX = 90_000
/** Dead brokers delay finalizing until they are removed. That takes a minute, which begins again under a new leader. */
const FINALIZING_MS_MAX = 180_000
const POLL_MS = 500
/** The part of the points that is also restored to a spare disk. */
const REHEARSAL_RATIO = 0.25

interface Status {
  readonly state: string
  readonly problem?: string
  readonly newestAt?: string
}

export const vaultOn = (backend: SimBackend, incarnation: Incarnation): SimArchive => ({
  ...ARCHIVE,
  name: 'vault',
  snapshotIntervalMs: NEVER,
  store: backend.storeFor(incarnation),
})

export class Vault implements PointSource {
  readonly configuration: PointConfiguration
  #attached: { readonly backend: SimBackend; readonly checker: PointChecker } | undefined
  #faults: PointFaults | undefined
  #damage: ObjectDamage | undefined
  /** The ledgers do not know the state before this time. */
  #startedMs = NEVER
  /** The cluster that the restore has replaced. */
  #lostOwner: () => string | undefined = () => undefined

  constructor(configuration: PointConfiguration) {
    this.configuration = configuration
  }

  adapt(drawn: BrokerConfiguration): BrokerConfiguration {
    const { backup, hasSmallWal } = this.configuration
    return {
      ...drawn,
      vaultOf: (incarnation) => vaultOn(this.#parts.backend, incarnation),
      adjust: (plain): Config => {
        const config = drawn.adjust?.(plain) ?? plain
        return { ...config, backup, engine: { ...config.engine, ...(hasSmallWal && SMALL_WAL) } }
      },
    }
  }

  /** Call before any node starts. */
  attach(cluster: BrokerCluster): void {
    const { world, probe } = cluster
    const random = world.random.stream('vault')
    const backend = new SimBackend(world, random, calmBackend(this.configuration.backend), {
      onCall: (call, incarnation, name) => this.#faults?.onCall(call, incarnation, name) ?? 0,
      onRemove: (names) => {
        const name = names.find((one) => ownerOf(one) === this.#lostOwner())
        if (name !== undefined) world.fail(new PointViolation('foreign backup', `the restored cluster deletes ${name}`))
      },
      onChange: (name) => checker.onChange(name),
      reached: (name) => probe.reached(name),
    })
    const checker = new PointChecker(cluster, backend, this.configuration.backup.keep)
    const rehearsals = random.stream('rehearsals')
    checker.onPoint = (point) => {
      if (point.manifest.kind === 'point' && !rehearsals.chance(REHEARSAL_RATIO)) return
      const restored = restoredData({ cluster, random: rehearsals }, backupOf(cluster, point))
      restored.then(
        () => probe.reached(`points.rehearsed-${point.manifest.kind}`),
        (error: unknown) => world.fail(error),
      )
    }
    if (this.configuration.hasBacklog) probe.force('backup.backlog')
    this.#attached = { backend, checker }
  }

  start(context: OperationContext): void {
    const { cluster, admin, random, workload } = context
    const { backend, checker } = this.#parts
    this.#startedMs = cluster.world.nowMs
    this.#faults = new PointFaults(cluster, backend, this.configuration, random.stream('point faults'))
    this.#damage = new ObjectDamage(backend, checker, this.configuration, random.stream('object damage'))
    this.#damage.run(context).catch((error: unknown) => cluster.world.fail(error))
    if (workload.archived !== undefined) checker.watch(workload.archived)
    void admin.until(() => !cluster.isInFaultPhase).then(() => backend.heal())
  }

  async untilDue(context: OperationContext): Promise<() => Backup> {
    const { cluster, admin, random, restores } = context
    await admin.sleep(SPREAD_MS * random.fraction())
    await admin.until(
      () => !cluster.isInFaultPhase || (!this.configuration.restoresLate && this.#completeSince(this.#startedMs).length > 0),
    )
    if (!cluster.isInFaultPhase) await this.#untilResumed(context)
    return () => {
      const point = random.pick(this.#completeSince(this.#startedMs))
      this.#lostOwner = () => (restores.length > 0 ? point.owner : undefined)
      return backupOf(cluster, point)
    }
  }

  finish(context: OperationContext): Promise<void> {
    return this.#untilResumed(context)
  }

  get #parts() {
    return must(this.#attached, 'the vault is attached before a node starts')
  }

  #completeSince(fromMs: number): readonly StoredPoint[] {
    return this.#parts.checker.points.filter(({ manifest, beganMs }) => manifest.kind === 'point' && beganMs > fromMs)
  }

  async #untilResumed(context: OperationContext): Promise<void> {
    await this.#untilOk(context)
    await this.#damage?.check(context, () => this.#untilOk(context))
  }

  /** No operator helps. Resolves with the time of the newest point. */
  async #untilOk({ cluster: { world, probe }, admin }: OperationContext): Promise<string | undefined> {
    const fromMs = world.nowMs
    let enabledMs = fromMs
    let status: Status | undefined
    for (; status?.state !== 'ok' || this.#completeSince(fromMs).length === 0; await admin.sleep(POLL_MS)) {
      if (status?.state === 'waiting') enabledMs = world.nowMs
      if (world.nowMs > enabledMs + RESUMPTION_MS_MAX || enabledMs > fromMs + FINALIZING_MS_MAX)
        throw new PointViolation('resumption', `${this.#completeSince(fromMs).length} points after the faults; ${JSON.stringify(status)}`)
      status = await admin.request<Status>('GET /backups', {})
    }
    probe.reached('points.resumed')
    return status.newestAt
  }
}

/** A point is held to the rules of a collected backup. */
const backupOf = (cluster: BrokerCluster, { manifest, beganMs, completedMs, reader }: StoredPoint): Backup => ({
  kind: 'collected',
  fromMs: beganMs,
  toMs: completedMs,
  description: `point ${pointIdOf(manifest)}`,
  node: must(cluster.nodes()[0], 'a cluster has a node'),
  restore: (ports, config) => restore(ports, pointInput(reader, {}, config), 'all', 'take-over'),
})
