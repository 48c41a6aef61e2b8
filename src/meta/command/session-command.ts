// SPDX-License-Identifier: Apache-2.0
// Encoding and reply types of the MQTT session commands.

import { assert } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { CloseSessionRequest, ForeignSession, MemoryOpen, OpenSessionRequest, SessionClaim } from '#contract/client/meta-client'
import type { BrokerIdentity, ExpirySeconds, SessionKey, Subscription } from '#contract/record/session'
import { FieldReader } from '../codec/field-reader.ts'
import { FieldWriter } from '../codec/field-writer.ts'
import {
  decodeSession,
  encodeSession,
  encodeSubscription,
  encodeWill,
  readOwner,
  readUser,
  type StoredSession,
  writeOwner,
  writeUser,
} from '../codec/session-codec.ts'
import { COMMAND, type Command } from './command.ts'

const VERSION = 1
/** A uid that is never assigned. */
export const UID_NONE = 0

export interface OpenCommand {
  readonly kind: 'open'
  readonly key: SessionKey
  readonly owner: BrokerIdentity
  readonly cleanStart: boolean
  readonly expirySeconds: ExpirySeconds
  readonly nowMs: number
  readonly will: Buffer | undefined
  /** Undefined skips the check of the session's user: for shared subscriptions and for commands from earlier releases. */
  readonly claim: SessionClaim | undefined
  readonly memory?: MemoryOpen
  readonly queuesWills?: boolean
  readonly seenEpoch?: number
}

export interface CloseCommand {
  readonly kind: 'close'
  readonly key: SessionKey
  readonly epoch: number
  readonly nowMs: number
  readonly expirySeconds: ExpirySeconds
  readonly keepWill: boolean
}

export interface TakeWillCommand {
  readonly kind: 'takeWill'
  readonly key: SessionKey
  readonly uid: number
  readonly epoch: number
}

export interface ClaimWillCommand extends Omit<TakeWillCommand, 'kind'> {
  readonly kind: 'claimWill'
  readonly claims: number
}

export interface EndCommand {
  readonly kind: 'end'
  readonly key: SessionKey
  readonly uid: number
  readonly epoch: number
}

export interface SubscribeCommand {
  readonly kind: 'subscribe'
  readonly key: SessionKey
  readonly epoch: number
  readonly subscriptions: readonly { readonly filter: Buffer; readonly value: Buffer }[]
}

export interface UnsubscribeCommand {
  readonly kind: 'unsubscribe'
  readonly key: SessionKey
  readonly epoch: number
  readonly filters: readonly Buffer[]
}

export interface ParkCommand extends Omit<UnsubscribeCommand, 'kind'> {
  readonly kind: 'park'
}

export interface ReserveCommand {
  readonly kind: 'reserve'
  /** Only routes the command. */
  readonly key: SessionKey
  readonly count: number
}

export interface StoreCommand {
  readonly kind: 'store'
  readonly key: SessionKey
  readonly session: StoredSession
}

export type SessionCommand =
  | ReserveCommand
  | StoreCommand
  | OpenCommand
  | CloseCommand
  | TakeWillCommand
  | ClaimWillCommand
  | EndCommand
  | SubscribeCommand
  | UnsubscribeCommand
  | ParkCommand

export interface OpenReply {
  readonly session: StoredSession
  readonly present: boolean
  readonly previous: StoredSession | undefined
  /** Encoded, in the order of their filters. */
  readonly subscriptions: readonly Buffer[]
}

/** The session is not in the epoch that the command expects. Nothing was changed. */
export interface OutdatedOpen {
  readonly outdated: true
}

/** `ended` is the session's last state if the command ended it. */
export type CloseReply = { readonly kind: 'done'; readonly ended: StoredSession | undefined } | { readonly kind: 'fenced' }
export type WriteReply = { readonly kind: 'done' } | { readonly kind: 'fenced' }

export const openSession = (request: OpenSessionRequest): Command<OpenReply> => ({
  type: COMMAND.openSession,
  body: writeOpen(request).take(),
})

export function openOwnSession(
  request: OpenSessionRequest,
  { user, insteadOf }: SessionClaim,
): Command<OpenReply | ForeignSession | OutdatedOpen> {
  const writer = writeOpen(request).flag(user !== undefined)
  if (user !== undefined) writeUser(writer, user)
  writer.flag(insteadOf !== undefined)
  if (insteadOf !== undefined) writer.text(insteadOf)
  // Optional, so that other opens stay readable for earlier releases.
  const { memory, queuesWills = false, seenEpoch } = request
  if (memory !== undefined || seenEpoch !== undefined) writer.flag(memory?.holds ?? false).uint64(memory?.previousEpoch ?? 0)
  if (queuesWills || seenEpoch !== undefined) writer.flag(queuesWills)
  if (seenEpoch !== undefined) writer.uint64(seenEpoch)
  return { type: COMMAND.openOwnSession, body: writer.take() }
}

function writeOpen(request: OpenSessionRequest): FieldWriter {
  const writer = writerFor(request).flag(request.cleanStart).uint32(request.expirySeconds).uint64(request.nowMs)
  writeOwner(writer, request.owner)
  return writer.optionalBlob(request.will === undefined ? undefined : encodeWill(request.will))
}

/** The reply is the first of `count` epochs that no open will take. */
export const reserveEpochs = (key: SessionKey, count: number): Command<number> => ({
  type: COMMAND.reserveEpochs,
  body: writerFor(key).uint32(count).take(),
})

