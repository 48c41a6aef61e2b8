// SPDX-License-Identifier: Apache-2.0
// The wire format of Raft messages. Sender and receiver are omitted: the transport knows both, so a node cannot speak for another.
//
// frame    := version u8 | message*
// message  := kind u8 | group uint | fields of the kind, in the order in which they are written below
//             (a node heartbeat and its response have their session in place of the group, and disk messages their latency)
// snapshot := version u8 | group uint | offer
// Kind numbers are never reused. Adding or reordering fields needs a new version.

import { assertNever } from '#base/assert'
import { ByteReader } from '#base/binary/byte-reader'
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { AppendResponse, ConfState, Entry, EntryKind, Message, NodeId, SnapshotOffer } from '../core/message.ts'
import {
  type ConsensusMessage,
  type FrameMessage,
  isDiskMessage,
  isNodeMessage,
  type NodeHeartbeat,
  type PeerRefusal,
  type ProposeResponse,
  type ReadResponse,
  type SnapshotHeader,
} from './peer-message.ts'
import { WireCounter, type WireSink, WireWriter } from './wire-bytes.ts'

const VERSION = 1

const KIND = Object.freeze({
  voteRequest: 1,
  voteResponse: 2,
  appendRequest: 3,
  appendResponse: 4,
  heartbeatRequest: 5,
  heartbeatResponse: 6,
  snapshotOffer: 7,
  timeoutNow: 8,
  preVoteRequest: 9,
  preVoteResponse: 10,
  logLost: 11,
  proposeRequest: 32,
  proposeResponse: 33,
  readRequest: 34,
  readResponse: 35,
  stateHash: 36,
  nodeHeartbeat: 37,
  nodeHeartbeatResponse: 38,
  slowDisk: 39,
  diskLatency: 40,
} satisfies Record<Message['kind'] | Exclude<FrameMessage['kind'], 'consensus'>, number>)

/** Indexed by their wire value. */
const ENTRY_KINDS: readonly EntryKind[] = ['empty', 'normal', 'conf']
const REFUSALS: readonly PeerRefusal[] = ['notLeader', 'overLimit', 'stopping']

/** The wire value of success. Refusals start at 1. */
const DONE = 0

export function encodeFrame(messages: readonly FrameMessage[]): Gathered {
  return encode((sink) => {
    sink.uint8(VERSION)
    for (const message of messages) putPeerMessage(sink, message)
  })
}

/** Throws `invalid` for a malformed frame and `dataVersion` for a newer one. Entry data are slices of the frame. */
export function decodeFrame(frame: Buffer, from: NodeId, to: NodeId): readonly FrameMessage[] {
  const reader = openFrame(frame)
  const messages: FrameMessage[] = []
  while (reader.remaining > 0) messages.push(takePeerMessage(reader, from, to))
  return messages
}

export function encodeSnapshotHeader({ group, offer }: SnapshotHeader): Buffer {
  const header = encode((sink) => {
    sink.uint8(VERSION)
    sink.varint(group)
    sink.varint(offer.term)
    putOffer(sink, offer)
  })
  return asOneBuffer(header)
}

/** Throws as `decodeFrame` does. */
export function decodeSnapshotHeader(header: Buffer, from: NodeId, to: NodeId): SnapshotHeader {
  const reader = openFrame(header)
  const group = reader.varint()
  const offer = takeOffer(reader, { from, to, term: reader.varint() })
  reader.end()
  return { group, offer }
}

function encode(put: (sink: WireSink) => void): Gathered {
  const counter = new WireCounter()
  put(counter)
  const writer = new WireWriter(counter.size)
  put(writer)
  return writer.finish()
}

function openFrame(frame: Buffer): ByteReader {
  const reader = new ByteReader(frame, malformed)
  const version = reader.uint8()
  if (version === VERSION) return reader
  throw new PlatformError(ERROR_CODES.dataVersion, `another node sends frames of version ${version}, this one reads version ${VERSION}`, {
    detail: { version },
  })
}

function putPeerMessage(sink: WireSink, peerMessage: FrameMessage): void {
  sink.uint8(peerMessage.kind === 'consensus' ? KIND[peerMessage.message.kind] : KIND[peerMessage.kind])
  if (isDiskMessage(peerMessage)) {
    sink.varint(peerMessage.latencyMs)
    return
  }
  sink.varint(isNodeMessage(peerMessage) ? peerMessage.session : peerMessage.group)
  switch (peerMessage.kind) {
    case 'consensus':
      putMessage(sink, peerMessage.message)
      return
    case 'proposeRequest':
      sink.varint(peerMessage.request)
      sink.varBytes(peerMessage.data)
      return
    case 'proposeResponse':
      sink.varint(peerMessage.request)
      putProposeOutcome(sink, peerMessage.outcome)
      return
    case 'readRequest':
      sink.varint(peerMessage.request)
      return
    case 'readResponse':
      sink.varint(peerMessage.request)
      putReadOutcome(sink, peerMessage.outcome)
      return
    case 'stateHash':
      sink.varint(peerMessage.index)
      sink.uint32(peerMessage.hash)
      return
    case 'nodeHeartbeat':
      putNodeHeartbeat(sink, peerMessage)
      return
    case 'nodeHeartbeatResponse':
      sink.varint(peerMessage.version)
      return
    default:
      assertNever(peerMessage)
  }
}

