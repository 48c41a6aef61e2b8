// SPDX-License-Identifier: Apache-2.0
// An archiving engine with external topics, and one log under test.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import type { TopicRow } from '#base/config/topic-table'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { batchOf, type EngineNode, type NodeOptions } from '../../engine-node.ts'
import { JsonFormat, packedBatch } from '../../packed-samples.ts'
import { partitionOf } from '../../partition/partition-node.ts'
import { ArchivingNode, EPOCH_MS, SECOND } from '../archiving-node.ts'

export const LOGS: TopicRow = { filter: 'logs/#', storage: 'external', archive: 'cold' }
export const ORDERS: TopicRow = { filter: 'orders', storage: 'external', archive: 'cold' }
export const KEEP_ALL: PartitionRetentionPolicy = { maxAgeMs: 0, maxBytes: 0 }
/** Long enough to pack the last records, retire their epoch and sweep it. */
export const AT_REST_MS = 60 * SECOND + 5 * EPOCH_MS

/** Distinct and hardly compressible. */
export const textsOf = (from: number, to: number, bytes = 100): string[] =>
  Array.from({ length: to - from }, (_, at) =>
    createHash('shake128', { outputLength: bytes })
      .update(String(from + at))
      .digest('base64url')
      .slice(0, bytes),
  )

export class ExternalLog {
  readonly node: ArchivingNode
  readonly topic: string
  id: LogId

  private constructor(node: ArchivingNode, topic: string, id: LogId) {
    this.node = node
    this.topic = topic
    this.id = id
  }

  static async stripe(tables: readonly TopicRow[] = [LOGS], options?: NodeOptions): Promise<ExternalLog> {
    const node = await ArchivingNode.start(tables, options)
    return new ExternalLog(node, 'logs/a', node.engine.defaultTenant.logOf('segment', 'logs/a'))
  }

  static async partition(policy = KEEP_ALL): Promise<ExternalLog> {
    const node = await ArchivingNode.start([ORDERS])
    node.engine.useFormat(new JsonFormat())
    node.engine.defaultTenant.partitions.setRetentionLookup(() => policy)
    return new ExternalLog(node, 'orders', await node.engine.defaultTenant.partitions.create(partitionOf('orders', 0), undefined))
  }

  get pins(): readonly string[] {
    return this.node.root.keys('intake/pin/')
  }

  /** The names of the intake objects in all archives. */
  get objects(): readonly string[] {
    return [...this.node.cold.objects.keys(), ...this.node.warm.objects.keys()].filter((name) => name.startsWith('intake/'))
  }

  append(batch: RecordBatch): Promise<AppendOutcome> {
    return this.node.during(new Promise((resolve) => this.node.engine.defaultTenant.append(this.id, batch, resolve)))
  }

  /** Each message gets its own batch and intake object. */
  async send(texts: readonly string[], topic = this.topic): Promise<void> {
    for (const text of texts) {
      const batch = topic === 'orders' ? packedBatch(topic, [`k=${text}`]) : batchOf([{ topic, payload: text }])
      assert.equal((await this.append(batch)).kind, 'appended')
      await this.node.pass(150)
    }
  }

  /** The payloads that a new reader gets. */
  async read(topic = this.topic): Promise<readonly string[]> {
    const { first } = this.node.engine.defaultTenant.extent(this.id)
    const texts: string[] = []
    const record = new RecordCursor()
    for (let page = { next: first, atEnd: false }; !page.atEnd; ) {
      const read = await this.node.during(
        this.node.engine.defaultTenant.read({ log: this.id, from: page.next, filters: [topic], bytesMax: 1000 }),
      )
      for (const batch of read.batches)
        for (record.reset(batch); record.next(); ) texts.push(batch.bytes.toString('utf8', record.payloadStart, record.end))
      assert.ok(read.atEnd || read.next > page.next, `a read at ${page.next} makes progress`)
      page = read
    }
    return texts
  }

  /** Lets the node come to rest, and checks that no intake object or pin remains. */
  async settle(): Promise<void> {
    await this.node.pass(AT_REST_MS)
    assert.deepEqual({ objects: this.objects, pins: this.pins }, { objects: [], pins: [] })
  }

  /** Also empties the cache of payloads. */
  async restart(start?: () => Promise<EngineNode>): Promise<void> {
    await this.node.restart(start)
    this.node.engine.useFormat(new JsonFormat())
    this.node.engine.defaultTenant.partitions.setRetentionLookup(() => KEEP_ALL)
  }
}
