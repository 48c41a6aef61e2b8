// SPDX-License-Identifier: Apache-2.0
// Free-space thresholds and file sizes. "auto" values scale with the disk, from 500 MB to 10 TB. From least to most free space:
//
//   full < reserve < replication pauses < appends pause < publishers pause < history is deleted < normal
//
// Space is reclaimed well before backpressure starts. What remains when appends pause is for metadata, indexes and the deletion
// itself.
import type { Config } from './config/schema.ts'

const MIB = 1024 * 1024
/** Default threshold for pausing publishers: a fraction of the disk, with a cap. */
const FREE_MIN_PART = 1 / 8
const FREE_MIN_MAX = 256 * MIB
/** Retention frees whole segments, so a segment must be a small part of the disk. */
const SEGMENTS_PER_DISK = 64
const SEGMENT_BYTES_MIN = 4 * MIB
const SEGMENT_BYTES_MAX = 256 * MIB
const REPLICA_SLACK_FILES = 4
const RESERVE_PART_MIN = 1 / 32
const WAL_PART = 1 / 16
const WAL_BYTES_MIN = 16 * MIB
const WAL_BYTES_MAX = 256 * MIB
const ARCHIVE_CACHE_PART = 1 / 16
const ARCHIVE_CACHE_BYTES_MAX = 1024 * MIB
const SPARE_BYTES_MAX = 32 * MIB
/** The reserve holds a memtable flush and the next RocksDB log file, twice over. */
const SPARE_PER_STORE_BUFFER = 4
const STORE_BUFFER_MIN = MIB
const STORE_BUFFER_MAX = 8 * MIB

/** Worst-case space amplification: with storage type rocksdb, a byte is in our WAL, RocksDB's WAL and a table. */
export const SPACE_AMPLIFICATION = 3

export interface DiskLimits {
  /** Below this much free space, history is deleted. */
  readonly reclaimBelow: number
  /** Below this, publishers get backpressure. */
  readonly publishersWaitBelow: number
  /** Below this, appends pause. */
  readonly appendsWaitBelow: number
  /** Below this, followers stop storing replicated messages, so that they do not consume the released reserve. */
  readonly replicationWaitsBelow: number
  /** Size of a reserve file that is deleted when another process fills the disk. */
  readonly spareBytes: number
}

const NONE: DiskLimits = Object.freeze({
  reclaimBelow: 0,
  publishersWaitBelow: 0,
  appendsWaitBelow: 0,
  replicationWaitsBelow: 0,
  spareBytes: 0,
})

/** The distance between the start of purging and backpressure. */
export const purgeMargin = (sizeBytes: number): number => Math.floor(Math.min(FREE_MIN_MAX, sizeBytes * FREE_MIN_PART))

/** `freeMinBytes` is limits.disk_free_min: Infinity for "auto", 0 to disable everything but the reserve. */
export function diskLimits(sizeBytes: number, freeMinBytes: number): DiskLimits {
  const usual = purgeMargin(sizeBytes)
  const spareBytes = Math.floor(Math.min(SPARE_BYTES_MAX, usual / 4))
  if (freeMinBytes === 0) return { ...NONE, spareBytes }
  const publishersWaitBelow = freeMinBytes === Number.POSITIVE_INFINITY ? usual : freeMinBytes
  return {
    // An unattainable minimum pauses publishers but must not delete all data.
    reclaimBelow: Math.min(publishersWaitBelow + usual, Math.floor(sizeBytes / 2)),
    publishersWaitBelow,
    appendsWaitBelow: Math.floor(Math.min(publishersWaitBelow, usual) / 2),
    replicationWaitsBelow: Math.floor((Math.min(publishersWaitBelow, usual) * 3) / 8),
    spareBytes,
  }
}

/** Metadata writes pause below this much free space, which RocksDB needs to open. Releasing the reserve lets them continue. */
export const metadataWaitsBelow = (sizeBytes: number): number => Math.floor(diskLimits(sizeBytes, Number.POSITIVE_INFINITY).spareBytes / 2)

