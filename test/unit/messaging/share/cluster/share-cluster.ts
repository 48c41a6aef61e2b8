// SPDX-License-Identifier: Apache-2.0
// An in-process cluster for shared subscriptions: one common log, real metadata, and streams that break when a node is killed.
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { DuplexListener, RpcClient, RpcDuplex, RpcServer, RpcService } from '#contract/client/cluster/rpc'
import type { LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { ShareClient } from '#contract/client/share-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { BrokerIdentity, Subscription } from '#contract/record/session'
import { type JoinedGroup, mergeSubscriptions, parseShared, type SessionMember, type SharedFilter, type Target } from '#messaging'
import { ShareTable } from '../../../../../src/engine/interest/share-table.ts'
import { CursorSaver } from '../../../../../src/messaging/consumer/cursor-saver.ts'
import { ClusterShares } from '../../../../../src/messaging/share/cluster/cluster-shares.ts'
import type { HeldRecord } from '../../../../../src/messaging/share/held-record.ts'
import { ShareGroups, type ShareSettings } from '../../../../../src/messaging/share/share-groups.ts'
import { HandClock } from '../../../hand-clock.ts'
import { createMetaNode, type MetaNode, opening, subscription } from '../../../meta/meta-node.ts'

export const LOG: LogId = 0
/** A log created later, with the same records as the first. */
export const LATE_LOG: LogId = 1
/** The simulated time per real millisecond tick. */
const TICK_MS = 10

/** A clock at ten times real speed that stops while the process is stalled, so a busy machine causes no timeouts. */
class FastClock extends HandClock {
  #ticker: NodeJS.Timeout | undefined

  constructor() {
    super(1_700_000_000_000)
  }

  override after(delayMs: number, fire: () => void): Timer {
    this.#ticker ??= setInterval(() => this.#tick(), 1)
    return super.after(delayMs, fire)
  }

  override endOfTurn(fire: () => void): void {
    setImmediate(fire)
  }

  #tick(): void {
    this.pass(TICK_MS)
    if (this.timerCount > 0) return
    clearInterval(this.#ticker)
    this.#ticker = undefined
  }
}

/** The published records, shared by all nodes. */
class CommonLog {
  readonly batches: RecordBatch[] = []
  end: Position = 0

  async read({ from, filters }: Omit<ReadRequest, 'log'>): Promise<ReadResult> {
    await null
    return {
      batches: this.#pick((position, topic) => position >= from && filters.some((filter) => matches(filter, topic))),
      next: this.end,
      atEnd: true,
      from,
    }
  }

  async fetch(positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    await null
    return this.#pick((position) => positions.includes(position))
  }

  #pick(isWanted: (position: Position, topic: string) => boolean): readonly RecordBatch[] {
    const cursor = new RecordCursor()
    return this.batches.flatMap((batch) => {
      const builder = new RecordBatchBuilder()
      cursor.reset(batch)
      while (cursor.next()) {
        const topic = batch.topics[cursor.topic] as string
        if (isWanted(cursor.position, topic)) builder.copy(batch, cursor, builder.topic(topic), batch.basePosition)
      }
      if (builder.recordCount === 0) return []
      const picked = builder.build()
      picked.stamp(batch.basePosition, 0, 1)
      return [picked]
    })
  }
}

class Wire implements RpcDuplex {
  readonly from: number
  readonly to: number
  far: Wire | undefined
  listener: DuplexListener | undefined
  isEnded = false

  constructor(from: number, to: number) {
    this.from = from
    this.to = to
  }

  write(frame: Buffer): boolean {
    const { far } = this
    if (!this.isEnded) setImmediate(() => far?.isEnded === false && far.listener?.onMessage(Buffer.from(frame)))
    return !this.isEnded
  }

  end(error?: PlatformError): void {
    if (this.isEnded) return
    this.isEnded = true
    setImmediate(() => this.far?.break(error))
  }

  break(error?: PlatformError): void {
    if (this.isEnded) return
    this.isEnded = true
    this.listener?.onEnd(error)
  }

  pause(): void {}

  resume(): void {}
}

const unreachable = (node: number): PlatformError => new PlatformError(ERROR_CODES.unreachable, `node ${node} is not there`)

export class ShareCluster {
  readonly clock = new FastClock()
  readonly log = new CommonLog()
  readonly nodes = new Map<number, ShareNode>()
  readonly fenced = new Set<number>()
  readonly fencedListeners: (() => void)[] = []
  readonly services = new Map<number, Map<string, RpcService>>()
  readonly meta: MetaNode
  readonly counterStart: number
  #wires: Wire[] = []

  static async start(nodes: number, settings: Partial<ShareSettings> = {}, counterStart = 0): Promise<ShareCluster> {
    const cluster = new ShareCluster(await createMetaNode({ program: { version: 1, floor: 1, commandsSince: new Map() } }), counterStart)
    for (let node = 1; node <= nodes; node++) cluster.nodes.set(node, new ShareNode(cluster, node, settings))
    for (const node of cluster.nodes.values()) await node.shares.start()
    return cluster
  }

