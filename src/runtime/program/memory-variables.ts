// SPDX-License-Identifier: Apache-2.0
// The single binary has no start script, so it re-executes itself with the malloc settings where it can.
import { MEMORY_VARIABLES } from '#base/memory-variables'
import { isSingleBinary } from './program-files.ts'

/** Since Node.js 22.15. */
type Execute = (file: string, words: readonly string[], environment: Readonly<Record<string, string | undefined>>) => never

/** Re-executes the single binary with the variables unless they are set. Call before opening anything. */
export function applyMemoryVariables(): void {
  const { argv, env, execPath, execve } = process as NodeJS.Process & { readonly execve?: Execute }
  if (!isSingleBinary() || execve === undefined || process.platform !== 'linux' || env['MALLOC_ARENA_MAX'] !== undefined) return
  execve.call(process, execPath, [execPath, ...argv.slice(2)], { ...MEMORY_VARIABLES, ...env })
}