/** Stores a session that was opened with a reserved epoch. It is fenced if the client has another one. */
export const storeSession = (key: SessionKey, session: StoredSession): Command<WriteReply> => ({
  type: COMMAND.storeSession,
  body: writerFor(key).blob(encodeSession(session)).take(),
})

export function closeSession(request: CloseSessionRequest): Command<CloseReply> {
  const writer = writerFor(request).uint64(request.epoch).uint64(request.nowMs)
  return { type: COMMAND.closeSession, body: writer.uint32(request.expirySeconds).flag(request.keepWill).take() }
}

export const takeWill = (key: SessionKey, uid: number, epoch: number): Command<Buffer | undefined> => ({
  type: COMMAND.takeWill,
  body: writerFor(key).uint64(uid).uint64(epoch).take(),
})

export const claimWill = (key: SessionKey, uid: number, epoch: number, claims: number): Command<number | undefined> => ({
  type: COMMAND.claimWill,
  body: writerFor(key).uint64(uid).uint64(epoch).uint32(claims).take(),
})

export const endSession = (key: SessionKey, uid: number, epoch: number): Command<CloseReply> => ({
  type: COMMAND.endSession,
  body: writerFor(key).uint64(uid).uint64(epoch).take(),
})

export function subscribe(key: SessionKey, epoch: number, subscriptions: readonly Subscription[]): Command<WriteReply> {
  const writer = writerFor(key).uint64(epoch).uint32(subscriptions.length)
  for (const subscription of subscriptions) writer.text(subscription.filter).blob(encodeSubscription(subscription))
  return { type: COMMAND.subscribe, body: writer.take() }
}

export const unsubscribe = (key: SessionKey, epoch: number, filters: readonly string[]): Command<WriteReply> => ({
  type: COMMAND.unsubscribe,
  body: encodeFilters(key, epoch, filters),
})

export const parkSubscriptions = (key: SessionKey, epoch: number, filters: readonly string[]): Command<WriteReply> => ({
  type: COMMAND.parkSubscriptions,
  body: encodeFilters(key, epoch, filters),
})

function encodeFilters(key: SessionKey, epoch: number, filters: readonly string[]): Buffer {
  const writer = writerFor(key).uint64(epoch).uint32(filters.length)
  for (const filter of filters) writer.text(filter)
  return writer.take()
}

export function decodeSessionCommand(type: number, body: Buffer): SessionCommand {
  const reader = new FieldReader(body, VERSION, 'a session command')
  const key = { tenant: reader.text(), clientId: reader.text() }
  const command = decodeFields(type, key, reader)
  reader.end()
  return command
}

function decodeFields(type: number, key: SessionKey, reader: FieldReader): SessionCommand {
  switch (type) {
    case COMMAND.openSession:
      return decodeOpen(key, reader)
    case COMMAND.openOwnSession: {
      const open = decodeOpen(key, reader)
      const user = reader.flag() ? readUser(reader) : undefined
      const claim = { user, insteadOf: reader.flag() ? reader.text() : undefined }
      // The first two optional parts differ in length, and the third comes only after both.
      const memory = reader.remaining > 1 && { memory: { holds: reader.flag(), previousEpoch: reader.uint64() } }
      const queuesWills = reader.remaining > 0 && { queuesWills: reader.flag() }
      return { ...open, claim, ...memory, ...queuesWills, ...(reader.remaining > 0 && { seenEpoch: reader.uint64() }) }
    }
    case COMMAND.reserveEpochs:
      return { kind: 'reserve', key, count: reader.uint32() }
    case COMMAND.storeSession:
      return { kind: 'store', key, session: decodeSession(reader.blob()) }
    case COMMAND.closeSession: {
      const [epoch, nowMs] = [reader.uint64(), reader.uint64()]
      return { kind: 'close', key, epoch, nowMs, expirySeconds: reader.uint32(), keepWill: reader.flag() }
    }
    case COMMAND.takeWill:
      return { kind: 'takeWill', key, uid: reader.uint64(), epoch: reader.uint64() }
    case COMMAND.claimWill:
      return { kind: 'claimWill', key, uid: reader.uint64(), epoch: reader.uint64(), claims: reader.uint32() }
    case COMMAND.endSession:
      return { kind: 'end', key, uid: reader.uint64(), epoch: reader.uint64() }
    case COMMAND.subscribe: {
      const epoch = reader.uint64()
      const subscriptions: { filter: Buffer; value: Buffer }[] = []
      for (let left = reader.uint32(); left > 0; left--) subscriptions.push({ filter: reader.blob(), value: reader.blob() })
      return { kind: 'subscribe', key, epoch, subscriptions }
    }
    default: {
      assert(type === COMMAND.unsubscribe || type === COMMAND.parkSubscriptions, 'only session commands come here')
      const epoch = reader.uint64()
      const filters: Buffer[] = []
      for (let left = reader.uint32(); left > 0; left--) filters.push(reader.blob())
      return { kind: type === COMMAND.unsubscribe ? 'unsubscribe' : 'park', key, epoch, filters }
    }
  }
}

function decodeOpen(key: SessionKey, reader: FieldReader): OpenCommand {
  const cleanStart = reader.flag()
  const expirySeconds = reader.uint32()
  const nowMs = reader.uint64()
  const owner = readOwner(reader)
  if (owner === undefined) throw new PlatformError(ERROR_CODES.dataDamaged, 'a command opens a session without an owner')
  return { kind: 'open', key, owner, cleanStart, expirySeconds, nowMs, will: reader.optionalBlob(), claim: undefined }
}

const writerFor = (key: SessionKey): FieldWriter => new FieldWriter(VERSION).text(key.tenant).text(key.clientId)
