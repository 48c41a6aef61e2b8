// SPDX-License-Identifier: Apache-2.0
// Converts handshakes, Raft frames and snapshot parts to and from the messages of peer.proto. Decoders throw `invalid`.

import { crc32c } from '#base/binary/crc32c'
import { byteCountOf, copiedCountOf, type Gathered, GatherWriter } from '#base/binary/gathered'
import { varintBytes, writeVarint } from '#base/binary/varint'
import * as proto from '#contract/proto/generated/peer'
import { malformed } from '#contract/proto/message-codec'
import { DISK_ORIGINS, type DiskEvidence } from '../trust/disk-evidence.ts'
import type { ProtocolRange } from './protocol-version.ts'

/** The identity that each side sends in the handshake. */
export interface Hello {
  readonly protocol: ProtocolRange
  readonly cluster: string
  readonly node: number
  readonly disk: string
  readonly boot: number
  /** The node that the sender expects at the other end. */
  readonly peer: number
  readonly nonce: Buffer
  /** The sender is a CLI command that uses the node's configuration. */
  readonly isOperator: boolean
  /** The advertised 'host:port'; '' if there is none. */
  readonly address: string
  /** Settings that must be equal on all nodes. Empty for CLI commands. */
  readonly numbers: ReadonlyMap<string, number>
  /** Absent for a release that sends none. */
  readonly evidence?: DiskEvidence
  /** 0 from releases before 0.2.0, and from the commands of 0.2.0. */
  readonly programVersion: number
}

export interface SignedHello {
  readonly hello: Buffer
  readonly seal: Buffer
}

export type SnapshotPart =
  | { readonly kind: 'header'; readonly header: Buffer }
  | { readonly kind: 'chunk'; readonly data: Buffer }
  | { readonly kind: 'end'; readonly size: number; readonly digest: Buffer }

/** The tag of `Frames.frame`: field 1, length-delimited. */
const FRAME_TAG = 0x0a

/** Encodes a `Frames` message. Written by hand because protobufjs would copy every frame; large ones are passed by reference here. */
export function encodeFrames(frames: readonly Gathered[]): Gathered {
  let smallBytes = 0
  for (const frame of frames) smallBytes += 1 + varintBytes(byteCountOf(frame)) + copiedCountOf(frame)
  const writer = new GatherWriter(smallBytes)
  for (const frame of frames) {
    writer.small[writer.at] = FRAME_TAG
    writer.at = writeVarint(writer.small, byteCountOf(frame), writer.at + 1)
    writer.add(frame)
  }
  return writer.finish()
}

/** Returns views into the message. */
export const decodeFrames = (message: Buffer): readonly Buffer[] => proto.Frames.decode(message).frame

export const encodeHello = ({ protocol, isOperator, numbers, evidence, ...identity }: Hello): Buffer =>
  proto.Hello.encode({
    ...identity,
    protocol: protocol.min,
    protocolMax: protocol.max,
    operator: isOperator,
    numbers: Array.from(numbers, ([key, value]) => ({ key, value })),
    evidence: evidence && evidenceToProto(evidence),
  })

export function decodeHello(message: Buffer): Hello {
  const { protocol, protocolMax, operator, numbers, evidence, ...identity } = proto.Hello.decode(message)
  return {
    ...identity,
    // Releases without version ranges support exactly one version.
    protocol: { min: protocol, max: Math.max(protocol, protocolMax) },
    isOperator: operator,
    numbers: new Map(numbers.map(({ key, value }) => [key, value])),
    ...(evidence && { evidence: evidenceFromProto(evidence) }),
  }
}

const evidenceToProto = ({ origin, record, ...sender }: DiskEvidence): proto.DiskEvidence => ({
  ...sender,
  origin: DISK_ORIGINS.indexOf(origin),
  peerGeneration: record.generation,
  peerDisk: record.disk,
  peerBoot: record.boot,
  ownBoot: record.ownBoot,
})

const evidenceFromProto = ({ origin, peerGeneration, peerDisk, peerBoot, ownBoot, ...sender }: proto.DiskEvidence): DiskEvidence => ({
  ...sender,
  origin: DISK_ORIGINS[origin] ?? 'member',
  record: { generation: peerGeneration, disk: peerDisk, boot: peerBoot, ownBoot },
})

export const encodeSignedHello = (signed: SignedHello): Buffer => proto.Sealed.encode(signed)

export function decodeSignedHello(message: Buffer): SignedHello {
  const { hello, seal } = proto.Sealed.decode(message)
  if (hello === undefined || seal === undefined) throw malformed('the handshake reply lacks its hello or signature')
  return { hello, seal }
}

export const encodeSnapshotHeader = (header: Buffer): Buffer => proto.SnapshotPart.encode({ header })

export const encodeSnapshotChunk = (data: Buffer): Buffer => proto.SnapshotPart.encode({ chunk: { data, crc: crc32c(data) } })

export const encodeSnapshotEnd = (size: number, digest: Buffer): Buffer => proto.SnapshotPart.encode({ end: { size, digest } })

/** Verifies a chunk's CRC and returns its data as a view into the message. */
export function decodeSnapshotPart(message: Buffer): SnapshotPart {
  const { header, chunk, end } = proto.SnapshotPart.decode(message)
  if (header && !chunk && !end) return { kind: 'header', header }
  if (end && !header && !chunk) return { kind: 'end', ...end }
  if (!chunk || header || end) throw malformed('a snapshot part must be exactly one of header, chunk and end')
  if (chunk.crc !== crc32c(chunk.data)) throw malformed('checksum mismatch in a snapshot chunk')
  return { kind: 'chunk', data: chunk.data }
}
