// SPDX-License-Identifier: Apache-2.0
// Generated from peer.proto by `npm run proto`. Do not edit.
// biome-ignore-all format: two generated lines per message
import { ProtoFile } from '../message-codec.ts'

const file = new ProtoFile()

export interface Hello { readonly protocol: number; readonly cluster: string; readonly node: number; readonly disk: string; readonly boot: number; readonly peer: number; readonly nonce: Buffer; readonly protocolMax: number; readonly operator: boolean; readonly address: string; readonly numbers: readonly SharedNumber[]; readonly evidence: DiskEvidence | undefined; readonly programVersion: number }
export const Hello = file.define<Hello>('Hello', { protocol: {"id":1,"type":"uint32"}, cluster: {"id":2,"type":"string"}, node: {"id":3,"type":"uint32"}, disk: {"id":4,"type":"string"}, boot: {"id":5,"type":"uint64"}, peer: {"id":6,"type":"uint32"}, nonce: {"id":7,"type":"bytes"}, protocolMax: {"id":8,"type":"uint32"}, operator: {"id":9,"type":"bool"}, address: {"id":10,"type":"string"}, numbers: {"id":11,"type":"SharedNumber","rule":"repeated"}, evidence: {"id":12,"type":"DiskEvidence","options":{"has_presence":true}}, programVersion: {"id":13,"type":"uint32"} })
export interface DiskEvidence { readonly clusterId: string; readonly generation: number; readonly origin: number; readonly hasQuorum: boolean; readonly peerGeneration: number; readonly peerDisk: string; readonly peerBoot: number; readonly ownBoot: number }
export const DiskEvidence = file.define<DiskEvidence>('DiskEvidence', { clusterId: {"id":1,"type":"string"}, generation: {"id":2,"type":"uint32"}, origin: {"id":3,"type":"uint32"}, hasQuorum: {"id":4,"type":"bool"}, peerGeneration: {"id":5,"type":"uint32"}, peerDisk: {"id":6,"type":"string"}, peerBoot: {"id":7,"type":"uint64"}, ownBoot: {"id":8,"type":"uint64"} })
export interface SharedNumber { readonly key: string; readonly value: number }
export const SharedNumber = file.define<SharedNumber>('SharedNumber', { key: {"id":1,"type":"string"}, value: {"id":2,"type":"uint32"} })
export interface Sealed { readonly hello: Buffer | undefined; readonly seal: Buffer | undefined }
export const Sealed = file.define<Sealed>('Sealed', { hello: {"id":1,"type":"bytes","options":{"has_presence":true}}, seal: {"id":2,"type":"bytes","options":{"has_presence":true}} })
export interface Frames { readonly frame: readonly Buffer[] }
export const Frames = file.define<Frames>('Frames', { frame: {"id":1,"type":"bytes","rule":"repeated"} })
export interface SnapshotPart { readonly header: Buffer | undefined; readonly chunk: SnapshotChunk | undefined; readonly end: SnapshotEnd | undefined }
export const SnapshotPart = file.define<SnapshotPart>('SnapshotPart', { header: {"id":1,"type":"bytes","options":{"has_presence":true}}, chunk: {"id":2,"type":"SnapshotChunk","options":{"has_presence":true}}, end: {"id":3,"type":"SnapshotEnd","options":{"has_presence":true}} })
export interface SnapshotChunk { readonly data: Buffer; readonly crc: number }
export const SnapshotChunk = file.define<SnapshotChunk>('SnapshotChunk', { data: {"id":1,"type":"bytes"}, crc: {"id":2,"type":"fixed32"} })
export interface SnapshotEnd { readonly size: number; readonly digest: Buffer }
export const SnapshotEnd = file.define<SnapshotEnd>('SnapshotEnd', { size: {"id":1,"type":"uint64"}, digest: {"id":2,"type":"bytes"} })
