// SPDX-License-Identifier: Apache-2.0
// Sizes that depend on each other and on the disk: below how much free space the node makes room, holds publishers up, and stores nothing more, and how large its files are. All follow from the size of
// the disk where the configuration says "auto", so that they fit on one of 500 MB as on one of 10 TB.
//
//   full <- spare -> copies wait <- appends wait <- publishers wait <- room is made <- nothing happens
//
// Room is made long before anyone waits for it, and what is left when appends wait is for metadata, indexes and the removal itself.
import type { Config } from './config/schema.ts'

const MIB = 1024 * 1024
/** Publishers wait below this part of a disk, and never below more than so many bytes. */
const FREE_MIN_PART = 1 / 8
const FREE_MIN_MAX = 256 * MIB
/** A disk holds so many files of stored messages: removal gives back whole files. */
const SEGMENTS_PER_DISK = 64
const SEGMENT_BYTES_MIN = 4 * MIB
const SEGMENT_BYTES_MAX = 256 * MIB
const WAL_PART = 1 / 16
const WAL_BYTES_MIN = 16 * MIB
const WAL_BYTES_MAX = 256 * MIB
const ARCHIVE_CACHE_PART = 1 / 16
const ARCHIVE_CACHE_BYTES_MAX = 1024 * MIB
const SPARE_BYTES_MAX = 32 * MIB
/** A table that the key-value store begins on a full disk, and the file of its log that follows, fit into the spare room twice. */
const SPARE_PER_STORE_BUFFER = 4
const STORE_BUFFER_MIN = MIB
const STORE_BUFFER_MAX = 8 * MIB

/** What an appended byte may take on the disk: of type rocksdb the write-ahead log, that of the store, and a table. */
export const STORED_GROWTH = 3

export interface DiskLimits {
  /** With less free than this, stored messages are removed to make room. */
  readonly roomIsMadeBelow: number
  /** With less than this, publishers are not read. */
  readonly publishersWaitBelow: number
  /** With less than this, nothing is appended. */
  readonly appendsWaitBelow: number
  /** With less than this, a follower stores no messages that its leader sends. What the spare file gives back is not for them. */
  readonly copiesWaitBelow: number
  /** Kept in a file that is removed when somebody else has filled the disk. */
  readonly spareBytes: number
}

const NONE: DiskLimits = Object.freeze({
  roomIsMadeBelow: 0,
  publishersWaitBelow: 0,
  appendsWaitBelow: 0,
  copiesWaitBelow: 0,
  spareBytes: 0,
})

/** `freeMinBytes`: limits.disk_free_min; Infinity for "auto", 0 to turn all of it off but the spare. */
export function diskLimits(sizeBytes: number, freeMinBytes: number): DiskLimits {
  const usual = Math.floor(Math.min(FREE_MIN_MAX, sizeBytes * FREE_MIN_PART))
  const spareBytes = Math.floor(Math.min(SPARE_BYTES_MAX, usual / 4))
  if (freeMinBytes === 0) return { ...NONE, spareBytes }
  const publishersWaitBelow = freeMinBytes === Number.POSITIVE_INFINITY ? usual : freeMinBytes
  return {
    // A minimum that the disk can't have is a way to hold publishers up, and no reason to empty the disk.
    roomIsMadeBelow: Math.min(publishersWaitBelow + usual, Math.floor(sizeBytes / 2)),
    publishersWaitBelow,
    appendsWaitBelow: Math.floor(Math.min(publishersWaitBelow, usual) / 2),
    copiesWaitBelow: Math.floor((Math.min(publishersWaitBelow, usual) * 3) / 8),
    spareBytes,
  }
}

/** With less free than this the metadata is not written: RocksDB needs this much to open. What the spare file gives back is enough to go on with. */
export const metadataWaitsBelow = (sizeBytes: number): number => Math.floor(diskLimits(sizeBytes, Number.POSITIVE_INFINITY).spareBytes / 2)

/**
 * With `limits.disk_free_min = "auto"`, publishers also wait below this. A compaction of RocksDB rewrites its tables before it frees any. One that
 * lacks the space fails again and again, and in the end stalls all writes, including the cursors of consumers.
 */
export const compactionHeadroom = (sizeBytes: number, freeMinBytes: number, tableBytes: number): number =>
  freeMinBytes === Number.POSITIVE_INFINITY ? Math.min(FREE_MIN_MAX, tableBytes + 2 * diskLimits(sizeBytes, freeMinBytes).spareBytes) : 0

/** Writes that the key-value store collects before they become a table. */
export const storeBufferBytes = (diskBytes: number): number => {
  const { spareBytes } = diskLimits(diskBytes, Number.POSITIVE_INFINITY)
  return Math.min(STORE_BUFFER_MAX, Math.max(STORE_BUFFER_MIN, Math.floor(spareBytes / SPARE_PER_STORE_BUFFER)))
}

/** The configuration with the sizes of files that it leaves to the node. */
export function fitToDisk(config: Config, sizeBytes: number): Config {
  const { engine, mqtt } = config
  const fitting = (wanted: number, part: number, min: number, max: number): number =>
    wanted === Number.POSITIVE_INFINITY ? Math.floor(Math.min(max, Math.max(min, sizeBytes * part))) : wanted
  const segmentBytes = fitting(engine.segmentBytes, 1 / SEGMENTS_PER_DISK, SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
  const walBytes = fitting(engine.walBytes, WAL_PART, Math.max(WAL_BYTES_MIN, mqtt.maxPacketSize), WAL_BYTES_MAX)
  const archiveCacheBytes = fitting(engine.archiveCacheBytes, ARCHIVE_CACHE_PART, 0, ARCHIVE_CACHE_BYTES_MAX)
  return { ...config, engine: { ...engine, segmentBytes, walBytes, archiveCacheBytes } }
}
