// SPDX-License-Identifier: Apache-2.0
// Sessions: who owns them, what they subscribe to, which wills wait. One key a session, one for each of its subscriptions.
//
// Every opening takes the next number of one counter as its epoch. An epoch is thus never used twice, not even for a client whose session had
// ended and left nothing behind, and a late write of any earlier owner is always fenced (Q9). A session's uid is made from the number of
// the opening that began it.
import { assertNever } from '#base/assert'
import type { ForeignSession } from '#contract/client/meta-client'
import { EXPIRY_NEVER, type SessionUser } from '#contract/record/session'
import { decodeCount, encodeCount } from '../codec/count-codec.ts'
import type { GroupKeys } from '../codec/key.ts'
import {
  decodeSession,
  decodeSubscription,
  decodeWill,
  encodeSession,
  type StoredOwedWill,
  type StoredSession,
  uidOfOpening,
} from '../codec/session-codec.ts'
import { COMMAND } from '../command/command.ts'
import {
  type CloseCommand,
  type CloseReply,
  decodeSessionCommand,
  type EndCommand,
  type OpenCommand,
  type OpenReply,
  type SessionCommand,
  type SubscribeCommand,
  type TakeWillCommand,
  type UnsubscribeCommand,
  type WriteReply,
} from '../command/session-command.ts'
import type { Machine, ReadSet, StateView } from './state-machine.ts'

const DONE = Object.freeze({ kind: 'done' })
const DONE_NONE_ENDED = Object.freeze({ kind: 'done', ended: undefined })
const FENCED = Object.freeze({ kind: 'fenced' })

export class SessionMachine implements Machine<SessionCommand> {
  readonly commandTypes = [
    COMMAND.openSession,
    COMMAND.openOwnSession,
    COMMAND.closeSession,
    COMMAND.takeWill,
    COMMAND.endSession,
    COMMAND.subscribe,
    COMMAND.unsubscribe,
  ]
  readonly #keys: GroupKeys
  readonly #ordinal: number
  readonly #groupCount: number

  /** `ordinal` of `groupCount` groups that give out uids: each has residues of its own, so that uids are unique over all. */
  constructor(keys: GroupKeys, ordinal: number, groupCount: number) {
    this.#keys = keys
    this.#ordinal = ordinal
    this.#groupCount = groupCount
  }

  decode(type: number, body: Buffer): SessionCommand {
    return decodeSessionCommand(type, body)
  }

  validate(command: SessionCommand): void {
    if (command.kind === 'open' && command.will !== undefined) decodeWill(command.will)
    if (command.kind === 'subscribe') for (const { value } of command.subscriptions) decodeSubscription(value)
  }

