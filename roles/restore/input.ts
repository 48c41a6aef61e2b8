// SPDX-License-Identifier: Apache-2.0
// What a restore reads from, and the facts by which it chooses repairs.
import type { Config } from '#base/config/schema'
import type { Kv } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import type { Archives } from '#contract/client/pack-store'
import type { RestoredEpochs } from './repair/restored-epochs.ts'
import type { RestoredIds } from './repair/restored-ids.ts'
import type { LogEnds, StoredLogs } from './stored-state.ts'

export type DataPorts = Pick<Ports, 'disk' | 'clock' | 'kv'>

export interface RestorePorts extends Pick<Ports, 'disk' | 'clock' | 'random' | 'hashing'> {
  /** Called once, after the disk has its identity. The restore closes the store. */
  openKv(): Promise<Kv>
  /** The directory with the key file. It differs from `disk` if the data will move there. */
  readonly keyDisk: Ports['disk']
  /** Where to look for the packs and intake objects that the data refers to. A take-over needs them all, unless `allowsPartial`. */
  readonly archived: { readonly archives: Archives; readonly allowsPartial: boolean } | undefined
}

/** What a node keeps of the old cluster. */
export type RestoredPart = 'all' | 'metadata' | 'logs'

/**
 * 'plain': whatever reaches another system starts paused. 'trial': the original runs on, and must not notice the copy.
 * 'take-over': it is gone, and its connectors' identities pass to the copy.
 */
export type RestorePurpose = 'plain' | 'trial' | 'take-over'

export interface RestoreTarget extends DataPorts {
  readonly purpose: RestorePurpose
  /** The configuration of the only member of all groups. */
  readonly config: Config
  /** For 'metadata', a loader may leave out the message logs. */
  readonly part: RestoredPart
}

export interface RestoreFacts {
  readonly logs: StoredLogs
  /** Every record before its log's end is restored or known to be lost. A log without an entry is empty. */
  readonly ends: LogEnds
  /** At most `ends`. The old cluster may have replaced the records after these. */
  readonly committedEnds: LogEnds
  /** The metadata may have positions past the end of a log that was copied. */
  readonly metadataMayLead: boolean
  /** A log may have records and ids that the metadata, or another log, has not seen. */
  readonly logsMayLead: boolean
  /** Records that the metadata counts as stored may be missing, also before `ends`. */
  readonly recordsMayBeLost: boolean
  /** The logs remember the QoS 2 packet ids of sessions. */
  readonly hasPacketIds: boolean
  readonly takenAtMs: number
  /** The operator has chosen that time, and may want what has expired since. */
  readonly isPointInTime?: true
  /** How the old cluster identified its records. Undefined if it has left no metadata. */
  readonly history: { readonly ids: RestoredIds; readonly epochs: RestoredEpochs } | undefined
}

export interface Loaded<Report> {
  readonly facts: RestoreFacts
  /** `fingerprint` is JSON that tells this input from any other. The nodes of a restore into split roles compare it. */
  readonly source: { readonly name: string; readonly fingerprint: unknown }
  readonly report: Report
}

export interface RestoreInput<Report> {
  /** The new node's configuration, with the old cluster's group and stripe counts. */
  readonly config: Config
  /** That of the old cluster, as far as it is known. */
  readonly clusterVersion: number
  /** Leaves every group with the target as its only member, and the metadata without Raft entries. Repairs nothing. */
  load(target: RestoreTarget): Promise<Loaded<Report>>
}
