// SPDX-License-Identifier: Apache-2.0
// Runs a function in a child process with a 384 MiB heap, so that input which exhausts the heap fails one test instead of the runner.
import { spawnSync } from 'node:child_process'
import { must } from '#base/assert'

export const HEAP_MIB = 384
const TIMEOUT_MS = 300_000

const CALL = `
const [module, name, args] = process.argv.slice(1)
const result = await (await import(module))[name](...JSON.parse(args))
;(await import('node:fs')).writeFileSync(3, JSON.stringify({ result }))
process.exit(0)`

/**
 * Calls the export `name` of `module`, which must not be a test file. The arguments and the result are passed as JSON. Throws with the
 * child's error output if the function throws or the process dies.
 */
export function runInSmallHeap<Result>(module: URL, name: string, ...args: readonly unknown[]): Result {
  const flags = [`--max-old-space-size=${HEAP_MIB}`, '--expose-gc', '--input-type=module']
  const { status, signal, error, stderr, output } = spawnSync(
    process.execPath,
    [...flags, '--eval', CALL, module.href, name, JSON.stringify(args)],
    { stdio: ['ignore', 'ignore', 'pipe', 'pipe'], encoding: 'utf8', timeout: TIMEOUT_MS },
  )
  if (status !== 0) throw new Error(`${name} ended with ${error?.message ?? signal ?? `status ${status}`}:\n${stderr}`)
  return (JSON.parse(output[3] ?? '') as { result: Result }).result
}

/** The bytes of reachable objects and buffers. Only for functions that `runInSmallHeap` calls. */
export function liveBytes(): number {
  const collect = must(globalThis.gc, 'the process runs with --expose-gc')
  // The second collection waits for the first one's buffers to be freed.
  collect()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}
