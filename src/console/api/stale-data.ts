// SPDX-License-Identifier: Apache-2.0
// Tracks the polled values on screen that could not be refreshed, so that no page presents old data as current.
import { useEffect, useState } from 'preact/hooks'

/** When each stale value was loaded, in Unix ms. */
const loadTimes = new Map<object, number>()
const changes = new EventTarget()

/** Reports a value as stale for as long as the component is mounted and `loadedMs` is set. */
export function useStaleReport(loadedMs: number | undefined): void {
  useEffect(() => {
    if (loadedMs === undefined) return undefined
    const report = {}
    loadTimes.set(report, loadedMs)
    changes.dispatchEvent(new Event('change'))
    return () => {
      loadTimes.delete(report)
      changes.dispatchEvent(new Event('change'))
    }
  }, [loadedMs])
}

/** When the oldest stale value was loaded. Undefined while all are current. */
export function useStaleSince(): number | undefined {
  const [sinceMs, setSinceMs] = useState<number>()
  useEffect(() => {
    const update = (): void => setSinceMs(loadTimes.size === 0 ? undefined : Math.min(...loadTimes.values()))
    changes.addEventListener('change', update)
    return () => changes.removeEventListener('change', update)
  }, [])
  return sinceMs
}
