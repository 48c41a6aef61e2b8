// SPDX-License-Identifier: Apache-2.0
// Takes a backup under load and faults, loses every node some time later, and restores the backup to a standalone node. The clients
// keep their state, so they are ahead of the restored data.

import { headOf, readBackup } from '#backup'
import { ignoreFailure } from '#base/error'
import { replaceFile } from '#base/replace-file'
import { KEY_FILE } from '#contract/client/cluster/stored-secrets'
import type { FileReply } from '#contract/http/route'
import { restoreBackup } from '../../../roles/restore/backup-input.ts'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { asStandalone } from '../cluster/broker/broker-configuration.ts'
import { configOf, sharedGroupsOf } from '../cluster/broker/broker-program.ts'
import type { DataCopy } from '../cluster/cluster-node.ts'
import { SimDisk } from '../port/disk.ts'
import { SimHashing } from '../port/hashing.ts'
import { SimKvStore } from '../port/kv.ts'
import { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import { callRoute } from './admin-client.ts'
import { KafkaWitness, withKafka } from './kafka-witness.ts'
import { type Backup, type Operation, type OperationContext, type RestoreTiming, SPREAD_MS } from './operation.ts'
import { RestoreViolation } from './violation.ts'

const RETRY_MS = 500
const LAG_MS_MAX = 3_000
/** How long the clients use the restored node, at least. */
const AFTERWARDS_MS = 5_000
const SLOW_START = { factor: 300, msMax: 3_000 }

export const restore: Operation = {
  adapt: withKafka,
  run: async (context) => {
    const { cluster, admin, random, workload, points, restores } = context
    const timing = { ...drawTiming(random.stream('timing')), ...context.restoreTiming }
    const kafka = new KafkaWitness(cluster)
    void kafka.createTopic()
    await admin.sleep(SPREAD_MS * (0.3 + random.fraction()))
    // A delayed message is otherwise in both the metadata and its log for only a few milliseconds.
    const endFault = timing.keepsDelayedMessages ? cluster.probe.force('broker.delayed.removal') : undefined
    const taken = await (points?.untilDue(context) ?? takeBackup(context, timing))
    endFault?.()
    void kafka.observe()
    await admin.sleep(timing.lossAfterMs)
    const backup = typeof taken === 'function' ? taken() : taken
    const node = cluster.restoreTo(await restoredData(context, backup))
    const { kind, fromMs, toMs } = backup
    node.note(`operator: restored ${backup.description} (${kind}), taken from ${fromMs} to ${toMs}`)
    cluster.probe.reached(`operation.restore.${kind}`)
    restores.push({ kind, fromMs, toMs, atMs: cluster.world.nowMs })
    kafka.onRestore()
    workload.onRestore(backup)
    await admin.until(() => node.serving)
    if (timing.interruptsAfterMs !== undefined) await interruptFirstConnections(context, node, timing.interruptsAfterMs)
    await admin.sleep(AFTERWARDS_MS)
    await kafka.verify()
  },
}

const drawTiming = (random: SimRandom): RestoreTiming => ({
  keepsDelayedMessages: random.chance(0.5),
  chunkPauseMs: random.pick([0, 20, 100]),
  lagsInMetadata: random.chance(0.25),
  lagMs: random.range(RETRY_MS, LAG_MS_MAX),
  lossAfterMs: random.pick([0, 0, 300, 3_000]),
  interruptsAfterMs: random.chance(0.5) ? SLOW_START.msMax * random.fraction() : undefined,
})

async function takeBackup(context: OperationContext, timing: RestoreTiming): Promise<Backup> {
  const { cluster, admin, random } = context
  for (; ; await admin.sleep(RETRY_MS)) {
    const backup = await download(context, await admin.anyNode('engine'), false, timing.chunkPauseMs)
    // With more engines, a replica could leave the survivor.
    const maySurvive = backup?.kind === 'image' && cluster.withRole('engine').length === 3
    const taken =
      maySurvive && (context.backup === 'survivor' || random.chance(0.6)) ? await downloadLagging(context, backup, timing) : backup
    if (taken !== undefined && taken.kind === (context.backup ?? taken.kind)) return taken
  }
}

/** An image proves that its node had everything. The node then stops hearing from a peer, which leads every second Raft group. */
async function downloadLagging(context: OperationContext, { node, fromMs }: Backup, timing: RestoreTiming): Promise<Backup | undefined> {
  const { cluster, admin, random, workload } = context
  const others = cluster.withRole('engine').filter((other) => other !== node)
  const peer = random.pick(others)
  const third = others.find((other) => other !== peer) ?? node
  const [parity, firstLagging] = [random.range(0, 1), timing.lagsInMetadata ? 0 : GROUP.log]
  for (const { id } of node.program === undefined ? [] : sharedGroupsOf(node.program))
    cluster.transfer(id, id >= firstLagging && id % 2 === parity ? peer : third).catch(ignoreFailure)
  const endMs = cluster.world.nowMs + (workload.checkpointMs ?? 0) + timing.lagMs
  await admin.sleep(RETRY_MS)
  // The end of the fault phase repairs all links.
  const keepCut = (): void => {
    if (cluster.world.nowMs < endMs && cluster.peers.passes(peer.id, node.id)) cluster.peers.cut(peer.id, node.id)
  }
  cluster.world.addChecker(keepCut)
  await admin.until(() => cluster.world.nowMs >= endMs)
  const backup = node.serving ? await download(context, node, true, timing.chunkPauseMs) : undefined
  cluster.peers.restore(peer.id, node.id)
  return backup && { ...backup, fromMs }
}

/** Undefined if the backup fails. */
async function download({ cluster: { world }, admin }: OperationContext, node: BrokerNode, isAsItIs: boolean, pauseMs: number) {
  const fromMs = world.nowMs
  const attempt = await admin.on(node, async (): Promise<Backup> => {
    const reply = await callRoute<FileReply>(node, 'GET /backup', { query: { asItIs: String(isAsItIs) } })
    const capturedMs = world.nowMs
    const chunks: Buffer[] = []
    for await (const chunk of reply.chunks) {
      chunks.push(Buffer.from(chunk))
      await new Promise<void>((resolve) => world.schedule('client', node.incarnation, pauseMs, resolve))
    }
    // A backup that fails after its first bytes ends with the error, which `--check` reports.
    for await (const _ of readBackup(streamOf(chunks)));
    const restore: Backup['restore'] = (ports, config) => restoreBackup(ports, streamOf(chunks), () => config, 'all', 'take-over')
    const common = { node, description: `a backup of node ${node.id}`, restore, fromMs }
    if ((await headOf(streamOf(chunks))).isCollected) return { ...common, toMs: world.nowMs, kind: 'collected' }
    return { ...common, toMs: capturedMs, kind: isAsItIs ? 'survivor' : 'image' }
  })
  return attempt.kind === 'done' ? attempt.reply : undefined
}

/** Restores onto a disk of its own. */
export async function restoredData({ cluster, random }: Pick<OperationContext, 'cluster' | 'random'>, backup: Backup): Promise<DataCopy> {
  const { world, configuration } = cluster
  const { node } = backup
  const incarnation = new Incarnation(0, 1)
  const disk = new SimDisk()
  const store = new SimKvStore(world, random.stream('store'), { delayMs: 0, syncDelayMs: 0 })
  const ports = {
    disk,
    keyDisk: disk,
    archived: undefined,
    clock: node.time.clock(world, incarnation, random.stream('clock')),
    random: random.stream('process'),
    hashing: new SimHashing(world, incarnation, random.stream('hashing')),
    openKv: async () => store.open(incarnation),
  }
  // The operator has saved the key of the stored secrets.
  await replaceFile(disk, KEY_FILE, Buffer.concat(cluster.withRole('meta').map((meta) => meta.bytesOf(KEY_FILE))))
  const { report, warnings } = await backup.restore(ports, configOf(1, asStandalone(configuration)))
  for (const { log, end, knownEnd } of report.survivor?.logs ?? []) node.note(`operator: log ${log} ends at ${end}, cursors at ${knownEnd}`)
  if (warnings.length > 0) throw new RestoreViolation('cursor', warnings.join('; '))
  // What the command has not synced is at risk.
  incarnation.end()
  store.crash()
  return { disk: disk.crash(random.stream('power loss')), stored: store.view() }
}

/** No repair may depend on a client's first connection. A slow disk keeps many of those unfinished at once. */
async function interruptFirstConnections({ admin }: OperationContext, node: BrokerNode, afterMs: number): Promise<void> {
  node.slowDisk(SLOW_START.factor)
  await admin.sleep(afterMs)
  node.kill()
  node.slowDisk(1)
  await admin.until(() => node.serving)
}

async function* streamOf(chunks: readonly Buffer[]): AsyncGenerator<Buffer> {
  yield* chunks
}
