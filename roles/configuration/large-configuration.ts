// SPDX-License-Identifier: Apache-2.0
// Reloads a large configuration without stalling clients: a thread parses it, and the result is assembled over several event-loop
// turns.

import { inTurns } from '#base/async/turns'
import type { LoadedConfig } from '#base/config/load'
import type { Clock } from '#base/port/clock'
import { runThread } from '#runtime'
import type { ConfigOptions } from '../arguments.ts'
import { ConfigAssembler, type ConfigChunk } from './config-chunks.ts'
import type { ConfigResult } from './configuration.ts'

/** Smaller files are parsed inline. Parsing this much takes about 10 ms, while starting a thread takes 100 ms. */
export const LARGE_CONFIG_BYTES = 65_536

export async function readLargeConfig(options: ConfigOptions, clock: Clock, running: LoadedConfig): Promise<ConfigResult> {
  const assembly = new ConfigAssembler(running)
  try {
    const pieces = await runThread('dist/roles/config-thread.js', options)
    await inTurns(clock, pieces, (piece) => assembly.add(piece as ConfigChunk))
  } catch (error) {
    const { code, message } = error as { readonly code?: unknown; readonly message: string }
    // The thread ran out of memory or could not be started.
    if (!String(code).startsWith('ERR_WORKER_')) throw error
    return { kind: 'refused', problems: [`there is not enough memory to read ${options.file} again: ${message}`] }
  }
  return assembly.finish()
}
