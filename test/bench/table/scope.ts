// SPDX-License-Identifier: Apache-2.0
// Scopes for the processes and clients of a measurement.
import type { TestScope } from '../../cluster/server-process.ts'

/** `stop` runs the cleanups that were registered with `context`, last one first. */
export function newScope(): { readonly context: TestScope; stop(): Promise<void> } {
  const cleanups: (() => Promise<void> | void)[] = []
  const stop = async (): Promise<void> => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
  }
  return { context: { after: (cleanup) => void cleanups.push(cleanup) }, stop }
}

export function inScope<T>(use: (scope: TestScope) => Promise<T>): Promise<T> {
  const { context, stop } = newScope()
  return use(context).finally(stop)
}
