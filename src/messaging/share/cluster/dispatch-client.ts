// SPDX-License-Identifier: Apache-2.0
// The client end of the stream to a broker that dispatches to local members. One stream multiplexes all groups of that broker.
import type { Clock } from '#base/port/clock'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId, Position } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { BrokerIdentity } from '#contract/record/session'
import type { HeldRecord, SessionEpoch } from '../held-record.ts'
import type { Dispatcher, Membership } from './dispatcher.ts'
import {
  type DispatchReply,
  decodeDispatched,
  decodeReply,
  encodeDeclined,
  encodeFinished,
  encodeJson,
  fromWire,
  isJson,
  type MemberCall,
  SHARE_METHOD,
  SHARE_SERVICE,
  toWire,
} from './share-wire.ts'

/** A group with local members. */
export interface DispatchReceiver {
  readonly number: number
  readonly shared: { readonly name: string }
  /** Delivers a record to the member with that number. */
  deliver(memberNumber: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void
  /** The other broker no longer owns the group, or is unreachable. */
  dispatcherLost(dispatcher: Dispatcher): void
}

type ReplyHandler = (reply: DispatchReply | undefined) => void
type RequestWithId = Extract<MemberCall, { readonly id: number }>
/** A request before its correlation id is assigned. */
type DispatchRequest = RequestWithId extends infer One ? (One extends RequestWithId ? Omit<One, 'id'> : never) : never

const FINISHED_MAX = 3 * 4096

export class DispatchClient implements DuplexListener {
  readonly #clock: Clock
  readonly #incarnation: () => BrokerIdentity
  readonly #stream: RpcDuplex
  readonly #onEnd: (client: DispatchClient) => void
  /** Groups that the owner may forget. A member that returns joins under a new number, so the next join reports them. */
  readonly #unused: number[] = []
  readonly #dispatchers = new Map<number, RemoteDispatcher>()
  /** The group of each membership number. */
  readonly #receivers = new Map<number, DispatchReceiver>()
  readonly #pending = new Map<number, ReplyHandler>()
  readonly #record = new RecordCursor()
  /** The stream can outlive an incarnation, and the owner gives up the records of one that is fenced. */
  #announcedBoot: number | undefined
  #lastId = 0
  /** Unsent (group, log, position) triples. */
  #finished: number[] = []
  #isScheduled = false
  #isEnded = false
  /** Whether any frame has been received. */
  hasReplied = false

  constructor(
    client: Pick<RpcClient, 'duplex'>,
    node: number,
    incarnation: () => BrokerIdentity,
    clock: Clock,
    onEnd: (line: DispatchClient) => void,
  ) {
    this.#clock = clock
    this.#incarnation = incarnation
    this.#onEnd = onEnd
    this.#stream = client.duplex(node, `${SHARE_SERVICE}/${SHARE_METHOD.dispatch}`, this)
  }

  /** Returns 'refused' if the broker does not own the group, and 'gone' if the stream has ended. */
  async join(group: DispatchReceiver): Promise<Dispatcher | 'refused' | 'gone'> {
    const unused = this.#unused.splice(0).filter((number) => number !== group.number && !this.#dispatchers.has(number))
    const reply = await this.request({ call: 'join', group: group.number, name: group.shared.name, ...(unused.length > 0 && { unused }) })
    if (reply === undefined) return 'gone'
    if (reply.record === undefined) return 'refused'
    const dispatcher = new RemoteDispatcher(this, group, reply.record, reply.takesDeclined === true)
    this.#dispatchers.set(group.number, dispatcher)
    return dispatcher
  }

