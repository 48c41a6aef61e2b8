// SPDX-License-Identifier: Apache-2.0
// The final phase of an archive run, after healing: packing catches up, local copies are deleted, every node reads all required records,
// and the backends keep only listed packs.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { EngineService } from '#engine'
import { decodeChunk } from '../../../src/engine/log/store/key-layout.ts'
import type { StripeMachine } from '../../../src/engine/log/stripe-machine.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { SimFailure } from '../world/world.ts'
import { type ArchiveCluster, machinesOf, rowOf, settingsOf } from './archive-cluster.ts'
import { isUnderPressure } from './archive-configuration.ts'
import type { Calls } from './calls.ts'
import { describe, type Ledger } from './ledger.ts'
import { ArchiveViolation } from './violation.ts'

const READ_BYTES = 256 * 1024
/** A few rounds of retention. */
const GRACE_MS = 3_000

/** Whether the records of a topic in the chunk that begins at `base` are to leave the disk. */
type IsLeaving = (topic: string, base: Position) => boolean

export class FinalPhase {
  readonly #cluster: ArchiveCluster
  readonly #calls: Calls

  constructor(cluster: ArchiveCluster, calls: Calls) {
    this.#cluster = cluster
    this.#calls = calls
  }

  /** Waits until everything is archived, and no node has a local copy beyond `keep_local`. */
  async catchUp(): Promise<void> {
    const cluster = this.#cluster
    await cluster.allServe()
    await cluster.until('all calls end', () => this.#calls.waiting)
    const entries = await this.#storedTables()
    const rows = [...entries.map(({ table }) => table), ...cluster.configuration.tables].map(rowOf)
    const isLeaving =
      ({ archive }: StripeMachine): IsLeaving =>
      (topic, base) => {
        const row = rows.find(({ filter }) => matches(filter, topic))
        // Records that the leader dropped before the topic had an archive are in no pack, and other replicas keep them as long as they can.
        const from = isUnderPressure(cluster.configuration.sizes) ? (archive.openSeries(row?.archive ?? '')?.from ?? 0) : 0
        return row?.keepLocal !== undefined && base >= from
      }
    await cluster.until('packing catches up', () => this.#each((_node, machine) => unpackedOf(machine)))
    await cluster.until('local copies go', () => this.#each((node, machine) => copyIn(node, machine, isLeaving(machine))))
    await cluster.world.runFor(GRACE_MS)
  }

  /** Reads all records on every node. */
  async readAll(ledger: Ledger): Promise<void> {
    for (const { id, program } of this.#cluster.serving())
      for (const log of ledger.logs) {
        if (program?.engine.defaultTenant.describe(log) !== undefined)
          await this.#cluster.world.runUntil(readLog(program.engine, `at the end, node ${id}`, log, ledger))
        else if (ledger.recordsOf(log).some((record) => record !== undefined && ledger.mustExist(record)))
          throw new ArchiveViolation('lost', `at the end, node ${id} does not know log ${log}`)
      }
  }

  /** Waits until the backends hold exactly the listed packs. */
  async sweep(): Promise<void> {
    const { packs, backends, nodes } = this.#cluster
    const logs = (): readonly LogId[] =>
      nodes
        .nodes()[0]
        ?.program?.engine.defaultTenant.logs()
        .map(({ id }) => id) ?? []
    await this.#cluster.until('late puts land', () => [...backends].filter(([, { isSettled }]) => !isSettled).map(([name]) => name))
    await this.#cluster.until('orphans are deleted', () => packs.orphans(logs()))
    for (const log of logs()) packs.checkListed(log)
  }

  /** The network may report a connection that it lost before it healed, which fails the calls in flight. */
  async #storedTables() {
    const cluster = this.#cluster
    const [program] = cluster.serving().flatMap((node) => node.program ?? [])
    if (program === undefined) return []
    const list = () => settingsOf(program).list()
    return await cluster.world.runUntil(
      list().catch((error) => (isPlatformError(error, ERROR_CODES.notLeader) ? list() : Promise.reject(error))),
    )
  }

  #each(problemOf: (node: BrokerNode, machine: StripeMachine) => string | undefined): readonly string[] {
    return this.#cluster.nodes.nodes().flatMap((node) => {
      if (node.program === undefined) return [`node ${node.id} is down`]
      return machinesOf(node.program).flatMap((machine) => {
        const problem = problemOf(node, machine)
        return problem === undefined ? [] : [`node ${node.id}, log ${machine.log}: ${problem}`]
      })
    })
  }
}

function unpackedOf({ archive, end }: StripeMachine): string | undefined {
  return archive.unarchivedFrom >= end ? undefined : `it ends at ${end}, and archives are awaited from ${archive.unarchivedFrom}`
}

/** Looks for a local copy in the index of the node's store. */
function copyIn(node: BrokerNode, { stored, start, end, entries }: StripeMachine, isLeaving: IsLeaving): string | undefined {
  if (stored === undefined) return undefined
  const { gte, lt } = stored.log.keys.chunks(start, end)
  let problem: string | undefined
  node.stored.walk(gte.toString('latin1'), lt.toString('latin1'), false, (key, value) => {
    const chunk = decodeChunk(Buffer.from(key, 'latin1'), value, entries !== undefined)
    const topic = chunk.topicIds
      .flatMap((id) => node.stored.get(stored.log.keys.topicName(id).toString('latin1'))?.toString() ?? [])
      .find((name) => isLeaving(name, chunk.base))
    if (topic !== undefined) problem = `it has records of ${topic} between ${chunk.base} and ${chunk.end}`
    return topic === undefined
  })
  return problem
}

async function readLog(engine: EngineService, who: string, log: LogId, ledger: Ledger): Promise<void> {
  const { first, end } = engine.defaultTenant.extent(log)
  const records = ledger.recordsOf(log)
  if (end < records.length) throw new ArchiveViolation('lost', `${who}: log ${log} ends at ${end}, before ${records.length}`)
  const owed = records.slice(0, first).find((record) => record !== undefined && ledger.mustExist(record))
  if (owed !== undefined) throw new ArchiveViolation('lost', `${who}: log ${log} begins at ${first}, after ${describe(owed)}`)
  for (const filter of ['#', 'kept/#'])
    for (let from = 0; from < end; ) {
      const request = { log, from, filters: [filter], bytesMax: READ_BYTES }
      // The replica may drop its records during the read, which is then served by another node.
      const result = await engine.defaultTenant.read(request).catch((error: unknown) => {
        if (!engine.partialLogs().includes(log)) throw error
        return engine.defaultTenant.read(request)
      })
      const gone = ledger
        .checkRead(who, request, result, engine.defaultTenant.describe(log)?.topic)
        .find((record) => ledger.isGone(record, GRACE_MS))
      // A caching replica keeps recent records in memory until newer ones evict them.
      if (gone !== undefined && !engine.partialLogs().includes(log)) throw new ArchiveViolation('removal', `${who} reads ${describe(gone)}`)
      if (result.next === from) throw new SimFailure(`${who} gets no further than ${from} in log ${log}, which ends at ${end}`)
      from = result.next
    }
}
