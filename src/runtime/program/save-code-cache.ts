// SPDX-License-Identifier: Apache-2.0
// The program's access to the code cache of its loader.
import type { Logger } from '#base/port/logger'
import type { ChunkMeta } from './chunk-loader.ts'
import type { Workload } from './code-cache.ts'

/** Keeps the functions compiled so far for later processes. Does nothing in a program that is not bundled. */
export function saveCodeCache(workload: Workload): void {
  const { codeCache }: ChunkMeta = import.meta
  codeCache?.save(workload)
}

/** The loader runs before there is a logger, so a node reports for it. */
export function warnOfIgnoredCodeCache(logger: Logger): void {
  const { codeCache }: ChunkMeta = import.meta
  for (const { path, reason } of codeCache?.distrusted ?? [])
    logger.log('warn', 'a code cache is ignored, which slows the start', { path, reason, advice: 'delete it' })
}