  send(message: MemberCall): void {
    this.#flush()
    if (this.#isEnded) return
    const boot = this.#incarnation().bootEpoch
    if (boot !== this.#announcedBoot) this.#stream.write(encodeJson({ call: 'hello', boot }))
    this.#announcedBoot = boot
    this.#stream.write(encodeJson(message))
  }

  /** Resolves with undefined if the stream ends first. */
  request(request: DispatchRequest): Promise<DispatchReply | undefined> {
    return new Promise((resolve) => {
      if (this.#isEnded) {
        resolve(undefined)
        return
      }
      const id = ++this.#lastId
      this.#pending.set(id, resolve)
      this.send({ ...request, id } as RequestWithId)
    })
  }

  finish(group: number, log: LogId, position: Position): void {
    this.#finished.push(group, log, position)
    if (this.#finished.length >= FINISHED_MAX) this.#flush()
    else if (!this.#isScheduled) {
      this.#isScheduled = true
      this.#clock.endOfTurn(this.#endTurn)
    }
  }

  decline(group: number, memberNumber: number, log: LogId, record: RecordBatch): void {
    if (!this.#isEnded) this.#stream.write(encodeDeclined(group, log, memberNumber, record))
  }

  addRoute(memberNumber: number, group: DispatchReceiver): void {
    this.#receivers.set(memberNumber, group)
  }

  removeRoute(memberNumber: number): void {
    this.#receivers.delete(memberNumber)
  }

  removeDispatcher(dispatcher: RemoteDispatcher): void {
    const { number } = dispatcher.group
    if (this.#dispatchers.get(number) !== dispatcher) return
    this.#dispatchers.delete(number)
    this.#unused.push(number)
  }

  close(): void {
    if (this.#isEnded) return
    this.#stream.end()
    this.onEnd()
  }

  onMessage(frame: Buffer): void {
    this.hasReplied = true
    if (isJson(frame)) {
      this.#onReply(decodeReply(frame))
      return
    }
    const { log, batch, memberOf } = decodeDispatched(frame)
    const record = this.#record
    record.reset(batch)
    // Records for a removed member are ignored. The owner requeues them, because the member's final report omits them.
    for (let at = 0; record.next(); at++) this.#receivers.get(memberOf(at))?.deliver(memberOf(at), log, batch, record)
  }

  onDrain(): void {}

  onEnd(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#receivers.clear()
    for (const onReply of this.#pending.values()) onReply(undefined)
    this.#pending.clear()
    this.#onEnd(this)
    for (const dispatcher of this.#dispatchers.values()) dispatcher.group.dispatcherLost(dispatcher)
    this.#dispatchers.clear()
  }

  #onReply(reply: DispatchReply): void {
    if (reply.lost !== undefined) {
      const dispatcher = this.#dispatchers.get(reply.lost)
      this.#dispatchers.delete(reply.lost)
      dispatcher?.group.dispatcherLost(dispatcher)
      return
    }
    const onReply = this.#pending.get(reply.id)
    this.#pending.delete(reply.id)
    onReply?.(reply)
  }

  readonly #endTurn = (): void => {
    this.#isScheduled = false
    this.#flush()
  }

  #flush(): void {
    if (this.#finished.length === 0) return
    const finished = this.#finished
    this.#finished = []
    if (!this.#isEnded) this.#stream.write(encodeFinished(finished))
  }
}

class RemoteDispatcher implements Dispatcher {
  readonly isLocal = false
  readonly group: DispatchReceiver
  readonly recordUid: number
  readonly decline: Dispatcher['decline']
  readonly #client: DispatchClient

  constructor(client: DispatchClient, group: DispatchReceiver, recordUid: number, takesDeclined: boolean) {
    this.decline = takesDeclined ? client.decline.bind(client, group.number) : undefined
    this.#client = client
    this.group = group
    this.recordUid = recordUid
  }

  addMember({ number, member, target }: Membership, held: readonly HeldRecord[]): void {
    const { uid, epoch, clientId, persistent, windowMax } = member
    this.#client.addRoute(number, this.group)
    this.#client.send({
      call: 'seat',
      group: this.group.number,
      seat: number,
      uid,
      epoch,
      clientId,
      persistent,
      qos: target.qos,
      window: windowMax,
      held: held.map(toWire),
    })
  }

  detachMember({ number }: Membership, held: readonly HeldRecord[]): void {
    this.#client.removeRoute(number)
    this.#client.send({ call: 'vacate', group: this.group.number, seat: number, held: held.map(toWire) })
  }

  markOffline(uid: number, qos: number): void {
    this.#client.send({ call: 'seatAway', group: this.group.number, uid, qos })
  }

  leave(uid: number): void {
    this.#client.send({ call: 'leave', group: this.group.number, uid })
  }

  finish(log: LogId, position: Position): void {
    this.#client.finish(this.group.number, log, position)
  }

  abandon(records: readonly HeldRecord[]): void {
    if (records.length > 0) this.#client.send({ call: 'giveUp', group: this.group.number, records: records.map(toWire) })
  }

  hold(uid: number, records: readonly HeldRecord[], epoch: number | undefined): void {
    if (records.length > 0) this.#client.send({ call: 'hold', group: this.group.number, uid, epoch, records: records.map(toWire) })
  }

  left(uid: number, clientId: string): void {
    this.#client.send({ call: 'left', group: this.group.number, uid, clientId })
  }

  async recall({ uid, epoch }: SessionEpoch): Promise<readonly HeldRecord[] | undefined> {
    const reply = await this.#client.request({ call: 'recall', group: this.group.number, uid, epoch })
    return reply?.records?.map(fromWire)
  }

  async save(): Promise<boolean> {
    const reply = await this.#client.request({ call: 'save', group: this.group.number })
    return reply !== undefined && reply.refused !== true
  }

  /** The owner derives credit from the finished records. */
  resume(): void {}

  synced(): void {
    this.#client.send({ call: 'settled', group: this.group.number })
  }

  unpin(): void {
    this.#client.send({ call: 'part', group: this.group.number })
  }

  /** A hung broker may wake up and keep dispatching. */
  detach(memberships: readonly Membership[]): void {
    this.#client.removeDispatcher(this)
    for (const { number } of memberships) this.#client.removeRoute(number)
  }
}