  declareReads(command: SessionCommand, reads: ReadSet): void {
    const recordKey = this.#keys.session(command.key)
    reads.key(recordKey)
    if (command.kind === 'open') reads.key(this.#keys.sessionCounter)
    // A session that lasts keeps its subscriptions when it is closed, so they are not read: all commands of the group would wait for that.
    if (command.kind === 'open' || command.kind === 'end' || (command.kind === 'close' && command.expirySeconds === 0)) {
      reads.items(this.#keys.subscriptions(command.key), { key: recordKey, itemsOf: subscriptionItems })
    }
  }

  apply(command: SessionCommand, view: StateView): unknown {
    const recordKey = this.#keys.session(command.key)
    const bytes = view.get(recordKey)
    const stored = bytes === undefined ? undefined : decodeSession(bytes)
    switch (command.kind) {
      case 'open':
        return this.#open(command, recordKey, stored, view)
      case 'close':
        return this.#close(command, recordKey, stored, view)
      case 'takeWill':
        return this.#takeWill(command, recordKey, stored, view)
      case 'end':
        return this.#end(command, recordKey, stored, view)
      case 'subscribe':
        return this.#subscribe(command, recordKey, stored, view)
      case 'unsubscribe':
        return this.#unsubscribe(command, stored, view)
      default:
        return assertNever(command)
    }
  }

  #open(command: OpenCommand, recordKey: Buffer, previous: StoredSession | undefined, view: StateView): OpenReply | ForeignSession {
    const foreign = foreignUser(command, previous)
    if (foreign !== undefined) return { foreign }
    const opening = decodeCount(view.get(this.#keys.sessionCounter)) + 1
    view.put(this.#keys.sessionCounter, encodeCount(opening))
    const subscriptions = this.#keys.subscriptions(command.key)
    const present = !command.cleanStart && previous !== undefined && goesOn(previous, command.nowMs)
    if (!present) view.deleteItems(subscriptions)
    const session: StoredSession = {
      uid: present ? previous.uid : uidOfOpening(opening, this.#ordinal, this.#groupCount),
      epoch: opening,
      owner: command.owner,
      expirySeconds: command.expirySeconds,
      disconnectedAtMs: 0,
      subscribed: present && previous.subscribed,
      will: command.will,
      user: command.claim?.user,
      owed: owedBy(command, previous, present),
    }
    view.put(recordKey, encodeSession(session))
    return { session, present, previous, subscriptions: present ? view.items(subscriptions) : [] }
  }

  #close(command: CloseCommand, recordKey: Buffer, stored: StoredSession | undefined, view: StateView): CloseReply {
    if (stored === undefined || isFenced(stored, command.epoch)) return FENCED
    const closed: StoredSession = {
      ...stored,
      owner: undefined,
      expirySeconds: command.expirySeconds,
      disconnectedAtMs: command.nowMs,
      will: command.keepWill ? stored.will : undefined,
    }
    if (command.expirySeconds !== 0) {
      view.put(recordKey, encodeSession(closed))
      return DONE_NONE_ENDED
    }
    view.deleteItems(this.#keys.subscriptions(command.key))
    keep({ ...closed, subscribed: false }, recordKey, view)
    return { kind: 'done', ended: stored }
  }

  #takeWill(command: TakeWillCommand, recordKey: Buffer, stored: StoredSession | undefined, view: StateView): Buffer | undefined {
    if (stored === undefined) return undefined
    const { owed, will } = stored
    if (owed !== undefined && isOf(owed, command)) {
      keep({ ...stored, owed: undefined }, recordKey, view)
      return owed.will
    }
    if (!isOf(stored, command) || will === undefined) return undefined
    keep({ ...stored, will: undefined }, recordKey, view)
    return will
  }

  #end(command: EndCommand, recordKey: Buffer, stored: StoredSession | undefined, view: StateView): CloseReply {
    if (stored === undefined) return DONE_NONE_ENDED
    if (!isOf(stored, command)) return FENCED
    view.delete(recordKey)
    view.deleteItems(this.#keys.subscriptions(command.key))
    return { kind: 'done', ended: stored }
  }

  #subscribe(command: SubscribeCommand, recordKey: Buffer, stored: StoredSession | undefined, view: StateView): WriteReply {
    if (stored === undefined || isFenced(stored, command.epoch)) return FENCED
    if (!stored.subscribed) view.put(recordKey, encodeSession({ ...stored, subscribed: true }))
    const collection = this.#keys.subscriptions(command.key)
    for (const { filter, value } of command.subscriptions) view.putItem(collection, filter, value)
    return DONE
  }

  #unsubscribe(command: UnsubscribeCommand, stored: StoredSession | undefined, view: StateView): WriteReply {
    if (stored === undefined || isFenced(stored, command.epoch)) return FENCED
    const collection = this.#keys.subscriptions(command.key)
    for (const filter of command.filters) view.deleteItem(collection, filter)
    return DONE
  }
}

const NONE: readonly Buffer[] = Object.freeze([])

/** A new client, and one whose subscriptions live with its broker, has none here: nothing is to be scanned. */
const subscriptionItems = (record: Buffer | undefined): readonly Buffer[] | 'scan' =>
  record !== undefined && decodeSession(record).subscribed ? 'scan' : NONE

/** The state of a session that may have ended: then it stays as long as a will waits. */
function keep(session: StoredSession, recordKey: Buffer, view: StateView): void {
  if (hasEnded(session) && session.will === undefined && session.owed === undefined) view.delete(recordKey)
  else view.put(recordKey, encodeSession(session))
}

/**
 * The will that is due by an opening: with the end of the session any delay ends [MQTT-3.1.2-8], and a connection that is taken over ends now. While one is owed, the connection after it was
 * not accepted, and has none.
 */
function owedBy({ claim }: OpenCommand, previous: StoredSession | undefined, present: boolean): StoredOwedWill | undefined {
  if (previous?.owed !== undefined) return previous.owed
  // Programs that did not know users leave it to the broker that opens the session.
  if (claim === undefined || previous?.will === undefined) return undefined
  const { uid, epoch, will } = previous
  return present && decodeWill(will).delaySeconds > 0 ? undefined : { uid, epoch, will }
}

const isOf = (session: { readonly uid: number; readonly epoch: number }, { uid, epoch }: TakeWillCommand | EndCommand): boolean =>
  session.uid === uid && session.epoch === epoch

/** It exists only for a will. */
const hasEnded = (session: StoredSession): boolean => session.owner === undefined && session.expirySeconds === 0

const isFenced = (session: StoredSession, epoch: number): boolean => session.epoch !== epoch || hasEnded(session)

/** Whose session it is, when the command may not have it. One that has ended, or whose time is over, is nobody's. */
function foreignUser({ claim, nowMs }: OpenCommand, previous: StoredSession | undefined): SessionUser | undefined {
  const holder = previous?.user
  if (claim === undefined || previous === undefined || holder === undefined) return undefined
  if (previous.owner === undefined && !goesOn(previous, nowMs)) return undefined
  return holder.userName === claim.user?.userName || holder.userName === claim.insteadOf ? undefined : holder
}

/** Whether a new connection finds the session: it does not end with its connection, and its time since then is not over. */
function goesOn(session: StoredSession, nowMs: number): boolean {
  if (session.expirySeconds === 0) return false
  if (session.owner !== undefined || session.expirySeconds === EXPIRY_NEVER) return true
  return session.disconnectedAtMs + session.expirySeconds * 1000 > nowMs
}
