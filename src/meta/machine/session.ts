// SPDX-License-Identifier: Apache-2.0
// State machine for MQTT sessions: their owners, subscriptions and pending will messages. Each session and subscription has one key.
//
// Every open takes its epoch from one counter per group. Epochs are never reused, even after a session is deleted, so late writes from
// a previous owner are always fenced. A session's uid is derived from its first epoch.
import { assertNever } from '#base/assert'
import type { ForeignSession } from '#contract/client/meta-client'
import { isSameWill, isWillQueueFull, pendingWillsOf, willQueueOf } from '#contract/record/pending-wills'
import { EXPIRY_NEVER, type SessionUser } from '#contract/record/session'
import { decodeCount, encodeCount } from '../codec/count-codec.ts'
import { type GroupKeys, isSharedFilter } from '../codec/key.ts'
import {
  decodeSession,
  decodeSubscription,
  decodeWill,
  encodeSession,
  encodeWill,
  isParked,
  type StoredPendingWill,
  type StoredSession,
  uidOfFirstEpoch,
  withParked,
} from '../codec/session-codec.ts'
import { COMMAND } from '../command/command.ts'
import {
  type ClaimWillCommand,
  type CloseCommand,
  type CloseReply,
  decodeSessionCommand,
  type EndCommand,
  type OpenCommand,
  type OpenReply,
  type OutdatedOpen,
  type ParkCommand,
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
const OUTDATED: OutdatedOpen = Object.freeze({ outdated: true })

export class SessionMachine implements Machine<SessionCommand> {
  readonly commandTypes = [
    COMMAND.openSession,
    COMMAND.openOwnSession,
    COMMAND.reserveEpochs,
    COMMAND.storeSession,
    COMMAND.closeSession,
    COMMAND.takeWill,
    COMMAND.claimWill,
    COMMAND.endSession,
    COMMAND.subscribe,
    COMMAND.unsubscribe,
    COMMAND.parkSubscriptions,
  ]
  readonly #keys: GroupKeys
  readonly #ordinal: number
  readonly #groupCount: number

  /** Uids encode `ordinal`, which makes them unique across groups. `groupCount` is the initial number of data groups. */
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
    if (command.kind === 'open' || command.kind === 'reserve') reads.key(this.#keys.sessionCounter)
    // Closing a persistent session leaves its subscriptions alone. Skip the scan, which would delay every command of the group.
    if (command.kind === 'open' || command.kind === 'end' || (command.kind === 'close' && command.expirySeconds === 0)) {
      reads.items(this.#keys.subscriptions(command.key), { key: recordKey, itemsOf: subscriptionItems })
    }
    // The index needs the previous value of a subscription to count it.
    for (const filter of filtersOf(command)) reads.key(Buffer.concat([this.#keys.subscriptions(command.key), filter]))
  }

  apply(command: SessionCommand, view: StateView): unknown {
    const recordKey = this.#keys.session(command.key)
    const bytes = view.get(recordKey)
    const stored = bytes === undefined ? undefined : decodeSession(bytes)
    switch (command.kind) {
      case 'open':
        return this.#open(command, recordKey, stored, view)
      case 'reserve':
        return this.#takeEpochs(command.count, view)
      case 'store':
        if (stored !== undefined) return FENCED
        view.put(recordKey, encodeSession(command.session))
        return DONE
      case 'close':
        return this.#close(command, recordKey, stored, view)
      case 'takeWill':
        return this.#takeWill(command, recordKey, stored, view)
      case 'claimWill':
        return this.#claimWill(command, recordKey, stored, view)
      case 'end':
        return this.#end(command, recordKey, stored, view)
      case 'subscribe':
        return this.#subscribe(command, recordKey, stored, view)
      case 'unsubscribe':
        return this.#unsubscribe(command, stored, view)
      case 'park':
        return this.#park(command, stored, view)
      default:
        return assertNever(command)
    }
  }

  #open(
    command: OpenCommand,
    recordKey: Buffer,
    previous: StoredSession | undefined,
    view: StateView,
  ): OpenReply | ForeignSession | OutdatedOpen {
    const foreign = foreignUser(command, previous)
    if (foreign !== undefined) return { foreign }
    if (previous !== undefined && isOutdated(command, previous)) return OUTDATED
    const epoch = this.#takeEpochs(1, view)
    const subscriptions = this.#keys.subscriptions(command.key)
    const present = !command.cleanStart && previous !== undefined && isResumable(previous, command.nowMs)
    if (!present) view.deleteItems(subscriptions)
    const resumed = present ? view.items(subscriptions) : []
    const session: StoredSession = {
      uid: present ? previous.uid : uidOfFirstEpoch(epoch, this.#ordinal, this.#groupCount),
      epoch: epoch,
      owner: command.owner,
      expirySeconds: command.expirySeconds,
      disconnectedAtMs: 0,
      subscribed: present && previous.subscribed,
      will: command.will,
      user: command.claim?.user,
      ...willQueueOf(previous === undefined ? [] : pendingWillsAfter(command, previous, present)),
      ...(isHeld(command, previous, resumed) && { holder: command.owner }),
    }
    view.put(recordKey, encodeSession(session))
    for (const value of resumed)
      if (isParked(value)) view.putItem(subscriptions, Buffer.from(decodeSubscription(value).filter), withParked(value, false))
    return { session, present, previous, subscriptions: resumed }
  }

  /** Returns the first one. */
  #takeEpochs(count: number, view: StateView): number {
    const last = decodeCount(view.get(this.#keys.sessionCounter))
    view.put(this.#keys.sessionCounter, encodeCount(last + count))
    return last + 1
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
    storeOrDelete({ ...closed, subscribed: false }, recordKey, view)
    return { kind: 'done', ended: stored }
  }

  #takeWill(command: TakeWillCommand, recordKey: Buffer, stored: StoredSession | undefined, view: StateView): Buffer | undefined {
    if (stored === undefined) return undefined
    const pending = pendingWillsOf(stored)
    const taken = pending.find((due) => matchesEpoch(due, command))
    if (taken !== undefined) {
      storeOrDelete({ ...stored, laterWills: undefined, ...willQueueOf(pending.filter((due) => due !== taken)) }, recordKey, view)
      return taken.will
    }
    const { will } = stored
    if (!matchesEpoch(stored, command) || will === undefined) return undefined
    storeOrDelete({ ...stored, will: undefined }, recordKey, view)
    return will
  }

  #claimWill(command: ClaimWillCommand, recordKey: Buffer, stored: StoredSession | undefined, view: StateView): number | undefined {
    if (stored === undefined) return undefined
    const pending = pendingWillsOf(stored)
    const holder = [...pending, stored].find((one) => matchesEpoch(one, command))
    if (holder?.will === undefined) return undefined
    const { claims = 0, ...unclaimed } = decodeWill(holder.will)
    if (claims !== command.claims) return claims
    const will = encodeWill({ ...unclaimed, claims: claims + 1 })
    const change = holder === stored ? { will } : willQueueOf(pending.map((due) => (due === holder ? { ...due, will } : due)))
    view.put(recordKey, encodeSession({ ...stored, ...change }))
    return claims
  }

  #end(command: EndCommand, recordKey: Buffer, stored: StoredSession | undefined, view: StateView): CloseReply {
    if (stored === undefined) return DONE_NONE_ENDED
    if (!matchesEpoch(stored, command)) return FENCED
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

  #park(command: ParkCommand, stored: StoredSession | undefined, view: StateView): WriteReply {
    if (stored === undefined || stored.owner !== undefined || isFenced(stored, command.epoch)) return FENCED
    const collection = this.#keys.subscriptions(command.key)
    for (const filter of command.filters) {
      const value = isSharedFilter(filter) ? view.get(Buffer.concat([collection, filter])) : undefined
      if (value !== undefined) view.putItem(collection, filter, withParked(value, true))
    }
    return DONE
  }
}

const NONE: readonly Buffer[] = Object.freeze([])

function filtersOf(command: SessionCommand): readonly Buffer[] {
  if (command.kind === 'subscribe') return command.subscriptions.map(({ filter }) => filter)
  return 'filters' in command ? command.filters : NONE
}

/** Whether the broker has planned the open for another state of the session. A client's own clean start needs no memory state. */
function isOutdated({ memory, cleanStart, seenEpoch }: OpenCommand, { holder, epoch }: StoredSession): boolean {
  if (seenEpoch !== undefined && seenEpoch !== epoch) return true
  const expected = memory?.previousEpoch ?? 0
  return expected === 0 ? holder !== undefined && !cleanStart : expected !== epoch
}

/** The groups of a session on disk keep a backlog for it, which they would not keep for a memory session. */
const isHeld = ({ memory }: OpenCommand, previous: StoredSession | undefined, resumed: readonly Buffer[]): boolean =>
  memory?.holds === true &&
  (previous?.holder !== undefined || !resumed.some((value) => isSharedFilter(Buffer.from(decodeSubscription(value).filter))))

/** Avoids a scan for new sessions and for sessions whose subscriptions exist only in their broker. */
const subscriptionItems = (record: Buffer | undefined): readonly Buffer[] | 'scan' =>
  record !== undefined && decodeSession(record).subscribed ? 'scan' : NONE

/** Stores the session, or deletes it if it has ended and no will message is pending. */
function storeOrDelete(session: StoredSession, recordKey: Buffer, view: StateView): void {
  if (hasEnded(session) && session.will === undefined && session.pendingWill === undefined) view.delete(recordKey)
  else view.put(recordKey, encodeSession(session))
}

/**
 * Adds the will message that this open makes due. A takeover ends the previous connection, and ending the session cancels any will delay
 * [MQTT-3.1.2-8]. Behind a full queue, that connection was either never accepted, or has the same will message as the one before it.
 */
function pendingWillsAfter(
  { claim, queuesWills = false, nowMs }: OpenCommand,
  previous: StoredSession,
  present: boolean,
): readonly StoredPendingWill[] {
  const pending = pendingWillsOf(previous)
  const { uid, epoch, will, owner, disconnectedAtMs } = previous
  // Commands from earlier releases leave the will message to the broker that opens the session.
  if (claim === undefined || will === undefined) return pending
  const own = decodeWill(will)
  const hasElapsed = queuesWills && owner === undefined && disconnectedAtMs + own.delaySeconds * 1000 <= nowMs
  if (present && own.delaySeconds > 0 && !hasElapsed && own.claims === undefined) return pending
  const earlier = pending.map((due) => decodeWill(due.will))
  const last = earlier.at(-1)
  const isAdded = last === undefined || (queuesWills && !isWillQueueFull(earlier) && !isSameWill(last, own))
  return isAdded ? [...pending, { uid, epoch, will }] : pending
}

type EpochRef = Pick<StoredSession, 'uid' | 'epoch'>

const matchesEpoch = (session: EpochRef, { uid, epoch }: EpochRef): boolean => session.uid === uid && session.epoch === epoch

/** An ended session is stored only for its pending will message. */
const hasEnded = (session: StoredSession): boolean => session.owner === undefined && session.expirySeconds === 0

const isFenced = (session: StoredSession, epoch: number): boolean => session.epoch !== epoch || hasEnded(session)

/** Returns the session's user if the command may not take the session over. Ended and expired sessions belong to nobody. */
function foreignUser({ claim, nowMs }: OpenCommand, previous: StoredSession | undefined): SessionUser | undefined {
  const holder = previous?.user
  if (claim === undefined || previous === undefined || holder === undefined) return undefined
  if (previous.owner === undefined && !isResumable(previous, nowMs)) return undefined
  return holder.userName === claim.user?.userName || holder.userName === claim.insteadOf ? undefined : holder
}

/** Whether the session is persistent and has not expired. */
function isResumable(session: StoredSession, nowMs: number): boolean {
  if (session.expirySeconds === 0) return false
  if (session.owner !== undefined || session.expirySeconds === EXPIRY_NEVER) return true
  return session.disconnectedAtMs + session.expirySeconds * 1000 > nowMs
}
