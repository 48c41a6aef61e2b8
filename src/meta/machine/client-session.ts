// SPDX-License-Identifier: Apache-2.0
// Raft client sessions: a command proposed in a session is applied once, and retries get the cached reply.
//
// A session has SESSION_WINDOW reply slots, indexed by sequence modulo the window. A client reuses a slot only after the previous
// command in it has completed, so nobody waits for an overwritten reply. A session's state is therefore bounded and can be deleted
// without being read.
import { assert, assertNever } from '#base/assert'
import { SESSION_WINDOW } from '#contract/client/kv-client'
import {
  decodeCachedReply,
  decodeClientSession,
  decodeCounts,
  encodeCachedReply,
  encodeClientSession,
  encodeCounts,
} from '../codec/client-session-codec.ts'
import { activityOf, type GroupKeys } from '../codec/key.ts'
import { decodeReply, encodeReply } from '../codec/reply-codec.ts'
import {
  decodeClientSessionCommand,
  type InClientSessionCommand,
  type InSessionReply,
  type OpenClientSessionCommand,
} from '../command/client-session-command.ts'
import { COMMAND, type RawCommand } from '../command/command.ts'
import type { BoundedRange, Machine, ReadSet, StateView } from './state-machine.ts'

/** Idle timeout, measured by the timestamps in commands. */
export const SESSION_IDLE_MS_MAX = 3_600_000
/** Beyond this limit, the least recently used session is evicted. */
export const SESSIONS_MAX = 4096
/** Granularity of the last-use time, which avoids a write per command. */
const USE_GRAIN_MS = 60_000
/** Sessions that each open checks for expiry. More than one, so that expired sessions cannot accumulate. */
const COLLECT_MAX = 8

const EMPTY = Buffer.alloc(0)
const EXPIRED: InSessionReply<never> = Object.freeze({ kind: 'expired' })
const SUPERSEDED: InSessionReply<never> = Object.freeze({ kind: 'superseded' })

interface RoutedInner extends InClientSessionCommand {
  readonly machine: Machine<unknown>
  readonly command: unknown
}

export class ClientSessionMachine implements Machine<OpenClientSessionCommand | RoutedInner> {
  readonly commandTypes = [COMMAND.openClientSession, COMMAND.inClientSession]
  readonly #keys: GroupKeys
  readonly #machineOf: (inner: RawCommand) => Machine<unknown>
  readonly #sessionsMax: number

  /** `machineOf` throws `dataVersion` for a command type that is unknown or not allowed in a session. */
  constructor(keys: GroupKeys, machineOf: (inner: RawCommand) => Machine<unknown>, sessionsMax = SESSIONS_MAX) {
    this.#keys = keys
    this.#machineOf = machineOf
    this.#sessionsMax = sessionsMax
  }

  decode(type: number, body: Buffer): OpenClientSessionCommand | RoutedInner {
    const command = decodeClientSessionCommand(type, body)
    if (command.kind === 'open') return command
    const machine = this.#machineOf(command.inner)
    return { ...command, machine, command: machine.decode(command.inner.type, command.inner.body) }
  }

  validate(command: OpenClientSessionCommand | RoutedInner): void {
    if (command.kind !== 'open') command.machine.validate?.(command.command)
  }

  declareReads(command: OpenClientSessionCommand | RoutedInner, reads: ReadSet): void {
    reads.key(this.#keys.clientSessions)
    if (command.kind === 'open') {
      reads.range(this.#oldest())
      return
    }
    reads.key(this.#keys.clientSession(command.session))
    reads.key(this.#replyKey(command))
    command.machine.declareReads(command.command, reads)
  }

  apply(command: OpenClientSessionCommand | RoutedInner, view: StateView): unknown {
    switch (command.kind) {
      case 'open':
        return this.#open(command.nowMs, view)
      case 'inSession':
        return this.#applyOnce(command, view)
      default:
        return assertNever(command)
    }
  }

  #open(nowMs: number, view: StateView): number {
    const { opened, count } = decodeCounts(view.get(this.#keys.clientSessions))
    let left = count
    for (const { key } of view.range(this.#oldest()).pairs) {
      const { lastUseMs, id } = activityOf(key)
      if (left < this.#sessionsMax && lastUseMs + SESSION_IDLE_MS_MAX > nowMs) break
      this.#end(id, lastUseMs, view)
      left--
    }
    assert(left < this.#sessionsMax, 'eviction leaves capacity for the new session')
    const id = opened + 1
    view.put(this.#keys.clientSessions, encodeCounts({ opened: id, count: left + 1 }))
    view.put(this.#keys.clientSession(id), encodeClientSession({ lastUseMs: nowMs }))
    view.put(this.#keys.clientActivity(nowMs, id), EMPTY)
    return id
  }

  #applyOnce(command: RoutedInner, view: StateView): InSessionReply<unknown> {
    const { session, sequence, nowMs } = command
    const stored = view.get(this.#keys.clientSession(session))
    if (stored === undefined) return EXPIRED
    const { lastUseMs } = decodeClientSession(stored)
    if (lastUseMs + SESSION_IDLE_MS_MAX <= nowMs) {
      const { opened, count } = decodeCounts(view.get(this.#keys.clientSessions))
      view.put(this.#keys.clientSessions, encodeCounts({ opened, count: count - 1 }))
      this.#end(session, lastUseMs, view)
      return EXPIRED
    }
    this.#touch(session, lastUseMs, nowMs, view)
    const slotKey = this.#replyKey(command)
    const bytes = view.get(slotKey)
    const cached = bytes && decodeCachedReply(bytes)
    if (cached !== undefined && cached.sequence > sequence) return SUPERSEDED
    if (cached !== undefined && cached.sequence === sequence) return { kind: 'done', reply: decodeReply(cached.reply) }
    const reply = command.machine.apply(command.command, view)
    view.put(slotKey, encodeCachedReply({ sequence, reply: encodeReply(reply) }))
    return { kind: 'done', reply }
  }

  #touch(session: number, lastUseMs: number, nowMs: number, view: StateView): void {
    if (nowMs < lastUseMs + USE_GRAIN_MS) return
    view.delete(this.#keys.clientActivity(lastUseMs, session))
    view.put(this.#keys.clientActivity(nowMs, session), EMPTY)
    view.put(this.#keys.clientSession(session), encodeClientSession({ lastUseMs: nowMs }))
  }

  #end(id: number, lastUseMs: number, view: StateView): void {
    view.delete(this.#keys.clientSession(id))
    view.delete(this.#keys.clientActivity(lastUseMs, id))
    for (let slot = 0; slot < SESSION_WINDOW; slot++) view.delete(this.#keys.clientReply(id, slot))
  }

  #replyKey({ session, sequence }: InClientSessionCommand): Buffer {
    return this.#keys.clientReply(session, sequence % SESSION_WINDOW)
  }

  /** The least recently used sessions. */
  #oldest(): BoundedRange {
    return { ...this.#keys.clientActivities(), pairsMax: COLLECT_MAX, bytesMax: 1 << 16 }
  }
}
