// SPDX-License-Identifier: Apache-2.0
// The end of a run with archives, when nothing is wrong any more: packing catches up, local copies go, every node reads all that is owed, and the backends keep the listed packs only.
import { matches } from '#base/topic-filter'
import type { EngineClient, LogId } from '#contract/client/engine-client'
import { decodeChunk } from '../../../src/engine/log/key-layout.ts'
import type { StripeMachine } from '../../../src/engine/log/stripe-machine.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { SimFailure } from '../world.ts'
import { type ArchiveCluster, machinesOf, rowOf, settingsOf } from './archive-cluster.ts'
import type { Calls } from './calls.ts'
import { describe, type Ledger } from './ledger.ts'
import { ArchiveViolation } from './violation.ts'

const READ_BYTES = 256 * 1024
/** A few rounds of retention. */
const GRACE_MS = 3_000

export class Ending {
  readonly #cluster: ArchiveCluster
  readonly #calls: Calls

  constructor(cluster: ArchiveCluster, calls: Calls) {
    this.#cluster = cluster
    this.#calls = calls
  }

  /** Until the archives have everything, and no node has a copy that `keep_local` does not let it keep. */
  async catchUp(): Promise<void> {
    const cluster = this.#cluster
    await cluster.allServe()
    await cluster.until('all calls end', () => this.#calls.waiting)
    const [program] = cluster.serving().flatMap((node) => node.program ?? [])
    const entries = program === undefined ? [] : await cluster.world.runUntil(settingsOf(program).list())
    const rows = [...entries.map(({ table }) => table), ...cluster.configuration.tables].map(rowOf)
    const isLeaving = (topic: string): boolean => rows.find(({ filter }) => matches(filter, topic))?.keepLocal !== undefined
    await cluster.until('packing catches up', () => this.#each((_node, machine) => unpackedOf(machine)))
    await cluster.until('local copies go', () => this.#each((node, machine) => copyIn(node, machine, isLeaving)))
    await cluster.world.runFor(GRACE_MS)
  }

  /** On every node. Nothing may be refused now. */
  async readAll(ledger: Ledger): Promise<void> {
    for (const { id, program } of this.#cluster.serving())
      for (const log of ledger.logs) {
        if (program?.engine.describe(log) !== undefined)
          await this.#cluster.world.runUntil(readLog(program.engine, `at the end, node ${id}`, log, ledger))
        else if (ledger.recordsOf(log).some((record) => record !== undefined && ledger.isOwed(record)))
          throw new ArchiveViolation('lost', `at the end, node ${id} does not know log ${log}`)
      }
  }

  /** Until the backends have the listed packs and no others. */
  async sweep(): Promise<void> {
    const { packs, backends, nodes } = this.#cluster
    const logs = (): readonly LogId[] =>
      nodes
        .nodes()[0]
        ?.program?.engine.logs()
        .map(({ id }) => id) ?? []
    await this.#cluster.until('late puts land', () => [...backends].filter(([, { isSettled }]) => !isSettled).map(([name]) => name))
    await this.#cluster.until('orphans are deleted', () => packs.orphans(logs()))
    for (const log of logs()) packs.checkListed(log)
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
  return archive.awaitedFrom >= end ? undefined : `it ends at ${end}, and archives are awaited from ${archive.awaitedFrom}`
}

/** By the index in the store of the node. */
function copyIn(
  node: BrokerNode,
  { stored, start, end, entries }: StripeMachine,
  isLeaving: (topic: string) => boolean,
): string | undefined {
  if (stored === undefined) return undefined
  const { gte, lt } = stored.log.keys.chunks(start, end)
  let problem: string | undefined
  node.stored.walk(gte.toString('latin1'), lt.toString('latin1'), false, (key, value) => {
    const chunk = decodeChunk(Buffer.from(key, 'latin1'), value, entries !== undefined)
    const topic = chunk.topicIds.flatMap((id) => stored.dictionary.byId(id)?.name ?? []).find(isLeaving)
    if (topic !== undefined) problem = `it has records of ${topic} between ${chunk.base} and ${chunk.end}`
    return topic === undefined
  })
  return problem
}

async function readLog(engine: EngineClient, who: string, log: LogId, ledger: Ledger): Promise<void> {
  const { first, end } = engine.extent(log)
  const records = ledger.recordsOf(log)
  if (end < records.length) throw new ArchiveViolation('lost', `${who}: log ${log} ends at ${end}, before ${records.length}`)
  const owed = records.slice(0, first).find((record) => record !== undefined && ledger.isOwed(record))
  if (owed !== undefined) throw new ArchiveViolation('lost', `${who}: log ${log} begins at ${first}, after ${describe(owed)}`)
  for (const filter of ['#', 'kept/#'])
    for (let from = 0; from < end; ) {
      const request = { log, from, filters: [filter], bytesMax: READ_BYTES }
      const result = await engine.read(request)
      const gone = ledger.checkRead(who, request, result).find((record) => ledger.isGone(record, GRACE_MS))
      if (gone !== undefined) throw new ArchiveViolation('removal', `${who} reads ${describe(gone)}`)
      if (result.next === from) throw new SimFailure(`${who} gets no further than ${from} in log ${log}, which ends at ${end}`)
      from = result.next
    }
}
