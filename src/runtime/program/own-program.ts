// SPDX-License-Identifier: Apache-2.0
// Starts threads and child processes that run this program, even after another release was installed over it.
import { type ChildProcess, type IOType, type SpawnOptions, spawn } from 'node:child_process'
import { statSync } from 'node:fs'
import { basename } from 'node:path'
import type { ChunkMeta } from './chunk-loader.ts'
import { isSingleBinary, programModule } from './program-files.ts'

/** On Linux, the executable that this process was started from. */
const OWN_EXECUTABLE = '/proc/self/exe'

/** The argument for `new Worker`: source text, or a URL in a program that is not bundled. */
export function threadModule(name: string): URL | string {
  const { pack }: ChunkMeta = import.meta
  return pack?.starter(basename(name)) ?? programModule(name)
}

/** Runs this program again with `option`. */
export function spawnProgram(option: string, options: SpawnOptions & { readonly stdio: readonly (IOType | 'ipc')[] }): ChildProcess {
  const { pack }: ChunkMeta = import.meta
  const { stdio } = options
  const script = [process.argv[1] ?? '', option]
  if (pack?.isReplaced !== true) return spawn(executable(), isSingleBinary() ? [option] : [...process.execArgv, ...script], options)
  const starter = ['--eval', pack.starter('main.js', stdio.length), '--']
  return spawn(executable(), [...process.execArgv, ...starter, ...script], { ...options, stdio: [...stdio, pack.handle.fd] })
}

function executable(): string {
  const [installed, own] = [process.execPath, OWN_EXECUTABLE].map((path) => statSync(path, { throwIfNoEntry: false })?.ino)
  return own === undefined || own === installed ? process.execPath : OWN_EXECUTABLE
}