function takePeerMessage(reader: ByteReader, from: NodeId, to: NodeId): FrameMessage {
  const kind = reader.uint8()
  if (kind === KIND.nodeHeartbeat) return takeNodeHeartbeat(reader)
  if (kind === KIND.nodeHeartbeatResponse) return { kind: 'nodeHeartbeatResponse', session: reader.varint(), version: reader.varint() }
  if (kind === KIND.slowDisk) return { kind: 'slowDisk', latencyMs: reader.varint() }
  if (kind === KIND.diskLatency) return { kind: 'diskLatency', latencyMs: reader.varint() }
  const group = reader.varint()
  switch (kind) {
    case KIND.proposeRequest:
      return { kind: 'proposeRequest', group, request: reader.varint(), data: reader.varBytes() }
    case KIND.proposeResponse:
      return { kind: 'proposeResponse', group, request: reader.varint(), outcome: takeProposeOutcome(reader) }
    case KIND.readRequest:
      return { kind: 'readRequest', group, request: reader.varint() }
    case KIND.readResponse:
      return { kind: 'readResponse', group, request: reader.varint(), outcome: takeReadOutcome(reader) }
    case KIND.stateHash:
      return { kind: 'stateHash', group, index: reader.varint(), hash: reader.uint32() }
    default:
      return {
        kind: 'consensus',
        group,
        message: takeMessage(reader, kind, { from, to, term: reader.varint() }),
      } satisfies ConsensusMessage
  }
}

function putNodeHeartbeat(sink: WireSink, { base, version, added, removed }: NodeHeartbeat): void {
  sink.varint(base)
  sink.varint(version)
  sink.varint(added.length)
  for (const { group, term, commit } of added) {
    sink.varint(group)
    sink.varint(term)
    sink.varint(commit)
  }
  sink.varint(removed.length)
  for (const group of removed) sink.varint(group)
}

const takeNodeHeartbeat = (reader: ByteReader): NodeHeartbeat => ({
  kind: 'nodeHeartbeat',
  session: reader.varint(),
  base: reader.varint(),
  version: reader.varint(),
  added: reader.list(reader.varint(), () => ({ group: reader.varint(), term: reader.varint(), commit: reader.varint() })),
  removed: reader.list(reader.varint(), () => reader.varint()),
})

function putMessage(sink: WireSink, message: Message): void {
  sink.varint(message.term)
  switch (message.kind) {
    case 'preVoteRequest':
      sink.varint(message.lastIndex)
      sink.varint(message.lastTerm)
      return
    case 'preVoteResponse':
      sink.varint(message.commit)
      sink.varint(message.commitTerm)
      putBoolean(sink, message.granted)
      return
    case 'voteRequest':
      sink.varint(message.lastIndex)
      sink.varint(message.lastTerm)
      putBoolean(sink, message.transfer)
      return
    case 'voteResponse':
      putBoolean(sink, message.granted)
      return
    case 'appendRequest':
      sink.varint(message.previousIndex)
      sink.varint(message.previousTerm)
      sink.varint(message.commit)
      sink.varint(message.sequence)
      putEntries(sink, message.entries)
      return
    case 'appendResponse':
      putAppendResponse(sink, message)
      return
    case 'heartbeatRequest':
      sink.varint(message.commit)
      sink.varint(message.commitTerm)
      sink.varint(message.readRound)
      return
    case 'heartbeatResponse':
      sink.varint(message.readRound)
      return
    case 'snapshotOffer':
      putOffer(sink, message)
      return
    case 'timeoutNow':
      return
    case 'logLost':
      sink.varint(message.index)
      return
    default:
      assertNever(message)
  }
}

interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  readonly term: number
}

function takeMessage(reader: ByteReader, kind: number, { from, to, term }: Envelope): Message {
  switch (kind) {
    case KIND.preVoteRequest:
      return { kind: 'preVoteRequest', from, to, term, lastIndex: reader.varint(), lastTerm: reader.varint() }
    case KIND.preVoteResponse:
      return { kind: 'preVoteResponse', from, to, term, commit: reader.varint(), commitTerm: reader.varint(), granted: takeBoolean(reader) }
    case KIND.voteRequest:
      return { kind: 'voteRequest', from, to, term, lastIndex: reader.varint(), lastTerm: reader.varint(), transfer: takeBoolean(reader) }
    case KIND.voteResponse:
      return { kind: 'voteResponse', from, to, term, granted: takeBoolean(reader) }
    case KIND.appendRequest:
      return takeAppendRequest(reader, { from, to, term })
    case KIND.appendResponse:
      return takeAppendResponse(reader, { from, to, term })
    case KIND.heartbeatRequest:
      return { kind: 'heartbeatRequest', from, to, term, commit: reader.varint(), commitTerm: reader.varint(), readRound: reader.varint() }
    case KIND.heartbeatResponse:
      return { kind: 'heartbeatResponse', from, to, term, readRound: reader.varint() }
    case KIND.snapshotOffer:
      return takeOffer(reader, { from, to, term })
    case KIND.timeoutNow:
      return { kind: 'timeoutNow', from, to, term }
    case KIND.logLost:
      return { kind: 'logLost', from, to, term, index: reader.varint() }
    default:
      throw malformed(`holds a message of the unknown kind ${kind}`)
  }
}

