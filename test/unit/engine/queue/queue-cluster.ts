// SPDX-License-Identifier: Apache-2.0
// Queue services of three nodes around one modelled log, in virtual time. Clients, RPC formats, leaders and the table are real, and so
// are the memory logs, on simulated disks.

import assert from 'node:assert/strict'
import { WriteGate } from '#base/async/write-gate'
import { asOneBuffer } from '#base/binary/gathered'
import { Heap } from '#base/collection/heap'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { KvOperation, KvPair } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import type { DuplexHandler, DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type {
  ConsumerOptions,
  DeadLetter,
  EnqueueOutcome,
  LeaseHolder,
  NewQueueMessage,
  QueueConsumer,
  QueueId,
  QueueMessage,
  QueueSettings,
  QueueStats,
  Settlement,
} from '#contract/client/queue-client'
import { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { decodeControl } from '../../../../src/engine/log/state/control-record.ts'
import { QueueTable } from '../../../../src/engine/log/state/queue-table.ts'
import { QueueBudget } from '../../../../src/engine/maintenance/queue-budget.ts'
import { type QueueRecord, queueRecordsOf } from '../../../../src/engine/queue/core/entry-builder.ts'
import { QUEUE_LIMITS, type QueueLimits } from '../../../../src/engine/queue/core/limits.ts'
import type { LeaderDeps } from '../../../../src/engine/queue/leader/queue-leader.ts'
import type { QueueLog, RecordScanner } from '../../../../src/engine/queue/leader/queue-log.ts'
import { QueueServer } from '../../../../src/engine/queue/leader/queue-server.ts'
import { MemoryBudget } from '../../../../src/engine/queue/memory/memory-budget.ts'
import { MemoryQueues } from '../../../../src/engine/queue/memory/memory-queues.ts'
import { QueueService, type QueueServiceDeps } from '../../../../src/engine/queue/queue-service.ts'
import { progressIn, RangeQueueService, stateIn } from '../../../../src/engine/queue/range-queue-service.ts'
import { connectToLeader, multiplexedConnector, serveQueues } from '../../../../src/engine/queue/rpc.ts'
import { SimDisk } from '../../../sim/port/disk.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { settled } from '../manual-group.ts'

export const LOG = 12
const NODES = [1, 2, 3]
const RECORDS_PER_READ = 3
/** So small that a few messages spill. */
export const MEMORY_BYTES = 1024

export const textsOf = (messages: readonly QueueMessage[]): string[] => messages.map(({ payload }) => payload.toString())

export const messageOf = (text: string, fields: Partial<NewQueueMessage> = {}): NewQueueMessage => ({
  headers: Buffer.from('headers'),
  payload: Buffer.from(text),
  priority: 0,
  ttlMs: undefined,
  origin: undefined,
  ...fields,
})

export const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at}`)
export const textsBy = (...consumers: readonly TestConsumer[]): string[] => consumers.map(({ received }) => textsOf(received).join(''))

export function settleAll(queue: QueueId, { holder, received }: TestConsumer, settlement: Settlement): void {
  for (const message of received.splice(0)) holder.settle(queue, message, settlement)
}

export interface TestConsumer {
  readonly holder: LeaseHolder
  readonly consumer: QueueConsumer
  readonly received: QueueMessage[]
  readonly events: ('lost' | 'deleted')[]
}

/** The wall clock stands still unless the test moves it, so that expiry does not depend on how long a failover takes. */
class EventClock implements Clock {
  expiry: Clock['expiry']
  wallMs = 1_000_000
  #nowMs = 0
  #count = 0
  readonly #timers = new Heap<{ atMs: number; order: number; fire: (() => void) | undefined }>(
    (a, b) => (a.atMs - b.atMs || a.order - b.order) < 0,
  )

  readonly monotonic = (): number => this.#nowMs
  readonly realtime = (): number => this.wallMs
  readonly endOfTurn = (fire: () => void): void => void this.after(0, fire)
  readonly endOfJob = this.endOfTurn

  after(delayMs: number, fire: (() => void) | undefined): Timer {
    const timer = { atMs: this.#nowMs + delayMs, order: this.#count++, fire }
    this.#timers.push(timer)
    return { cancel: () => Object.assign(timer, { fire: undefined }) }
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.#nowMs + ms
    for (let next = this.#timers.peek(); next !== undefined && next.atMs <= untilMs; next = this.#timers.peek()) {
      this.#nowMs = next.atMs
      while (this.#timers.peek()?.atMs === this.#nowMs) this.#timers.pop()?.fire?.()
      await settled()
    }
    this.#nowMs = untilMs
  }
}

export class QueueCluster {
  readonly gates = new Map<number, WriteGate>()
  readonly clock = new EventClock()
  isFinalized = true
  readonly entries: (RecordBatch | Buffer)[] = []
  readonly rows = new Map<string, KvPair>()
  records: (QueueRecord & { readonly topic: string })[] = []
  table = new QueueTable(LOG, { isStored: true })
  leader: number | undefined
  reads = 0
  discarded = 0
  isDiskFull = false
  isOverBudget = false
  isCorrupt = false
  /** The reads of these topics never end. */
  readonly hungTopics = new Set<string>()
  isForwardingDown = false
  readonly isolated = new Set<number>()
  readonly fenced = new Map<number, number>()
  /** Decides whether to inject a fault, wherever a frame, an entry or the leader can be lost. */
  fails: (point: 'request' | 'response' | 'proposal' | 'commit') => boolean = () => false
  readonly deadLetters: DeadLetter[] = []
  readonly unused: number[] = []
  /** The log lines of all nodes, each after the name of its queue. */
  readonly lines: string[] = []
  readonly budgets = new Map<number, MemoryBudget>()
  readonly disks = new Map(NODES.map((node) => [node, new SimDisk()]))
  readonly #random = new SimRandom(1)
  readonly #limits: QueueLimits
  readonly #servers = new Map<number, QueueServer>()
  readonly #services = new Map<number, QueueService>()
  readonly #handlers = new Map<number, ReadonlyMap<string, DuplexHandler> | undefined>()
  readonly #rangeServices = new Map<number, RangeQueueService>()
  readonly #source: RecordScanner | undefined
  #end = 0
  #term = 0
  #boots = 0
  #lastUid = 0

  /** With a `source`, the log is one of topics, and has range queues. */
  constructor(limits: Partial<QueueLimits> = {}, source?: RecordScanner) {
    this.#source = source
    this.#limits = { ...QUEUE_LIMITS, ...limits }
    for (const node of NODES) this.restart(node)
    this.elect(1)
  }

  node(id: number): QueueService {
    return this.#services.get(id) as QueueService
  }

  server(node: number): QueueServer {
    return this.#servers.get(node) as QueueServer
  }

  ranges(node: number): RangeQueueService {
    return this.#rangeServices.get(node) as RangeQueueService
  }

  restart(node: number): void {
    this.#rangeServices.get(node)?.stop()
    this.#services.get(node)?.stop()
    this.#servers.get(node)?.stop()
    const logger: Logger = { log: (_level, text, fields) => this.lines.push(`${fields?.['queue']}: ${text}`), scope: () => logger }
    const duplex = (to: number, call: string, listener: DuplexListener): RpcDuplex => this.#connect(node, to, call, listener)
    const gate = new WriteGate({ clock: this.clock, logger }, 'queues')
    this.gates.set(node, gate)
    const deps: Omit<QueueServiceDeps, 'homes'> & LeaderDeps = {
      ports: { clock: this.clock, logger, crash: assert.ifError, probe: { reached: () => {}, fault: () => false } },
      node,
      boot: ++this.#boots,
      limits: this.#limits,
      logs: { place: async () => LOG, packed: async () => undefined },
      incarnation: () => 1,
      lastFenced: (other) => this.fenced.get(other) ?? 0,
      discarded: {
        add: (count: number) => {
          this.discarded += count
        },
      },
      gate,
      tryReserve: () => !this.isDiskFull,
      isOverBudget: () => this.isOverBudget,
      leaderOf: (log) => (log === LOG ? this.leader : undefined),
      locate: async (log) => log === LOG,
      connect: (leader, client) => connectToLeader({ duplex }, leader, client),
    }
    const server = new QueueServer(deps)
    const service = new QueueService({ ...deps, homes: this.#homesOf(deps, server) }, server, DEFAULT_TENANT)
    this.#servers.set(node, server)
    const connect = multiplexedConnector({ duplex })
    this.#rangeServices.set(
      node,
      new RangeQueueService({
        ...deps,
        connect,
        compatibility: { allows: () => this.isFinalized },
        logsOf: () => [LOG],
        progress: async (_log, name) => progressIn(this.table, name, 0),
        stateOf: async (_log, name, position) => stateIn(this.table, name, position),
      }),
    )
    server.openOnDemand = () => (this.#source !== undefined && node === this.leader ? this.#logOf(node, this.#term) : undefined)
    serveQueues({ register: (_name, rpc) => this.#handlers.set(node, rpc.duplex) }, (client, from) => server.accept(client, from))
    service.setOwner('test', {
      forward: async (_queue, letters) => {
        if (this.isForwardingDown) throw new PlatformError(ERROR_CODES.notReady, 'the target has no leader')
        this.deadLetters.push(...letters)
        return letters.map((letter) => ({ letter, lanes: [], isCopy: true }))
      },
      retry: () => assert.fail('no letter is held'),
      canRoute: () => assert.fail('no letter is held'),
      routesVersion: 0,
      archiveOf: () => undefined,
      describe: ({ uid }) => ({ queue: `q${uid}` }),
      onUnused: async (queue) => {
        this.unused.push(queue.uid)
        await service.delete(queue, {})
      },
    })
    this.#services.set(node, service)
  }

  #homesOf({ node, ports }: LeaderDeps, server: QueueServer): QueueServiceDeps['homes'] {
    const spill = { disk: this.disks.get(node) as SimDisk, freeMinBytes: 0 }
    const budget = new MemoryBudget(ports, MEMORY_BYTES, spill, { queueBudget: new QueueBudget(0, ports.logger), onAppend: undefined })
    const memory = new MemoryQueues({ ports: { ...ports, random: this.#random }, node, server, budget, incarnations: undefined })
    this.budgets.set(node, budget)
    return {
      place: (uid) => memory.place(uid, DEFAULT_TENANT),
      locatorOf: ({ node: home }) => ({
        leaderOf: () => (this.fenced.has(home) ? undefined : home),
        locate: async () => !this.fenced.has(home),
      }),
      close: () => memory.close(DEFAULT_TENANT),
    }
  }

  /** The new leader loads the stored rows, and replays all entries over them, as after a snapshot. */
  elect(node: number | undefined): void {
    for (const server of this.#servers.values()) server.remove(LOG)
    this.leader = node
    this.#term++
    this.table = new QueueTable(LOG, { isStored: true })
    this.table.load([...this.rows.values()].sort((a, b) => a.key.compare(b.key)).map((pair) => this.table.decodeRow(pair)))
    for (const entry of this.entries) this.#apply(entry)
    if (node !== undefined) this.server(node).update(this.#logOf(node, this.#term))
  }

  /** Writes the table to the store, and removes the records that it does not need. */
  save(): void {
    const operations: KvOperation[] = []
    this.table.write([], operations)
    for (const { key, value } of operations)
      if (value === undefined) this.rows.delete(key.toString('hex'))
      else this.rows.set(key.toString('hex'), { key, value })
    this.records = this.records.filter(({ topic, position }) => this.table.needs(topic, position, position + 1))
  }

  /** Truncates the log, but not the stored table. */
  truncate(end: number): void {
    this.records = this.records.filter(({ position }) => position < end)
    this.#end = end
  }

  /** Lets time pass until the promise is settled. */
  async run<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => {
      isSettled = true
    })
    for (let passedMs = 0; !isSettled; passedMs += 20) {
      assert.ok(passedMs < 60_000, 'the call ends')
      await this.clock.pass(20)
    }
    return await promise
  }

  /** Moves the wall clock too. */
  wait(ms: number): Promise<void> {
    this.clock.wallMs += ms
    return this.clock.pass(ms)
  }

  /** The home of a memory queue is node 1. */
  async create(settings: Partial<QueueSettings> = {}, storage: 'segment' | 'memory' = 'segment'): Promise<QueueId> {
    const queue = storage === 'memory' ? this.node(1).placeInMemory(++this.#lastUid) : await this.node(3).place(++this.#lastUid)
    await this.run(this.node(3).create(queue, { owner: 'test', ...settings }))
    return queue
  }

  enqueue(queue: QueueId, messages: readonly (string | NewQueueMessage)[], node = 3): Promise<EnqueueOutcome[]> {
    const one = (message: NewQueueMessage): Promise<EnqueueOutcome> =>
      new Promise((resolve) => this.node(node).enqueue(queue, message, { onEnqueued: (_tag, outcome) => resolve(outcome) }, 0))
    return Promise.all(messages.map((message) => one(typeof message === 'string' ? messageOf(message) : message)))
  }

  publish(queue: QueueId, ...messages: readonly (string | NewQueueMessage)[]): Promise<EnqueueOutcome[]> {
    return this.run(this.enqueue(queue, messages))
  }

  async consume(
    queue: QueueId,
    credit: number,
    { node = 2, ...options }: Partial<ConsumerOptions> & { node?: number } = {},
  ): Promise<TestConsumer> {
    const received: QueueMessage[] = []
    const events: TestConsumer['events'] = []
    const holder = this.node(node).openHolder(() => events.push('lost'))
    const listener = {
      onMessages: (messages: readonly QueueMessage[]) => received.push(...messages),
      onQueueDeleted: () => events.push('deleted'),
    }
    const consumer = await this.run(holder.consume(queue, { priority: 0, isExclusive: false, ...options }, listener))
    if (typeof consumer === 'string') throw new Error(consumer)
    consumer.addCredit(credit)
    await this.clock.pass(100)
    return { holder, consumer, received, events }
  }

  async stats(queue: QueueId): Promise<QueueStats> {
    const stats = await this.run(this.node(3).stats(queue))
    assert.ok(stats !== 'deleted')
    return stats
  }

  async ready(queue: QueueId): Promise<string[]> {
    const messages = await this.run(this.node(3).peek(queue, 1000, 1 << 20))
    assert.ok(messages !== 'deleted')
    return textsOf(messages)
  }

  #logOf(node: number, term: number): QueueLog {
    const end = (): number => this.#end
    return {
      id: LOG,
      table: this.table,
      source: this.#source,
      isLeading: true,
      get end() {
        return end()
      },
      propose: (entry, done) =>
        this.clock.after(1, () => {
          const isCommitted = term === this.#term && !this.fails('proposal')
          if (isCommitted) this.#commit(entry)
          if (isCommitted && this.fails('commit')) this.elect((node % NODES.length) + 1)
          done(isCommitted)
        }),
      read: async (topic, from) => {
        this.reads++
        if (this.hungTopics.has(topic)) await new Promise(() => {})
        if (this.isCorrupt) throw new PlatformError(ERROR_CODES.dataDamaged, 'the CRC does not match')
        const found = this.records.filter((record) => record.topic === topic && record.position >= from)
        return { records: found.slice(0, RECORDS_PER_READ), next: found[RECORDS_PER_READ]?.position ?? this.#end }
      },
    }
  }

  #commit(entry: RecordBatch | Buffer): void {
    if (entry instanceof RecordBatch) {
      entry.stamp(this.#end, this.clock.wallMs, this.#term)
      this.#end += entry.recordCount
      const cursor = new RecordCursor()
      cursor.reset(entry)
      for (const record of queueRecordsOf([entry]))
        if (cursor.next()) this.records.push({ ...record, topic: entry.topics[cursor.topic] as string })
    }
    this.entries.push(entry)
    this.#apply(entry)
  }

  #apply(entry: RecordBatch | Buffer): void {
    if (entry instanceof RecordBatch) this.table.applyBatch(entry)
    else this.table.applyCommand(this.table.decodeCommand(decodeControl(entry), false))
  }

  #connect(from: number, to: number, call: string, client: DuplexListener): RpcDuplex {
    let isOpen = true
    const close = (): void => {
      if (isOpen) for (const listener of [client, server]) listener.onEnd(undefined)
      isOpen = false
    }
    const stream = (point: 'request' | 'response'): RpcDuplex => ({
      write: (frame) => {
        this.clock.after(1, () => {
          const receiver = point === 'request' ? server : client
          if (!isOpen || this.isolated.has(from) || this.fails(point)) close()
          else receiver.onMessage(asOneBuffer(frame))
        })
        return true
      },
      end: () => this.clock.after(1, close),
      pause: () => {},
      resume: () => {},
    })
    const handler = this.#handlers.get(to)?.get(call.replace('Queue/', '')) ?? assert.fail(call)
    const server = handler(stream('response'), {
      nodeId: from,
      bootEpoch: 1,
    })
    return stream('request')
  }
}
