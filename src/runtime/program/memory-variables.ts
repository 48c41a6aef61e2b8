// SPDX-License-Identifier: Apache-2.0
// glibc malloc settings that return freed memory to the system. They are read at process start, so `npm start`, the container image
// and the systemd unit set them. The single binary re-executes itself with them where it can.
import { isSingleBinary } from './program-files.ts'

export const MEMORY_VARIABLES = { MALLOC_ARENA_MAX: '2', MALLOC_MMAP_THRESHOLD_: '131072', MALLOC_TRIM_THRESHOLD_: '262144' }

/** Since Node.js 22.15. */
type Execute = (file: string, words: readonly string[], environment: Readonly<Record<string, string | undefined>>) => never

/** Re-executes the single binary with the variables unless they are set. Call before opening anything. */
export function applyMemoryVariables(): void {
  const { argv, env, execPath, execve } = process as NodeJS.Process & { readonly execve?: Execute }
  if (!isSingleBinary() || execve === undefined || process.platform !== 'linux' || env['MALLOC_ARENA_MAX'] !== undefined) return
  execve.call(process, execPath, [execPath, ...argv.slice(2)], { ...MEMORY_VARIABLES, ...env })
}