  private constructor(meta: MetaNode, counterStart: number) {
    this.meta = meta
    this.counterStart = counterStart
  }

  node(id: number): ShareNode {
    const node = this.nodes.get(id)
    if (node === undefined) throw new Error(`there is no node ${id}`)
    return node
  }

  /** Stores a persistent session with the subscription in the metadata. Resolves with its uid. */
  async storeMember(clientId: string, name: string): Promise<number> {
    const { session } = await this.meta.service.defaultTenant.openSession(opening(clientId))
    await this.meta.service.defaultTenant.subscribe(session, session.epoch, [subscription(name)])
    return session.uid
  }

  /** The epoch of the client's stored session. */
  async epochOf(clientId: string): Promise<number> {
    return must(await this.meta.service.defaultTenant.findSession(opening(clientId)), 'the session is stored').session.epoch
  }

  /** Every node commits the messages in one turn. */
  publish(count: number, qos = 1, topic = 't'): void {
    const builder = new RecordBatchBuilder()
    const empty = Buffer.alloc(0)
    for (let at = 0; at < count; at++) builder.append(builder.topic(topic), qos & ATTRIBUTE.qosMask, 7, 0, -1, empty, empty, 0, 0)
    const batch = builder.build()
    batch.stamp(this.log.end, 0, 1)
    this.log.batches.push(batch)
    this.log.end += count
    for (const { table, isAlive } of this.nodes.values()) if (isAlive) table.onCommitted(LOG, batch)
  }

  /** Kills the node and its connections. Other nodes learn of it through `fence`. */
  kill(id: number): void {
    this.node(id).isAlive = false
    this.services.delete(id)
    for (const wire of this.#wires) {
      if (wire.from === id || wire.to === id) {
        if (wire.from === id) wire.isEnded = true
        else setImmediate(() => wire.break(unreachable(id)))
      }
    }
    this.#wires = this.#wires.filter(({ isEnded }) => !isEnded)
  }

  fence(id: number): void {
    this.fenced.add(id)
    for (const notified of this.fencedListeners) notified()
  }

