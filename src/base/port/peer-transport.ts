// SPDX-License-Identifier: Apache-2.0
// Transport between Raft replicas: frames by traffic class, and snapshots on separate streams. Frames may be lost, delayed, duplicated
// or reordered across classes, but are never altered or delivered to another incarnation of a node.
import type { Gathered } from '../binary/gathered.ts'

/** A node's number in its cluster, from 1. */
export type NodeId = number

/** 'control' carries votes, heartbeats and reads; 'append' carries entries. Neither class blocks the other. */
export type TrafficClass = 'control' | 'append'

/** Receives transport events until `stop` resolves. */
export interface TransportHandler {
  /** Throwing a PlatformError, as for a malformed frame, closes the stream. The sender is notified and opens a new one. */
  onFrame(from: NodeId, frame: Buffer): void
  /** A frame to that node may have been lost: its connection broke or cannot be made, or its queue is full. */
  onUnreachable(node: NodeId): void
  /** The node refuses connections, so its process has exited and it cannot be a leader. */
  onGone(node: NodeId): void
  /** Receives a snapshot. A rejection is reported to the sender; `chunks` throws if the stream breaks. */
  onSnapshot(from: NodeId, header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void>
}

export interface PeerTransport {
  start(handler: TransportHandler): Promise<void>
  /** Never blocks or throws. A frame that overflows its class's queue is dropped and reported. */
  send(to: NodeId, traffic: TrafficClass, frame: Gathered): void
  /**
   * Calls `send`, possibly at once, when no appends are queued for the peer or its connection has ended. Callers take turns, and each
   * then sends about `bytes`. Absent where bandwidth is unlimited.
   */
  whenDrained?(to: NodeId, bytes: number, send: () => void): void
  /** Whether so many appends are queued for the peer that a sender of `bytes` more should use `whenDrained`. Absent if that is. */
  isCongested?(to: NodeId, bytes: number): boolean
  /** Resolves when the peer's `onSnapshot` has resolved; rejects otherwise. */
  sendSnapshot(to: NodeId, header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void>
  /** Replaces the peer addresses and disconnects nodes that are not listed. */
  setPeers(peers: ReadonlyMap<NodeId, string>): void
  stop(): Promise<void>
}
