// SPDX-License-Identifier: Apache-2.0
// Tells which objects are still reachable.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

/** The names of the objects that survive a full collection. */
export async function survivorsOf(watched: ReadonlyMap<string, WeakRef<object>>): Promise<readonly string[]> {
  // A target stays alive until the end of the job that created its reference.
  await new Promise(setImmediate)
  collectGarbage()
  return [...watched].flatMap(([name, reference]) => (reference.deref() === undefined ? [] : name))
}
