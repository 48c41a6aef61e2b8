// SPDX-License-Identifier: Apache-2.0
// Node-wide limits on pending writes to logs and metadata. All write queues use them, so backpressure starts long before anything is
// rejected.

const MEBIBYTE = 1024 * 1024

/** High watermark of received but unstored bytes. Publishers pause above it and resume at half. */
export const BACKPRESSURE_BYTES = 64 * MEBIBYTE

/**
 * Backlog at which a group or log rejects writes. Paused publishers add at most one packet each, so this is a last defence against
 * running out of memory.
 */
export const WRITE_BACKLOG_BYTES_MAX = 4096 * MEBIBYTE
