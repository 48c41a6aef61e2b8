// SPDX-License-Identifier: Apache-2.0
// glibc malloc settings that return freed memory to the system. They are read at process start, so whatever starts a node sets them:
// `npm start`, the container image, the systemd unit and `startNode`.

export const MEMORY_VARIABLES = { MALLOC_ARENA_MAX: '2', MALLOC_MMAP_THRESHOLD_: '131072', MALLOC_TRIM_THRESHOLD_: '262144' } as const
