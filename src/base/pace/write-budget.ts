// SPDX-License-Identifier: Apache-2.0
// How much may be on its way into the logs and the metadata of a node. Everything that waits there follows these figures, so that publishers rest long before anything is
// refused, whatever the number of clients, topics and logs.

const MEBIBYTE = 1024 * 1024

/** Messages that were read and are not stored: above it publishers are read no further, and half of it lets them go on. */
export const RESTING_BYTES = 64 * MEBIBYTE

/**
 * What one group or log lets wait before it refuses. Only what was read before the publishers came to rest can wait: the last packet of each. So this is reached only
 * when memory is about to run out, and refusing is better than ending.
 */
export const REFUSING_BYTES = 4096 * MEBIBYTE