function takeAppendRequest(reader: ByteReader, { from, to, term }: Envelope): Message {
  const previousIndex = reader.varint()
  const previousTerm = reader.varint()
  const commit = reader.varint()
  const sequence = reader.varint()
  const entries = takeEntries(reader, previousIndex)
  return { kind: 'appendRequest', from, to, term, previousIndex, previousTerm, entries, commit, sequence }
}

function putAppendResponse(sink: WireSink, { index, rejected, hintIndex, hintTerm, sequence }: AppendResponse): void {
  sink.varint(index)
  putBoolean(sink, rejected)
  sink.varint(hintIndex)
  sink.varint(hintTerm)
  sink.varint(sequence)
}

function takeAppendResponse(reader: ByteReader, { from, to, term }: Envelope): Message {
  const index = reader.varint()
  const rejected = takeBoolean(reader)
  const hintIndex = reader.varint()
  const hintTerm = reader.varint()
  return { kind: 'appendResponse', from, to, term, index, rejected, hintIndex, hintTerm, sequence: reader.varint() }
}

/** Indexes are implicit: they follow `previousIndex`. */
function putEntries(sink: WireSink, entries: readonly Entry[]): void {
  sink.varint(entries.length)
  for (const entry of entries) {
    sink.uint8(ENTRY_KINDS.indexOf(entry.kind))
    sink.varint(entry.term)
    sink.varBytes(entry.data)
  }
}

function takeEntries(reader: ByteReader, previousIndex: number): readonly Entry[] {
  let index = previousIndex
  return reader.list(reader.varint(), () => {
    index++
    return { index, kind: takeMember(reader, ENTRY_KINDS), term: reader.varint(), data: reader.varBytes() }
  })
}

function putOffer(sink: WireSink, { start, formatVersion }: SnapshotOffer): void {
  sink.varint(start.index)
  sink.varint(start.term)
  putConf(sink, start.conf)
  sink.varint(formatVersion)
}

function takeOffer(reader: ByteReader, { from, to, term }: Envelope): SnapshotOffer {
  const start = { index: reader.varint(), term: reader.varint(), conf: takeConf(reader) }
  return { kind: 'snapshotOffer', from, to, term, start, formatVersion: reader.varint() }
}

function putConf(sink: WireSink, { voters, learners, outgoing, learnersNext }: ConfState): void {
  for (const nodes of [voters, learners, outgoing, learnersNext]) {
    sink.varint(nodes.length)
    for (const node of nodes) sink.varint(node)
  }
}

function takeConf(reader: ByteReader): ConfState {
  const nodes = (): readonly NodeId[] => reader.list(reader.varint(), () => reader.varint())
  return { voters: nodes(), learners: nodes(), outgoing: nodes(), learnersNext: nodes() }
}

function putProposeOutcome(sink: WireSink, outcome: ProposeResponse['outcome']): void {
  if (outcome.kind === 'refused') {
    sink.uint8(DONE + 1 + REFUSALS.indexOf(outcome.reason))
    return
  }
  sink.uint8(DONE)
  sink.varint(outcome.index)
  sink.varint(outcome.term)
}

function takeProposeOutcome(reader: ByteReader): ProposeResponse['outcome'] {
  const reason = takeRefusal(reader)
  return reason === undefined ? { kind: 'appended', index: reader.varint(), term: reader.varint() } : { kind: 'refused', reason }
}

function putReadOutcome(sink: WireSink, outcome: ReadResponse['outcome']): void {
  if (outcome.kind === 'refused') {
    sink.uint8(DONE + 1 + REFUSALS.indexOf(outcome.reason))
    return
  }
  sink.uint8(DONE)
  sink.varint(outcome.index)
}

function takeReadOutcome(reader: ByteReader): ReadResponse['outcome'] {
  const reason = takeRefusal(reader)
  return reason === undefined ? { kind: 'readable', index: reader.varint() } : { kind: 'refused', reason }
}

/** Undefined for success. */
const takeRefusal = (reader: ByteReader): PeerRefusal | undefined => takeMember(reader, [undefined, ...REFUSALS])

function takeMember<T>(reader: ByteReader, members: readonly T[]): T {
  const at = reader.uint8()
  if (at >= members.length) throw malformed(`holds ${at} where only ${members.length} values are known`)
  return members[at] as T
}

const putBoolean = (sink: WireSink, value: boolean): void => sink.uint8(value ? 1 : 0)

const takeBoolean = (reader: ByteReader): boolean => takeMember(reader, [false, true])

const malformed = (reason: string): PlatformError =>
  new PlatformError(ERROR_CODES.invalid, `a frame of another node cannot be read: it ${reason}`)