/**
 * With `limits.disk_free_min = "auto"`, publishers also wait below this. A compaction of RocksDB rewrites its tables before it frees any. One that
 * lacks the space fails again and again, and in the end stalls all writes, including the cursors of consumers.
 */
export const compactionHeadroom = (sizeBytes: number, freeMinBytes: number, tableBytes: number): number =>
  freeMinBytes === Number.POSITIVE_INFINITY ? Math.min(FREE_MIN_MAX, tableBytes + 2 * diskLimits(sizeBytes, freeMinBytes).spareBytes) : 0

/**
 * The free space that publishers need while owed records are relocated from the log files, and afterwards. `tableBytes` includes the
 * `copyBytes`. A file's records are copied, through RocksDB's own log, before the file is deleted.
 */
export function relocationFloor(sizeBytes: number, freeMinBytes: number, tableBytes: number, copyBytes: number): number {
  const { publishersWaitBelow, appendsWaitBelow } = diskLimits(sizeBytes, freeMinBytes)
  const stepBytes = 2 * relocationStep(sizeBytes, copyBytes)
  return Math.max(publishersWaitBelow, compactionHeadroom(sizeBytes, freeMinBytes, tableBytes), appendsWaitBelow + stepBytes)
}

/** The free space that installing a snapshot takes, since RocksDB compacts its first tables while it writes the later ones. */
export const installationBytes = (snapshotBytes: number): number => snapshotBytes + Math.min(FREE_MIN_MAX, snapshotBytes / 2)

/** The most that is copied out of one file. */
export const relocationStep = (sizeBytes: number, copyBytes: number): number =>
  Math.min(copyBytes, SEGMENT_BYTES_MAX, sizeBytes / SEGMENTS_PER_DISK)

/** The space that a backlog must leave to smaller ones, for each of its bytes: a quarter on a small disk, and 3 % from 16 GiB on. */
export const reservePartOf = (sizeBytes: number): number => Math.max((2 * purgeMargin(sizeBytes)) / sizeBytes, RESERVE_PART_MIN)

/** The history that a replica may be unable to delete for a while: the last few files, which the other replicas can still need. */
export const replicaSlack = (sizeBytes: number): number => REPLICA_SLACK_FILES * relocationStep(sizeBytes, Number.POSITIVE_INFINITY)

/** A smaller backlog refuses no publisher. */
export const backlogBytesMin = (sizeBytes: number): number => purgeMargin(sizeBytes) / 8

/** The RocksDB write buffer size. */
export const storeBufferBytes = (diskBytes: number): number => {
  const { spareBytes } = diskLimits(diskBytes, Number.POSITIVE_INFINITY)
  return Math.min(STORE_BUFFER_MAX, Math.max(STORE_BUFFER_MIN, Math.floor(spareBytes / SPARE_PER_STORE_BUFFER)))
}

/** Resolves the "auto" sizes for a disk of `sizeBytes`. */
export function fitToDisk(config: Config, sizeBytes: number): Config {
  const { engine, mqtt } = config
  const fitting = (wanted: number, part: number, min: number, max: number): number =>
    wanted === Number.POSITIVE_INFINITY ? Math.floor(Math.min(max, Math.max(min, sizeBytes * part))) : wanted
  const segmentBytes = fitting(engine.segmentBytes, 1 / SEGMENTS_PER_DISK, SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
  const walBytes = fitting(engine.walBytes, WAL_PART, Math.max(WAL_BYTES_MIN, mqtt.maxPacketSize), WAL_BYTES_MAX)
  const archiveCacheBytes = fitting(engine.archiveCacheBytes, ARCHIVE_CACHE_PART, 0, ARCHIVE_CACHE_BYTES_MAX)
  return { ...config, engine: { ...engine, segmentBytes, walBytes, archiveCacheBytes } }
}
