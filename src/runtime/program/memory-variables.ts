// SPDX-License-Identifier: Apache-2.0
// Settings that keep the C library from holding on to memory. It reads them from the environment before the first line of JavaScript, so whoever starts a
// node sets them: `npm start`, the container image, the unit of systemd. The one file that `npm run package` makes sets them for itself where it can.
import { isOneFile } from './program-files.ts'

export const MEMORY_VARIABLES = { MALLOC_ARENA_MAX: '2', MALLOC_MMAP_THRESHOLD_: '131072', MALLOC_TRIM_THRESHOLD_: '262144' }

/** Since Node.js 22.15. */
type Execute = (file: string, words: readonly string[], environment: Readonly<Record<string, string | undefined>>) => never

/** In the one file: begins the process again with the variables, unless it has them. To be called before anything is opened. */
export function takeMemoryVariables(): void {
  const { argv, env, execPath, execve } = process as NodeJS.Process & { readonly execve?: Execute }
  if (!isOneFile() || execve === undefined || process.platform !== 'linux' || env['MALLOC_ARENA_MAX'] !== undefined) return
  execve.call(process, execPath, [execPath, ...argv.slice(2)], { ...MEMORY_VARIABLES, ...env })
}