  /** Silently drops everything sent to the node. */
  hang(id: number): void {
    for (const wire of this.#wires) if (wire.from === id) wire.listener = undefined
  }

  /** Breaks the streams between two nodes. They can be reopened. */
  breakStreams(one: number, other: number): void {
    for (const wire of this.#wires) if ([one, other].includes(wire.from) && [one, other].includes(wire.to)) wire.break(unreachable(wire.to))
  }

  /** Silently breaks the streams of a node. Returns a function by which either end notices that. */
  dropStreams(id: number): (noticing: number) => void {
    const dropped = this.#wires.filter(({ from, to, isEnded }) => !isEnded && (from === id || to === id))
    for (const wire of dropped) wire.isEnded = true
    return (noticing) => {
      for (const { from, to, listener } of dropped) if (from === noticing) listener?.onEnd(unreachable(to))
    }
  }

  clientOf(from: number): RpcClient {
    const handler = (to: number, call: string): RpcService | undefined => this.services.get(to)?.get(call.split('/')[0] as string)
    return {
      unary: async (to, call, request) => {
        await new Promise(setImmediate)
        const answer = handler(to, call)?.unary.get(call.split('/')[1] as string)
        if (answer === undefined || !this.node(from).isAlive) throw unreachable(to)
        return answer(request, { nodeId: from, bootEpoch: 1 })
      },
      serverStream: () => {
        throw new Error('groups open no such stream')
      },
      duplex: (to, call, listener) => {
        const near = new Wire(from, to)
        near.listener = listener
        const opened = handler(to, call)?.duplex?.get(call.split('/')[1] as string)
        if (opened === undefined) setImmediate(() => near.break(unreachable(to)))
        else {
          const far = new Wire(to, from)
          near.far = far
          far.far = near
          far.listener = opened(far, { nodeId: from, bootEpoch: 1 })
          this.#wires.push(near, far)
        }
        return near
      },
    }
  }

  stop(): void {
    for (const { shares } of this.nodes.values()) void shares.stop()
  }
}

const SETTINGS: ShareSettings = {
  sharedPolicy: 'round_robin',
  sharedRedeliveryAfter: 10_000,
  sharedPersistent: false,
  sharedGroupsMax: 100,
}
const SILENT = { log: () => undefined, scope: () => SILENT }
const UNCOUNTED = { add: () => undefined }
const METRICS = {
  droppedQueueFull: UNCOUNTED,
  droppedRetention: UNCOUNTED,
  droppedExpired: UNCOUNTED,
  droppedDenied: UNCOUNTED,
  limits: { shared_groups: UNCOUNTED },
}

export class ShareNode {
  readonly id: number
  readonly identity: BrokerIdentity
  readonly table = new ShareTable()
  readonly shares: ClusterShares
  readonly saver: CursorSaver
  /** The groups that this node owns. */
  readonly own: ShareGroups
  isAlive = true
  /** If set, newly opened groups find an extra log that their stored records do not list. */
  hasLateLog = false
  /** The number of upcoming cursor saves that fail. */
  failingSaves = 0
  /** A starting node has no incarnation yet. */
  isRegistered = true

  constructor(cluster: ShareCluster, id: number, changes: Partial<ShareSettings>) {
    this.id = id
    this.identity = { node: id, bootEpoch: 1 }
    const { clock, log } = cluster
    const meta = cluster.meta.another(() => id === 1, clock)
    const store: ShareClient & { logs(): readonly []; logsOf(): readonly [] } = {
      logs: () => [],
      logsOf: () => [],
      openShare: async (filter, sink, progress) => this.table.open(filter, sink, this.#sourcesOf(log), progress),
    }
    this.saver = new CursorSaver(
      {
        saveCursors: async (saves) => {
          if (!this.isAlive) throw unreachable(0)
          if (this.failingSaves > 0) {
            this.failingSaves--
            throw unreachable(0)
          }
          return meta.defaultTenant.saveCursors(saves)
        },
      },
      clock,
      SILENT,
    )
    const services = {
      clock,
      logger: SILENT,
      metrics: METRICS,
      events: { isOn: () => false, tell: () => undefined },
      saver: this.saver,
      durableLogs: new Set([LOG, LATE_LOG]),
    }
    const random = { range: () => 0 } as never
    const settings = () => ({ ...SETTINGS, ...changes })
    this.own = new ShareGroups(store, meta.defaultTenant, services, random, settings, true)
    const registered = new Map<string, RpcService>()
    cluster.services.set(id, registered)
    const server: RpcServer = { register: (name, service) => void registered.set(name, service) }
    const incarnation = (): BrokerIdentity => must(this.isRegistered ? this.identity : undefined, 'the node has registered')
    const liveness = {
      appendRights: {} as never,
      hasMetadata: true,
      isIsolated: false,
      get incarnation() {
        return incarnation()
      },
      renew: async () => this.identity,
      isFenced: ({ node, bootEpoch }: BrokerIdentity) => cluster.fenced.has(node) && bootEpoch === 1,
      watch: ({ fenced }: { fenced(): void }) => void cluster.fencedListeners.push(fenced),
    }
    const others = (): readonly number[] => [...cluster.nodes.keys()].filter((node) => node !== id)
    this.shares = new ClusterShares(
      this.own,
      meta.defaultTenant,
      services,
      { liveness, server, client: cluster.clientOf(id), others },
      cluster.counterStart,
    )
  }

  #sourcesOf(log: ShareCluster['log']) {
    const source = {
      log: LOG,
      catchUp: log,
      get end() {
        return log.end
      },
    }
    return this.hasLateLog ? [source, { ...source, log: LATE_LOG, isDedicated: true }] : [source]
  }

  async join(name: string, member: TestMember): Promise<JoinedGroup> {
    const group = await this.shares.pin(parseShared(name) as SharedFilter)
    if (group === undefined) throw new Error('there are too many groups')
    member.node = this
    group.addMember(member, member.target)
    this.shares.unpin(group, member.persistent, member)
    group.resume()
    return group
  }
}

/** A member that accepts messages up to its capacity, and acknowledges them immediately or on demand. */
export class TestMember implements SessionMember {
  readonly creditBytes = 10_000
  readonly got: Position[] = []
  node: ShareNode | undefined
  autoAck = true
  hasRoom = true
  #held: (HeldRecord & { readonly group: number })[] = []

  readonly uid: number
  readonly epoch: number
  readonly qos: number
  readonly windowMax: number
  readonly persistent: boolean

  constructor(uid: number, { epoch = 1, qos = 1, windowMax = 100, persistent = false } = {}) {
    this.uid = uid
    this.epoch = epoch
    this.qos = qos
    this.windowMax = windowMax
    this.persistent = persistent
  }

  get clientId(): string {
    return `client ${this.uid}`
  }

  get target(): Target {
    const subscription: Subscription = { filter: 'x', qos: this.qos, noLocal: false, retainAsPublished: false, identifier: 0, since: [] }
    return mergeSubscriptions({ uid: this.uid, deliver: () => undefined }, [subscription])
  }

  holds(group: number): readonly HeldRecord[] {
    return this.#held.filter((record) => record.group === group)
  }

  /** The messages that the member's session has saved. */
  restore(group: number, records: readonly HeldRecord[]): void {
    this.#held = records.map((record) => ({ ...record, group }))
  }

  withdraw(): void {}

  offer(target: Target, log: LogId, _batch: RecordBatch, { position, qos: published }: RecordCursor, group: number): boolean {
    const qos = Math.min(target.qos, published)
    if (!this.hasRoom || (qos > 0 && this.#held.length >= this.windowMax)) return false
    this.got.push(position)
    if (qos === 0) return true
    this.#held.push({ log, position, qos: qos as 1 | 2, group })
    if (this.autoAck) setImmediate(() => this.finish())
    return true
  }

  /** Acknowledges all of the member's in-flight messages. */
  finish(): void {
    if (this.node?.isAlive !== true) return
    const held = this.#held
    this.#held = []
    for (const { group, log, position } of held) this.node.shares.finish(group, log, position)
    for (const number of new Set(held.map(({ group }) => group))) this.node.shares.group(number)?.resume()
  }
}
