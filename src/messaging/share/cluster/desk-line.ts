// SPDX-License-Identifier: Apache-2.0
// The client end of the stream to a broker that dispatches to local members. One stream multiplexes all groups of that broker.
import type { Clock } from '#base/port/clock'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId, Position } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { HeldRecord, SessionEpoch } from '../held-record.ts'
import type { Desk, MemberSeat } from './desk.ts'
import {
  type DeskAnswer,
  decodeAnswer,
  decodeGiven,
  encodeFinished,
  encodeJson,
  heard,
  isJson,
  type MemberCall,
  SHARE_METHOD,
  SHARE_SERVICE,
  tell,
} from './share-wire.ts'

/** A group with local members. */
export interface LineGroup {
  readonly number: number
  readonly shared: { readonly name: string }
  /** Delivers a record to the member with that number. */
  take(seat: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void
  /** The other broker no longer owns the group, or is unreachable. */
  deskGone(desk: Desk): void
}

type Answered = (answer: DeskAnswer | undefined) => void
type Asking = Extract<MemberCall, { readonly id: number }>
/** A request before its correlation id is assigned. */
type Question = Asking extends infer One ? (One extends Asking ? Omit<One, 'id'> : never) : never

const FINISHED_MAX = 3 * 4096

export class DeskLine implements DuplexListener {
  readonly #clock: Clock
  readonly #stream: RpcDuplex
  readonly #onEnd: (line: DeskLine) => void
  readonly #desks = new Map<number, RemoteDesk>()
  /** The group of each membership number. */
  readonly #seats = new Map<number, LineGroup>()
  readonly #asked = new Map<number, Answered>()
  readonly #record = new RecordCursor()
  #lastId = 0
  /** Unsent (group, log, position) triples. */
  #finished: number[] = []
  #isScheduled = false
  #isEnded = false
  /** Whether any frame has been received. */
  hasAnswered = false

  constructor(client: Pick<RpcClient, 'duplex'>, node: number, boot: number, clock: Clock, onEnd: (line: DeskLine) => void) {
    this.#clock = clock
    this.#onEnd = onEnd
    this.#stream = client.duplex(node, `${SHARE_SERVICE}/${SHARE_METHOD.seats}`, this)
    this.tell({ call: 'hello', boot })
  }

  /** Returns 'refused' if the broker does not own the group, and 'gone' if the stream has ended. */
  async join(group: LineGroup): Promise<Desk | 'refused' | 'gone'> {
    const answer = await this.ask({ call: 'join', group: group.number, name: group.shared.name })
    if (answer === undefined) return 'gone'
    if (answer.record === undefined) return 'refused'
    const desk = new RemoteDesk(this, group, answer.record)
    this.#desks.set(group.number, desk)
    return desk
  }

  tell(message: MemberCall): void {
    this.#flush()
    if (!this.#isEnded) this.#stream.write(encodeJson(message))
  }

  /** Resolves with undefined if the stream ends first. */
  ask(question: Question): Promise<DeskAnswer | undefined> {
    return new Promise((resolve) => {
      if (this.#isEnded) {
        resolve(undefined)
        return
      }
      const id = ++this.#lastId
      this.#asked.set(id, resolve)
      this.tell({ ...question, id } as Asking)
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

  addSeat(seat: number, group: LineGroup): void {
    this.#seats.set(seat, group)
  }

  removeSeat(seat: number): void {
    this.#seats.delete(seat)
  }

  removeDesk(desk: RemoteDesk): void {
    if (this.#desks.get(desk.group.number) === desk) this.#desks.delete(desk.group.number)
  }

  close(): void {
    if (this.#isEnded) return
    this.#stream.end()
    this.onEnd()
  }

  onMessage(frame: Buffer): void {
    this.hasAnswered = true
    if (isJson(frame)) {
      this.#hear(decodeAnswer(frame))
      return
    }
    const { log, batch, seatOf } = decodeGiven(frame)
    const record = this.#record
    record.reset(batch)
    // Records for a removed member are ignored. The owner requeues them, because the member's final report omits them.
    for (let at = 0; record.next(); at++) this.#seats.get(seatOf(at))?.take(seatOf(at), log, batch, record)
  }

  onDrain(): void {}

  onEnd(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#seats.clear()
    for (const answered of this.#asked.values()) answered(undefined)
    this.#asked.clear()
    this.#onEnd(this)
    for (const desk of this.#desks.values()) desk.group.deskGone(desk)
    this.#desks.clear()
  }

  #hear(answer: DeskAnswer): void {
    if (answer.lost !== undefined) {
      const desk = this.#desks.get(answer.lost)
      this.#desks.delete(answer.lost)
      desk?.group.deskGone(desk)
      return
    }
    const answered = this.#asked.get(answer.id)
    this.#asked.delete(answer.id)
    answered?.(answer)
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

class RemoteDesk implements Desk {
  readonly isLocal = false
  readonly group: LineGroup
  readonly recordUid: number
  readonly #line: DeskLine

  constructor(line: DeskLine, group: LineGroup, recordUid: number) {
    this.#line = line
    this.group = group
    this.recordUid = recordUid
  }

  seat({ number, member, target }: MemberSeat, held: readonly HeldRecord[]): void {
    const { uid, epoch, clientId, persistent, windowMax } = member
    this.#line.addSeat(number, this.group)
    this.#line.tell({
      call: 'seat',
      group: this.group.number,
      seat: number,
      uid,
      epoch,
      clientId,
      persistent,
      qos: target.qos,
      window: windowMax,
      held: held.map(tell),
    })
  }

  vacate({ number }: MemberSeat, held: readonly HeldRecord[]): void {
    this.#line.removeSeat(number)
    this.#line.tell({ call: 'vacate', group: this.group.number, seat: number, held: held.map(tell) })
  }

  seatAway(uid: number, qos: number): void {
    this.#line.tell({ call: 'seatAway', group: this.group.number, uid, qos })
  }

  leave(uid: number): void {
    this.#line.tell({ call: 'leave', group: this.group.number, uid })
  }

  finish(log: LogId, position: Position): void {
    this.#line.finish(this.group.number, log, position)
  }

  giveUp(records: readonly HeldRecord[]): void {
    if (records.length > 0) this.#line.tell({ call: 'giveUp', group: this.group.number, records: records.map(tell) })
  }

  hold(uid: number, records: readonly HeldRecord[], epoch: number | undefined): void {
    if (records.length > 0) this.#line.tell({ call: 'hold', group: this.group.number, uid, epoch, records: records.map(tell) })
  }

  left(uid: number, clientId: string): void {
    this.#line.tell({ call: 'left', group: this.group.number, uid, clientId })
  }

  async recall({ uid, epoch }: SessionEpoch): Promise<readonly HeldRecord[] | undefined> {
    const answer = await this.#line.ask({ call: 'recall', group: this.group.number, uid, epoch })
    return answer?.records?.map(heard)
  }

  async save(): Promise<boolean> {
    const answer = await this.#line.ask({ call: 'save', group: this.group.number })
    return answer !== undefined && answer.refused !== true
  }

  /** The owner derives credit from the finished records. */
  resume(): void {}

  settled(): void {
    this.#line.tell({ call: 'settled', group: this.group.number })
  }

  part(): void {
    this.#line.tell({ call: 'part', group: this.group.number })
  }

  /** A hung broker may wake up and keep dispatching. */
  forsake(seats: readonly MemberSeat[]): void {
    this.#line.removeDesk(this)
    for (const { number } of seats) this.#line.removeSeat(number)
  }
}
