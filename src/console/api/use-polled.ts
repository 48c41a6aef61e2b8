// SPDX-License-Identifier: Apache-2.0
// Hook that polls a value while the browser tab is visible.
import { useEffect, useRef, useState } from 'preact/hooks'
import { useStaleReport } from './staleness.tsx'

/** A node that hangs, or a network that drops packets, causes no failure. */
const OVERDUE_MS = 20_000

export interface Polled<T> {
  /** The latest result; undefined until the first request succeeds. */
  readonly value: T | undefined
  /** Why the last attempt failed. */
  readonly failure: Error | undefined
  /** `value` is old, because the last attempt failed or is overdue. */
  readonly isStale: boolean
  readonly refresh: () => void
}

interface State<T> {
  readonly key: string
  readonly value: T | undefined
  readonly failure: Error | undefined
  readonly loadedMs?: number | undefined
  readonly isOverdue?: boolean
}

/** `key` identifies what `load` fetches. When the key changes, the previous value is dropped. */
export function usePolled<T>(key: string, intervalMs: number, load: () => Promise<T>): Polled<T> {
  const [state, setState] = useState<State<T>>({ key, value: undefined, failure: undefined })
  const latest = useRef(load)
  latest.current = load
  const refresh = useRef<() => void>(() => {})

  useEffect(() => {
    let isCancelled = false
    let timer: number | undefined
    /** Responses can arrive out of order; only the latest request counts. */
    let latestRequest = 0
    const poll = async (): Promise<void> => {
      clearTimeout(timer)
      latestRequest += 1
      const request = latestRequest
      const isCurrent = (): boolean => !isCancelled && request === latestRequest
      const overdue = window.setTimeout(() => isCurrent() && setState((before) => ({ ...before, isOverdue: true })), OVERDUE_MS)
      try {
        const value = await latest.current()
        if (isCurrent()) setState({ key, value, failure: undefined, loadedMs: Date.now() })
      } catch (failure) {
        if (isCurrent()) setState((before) => ({ ...(before.key === key ? before : { key, value: undefined }), failure: failure as Error }))
      }
      clearTimeout(overdue)
      if (isCurrent()) timer = window.setTimeout(pollIfVisible, intervalMs)
    }
    const pollIfVisible = (): void => {
      if (!document.hidden) void poll()
    }
    refresh.current = () => void poll()
    void poll()
    document.addEventListener('visibilitychange', pollIfVisible)
    return () => {
      isCancelled = true
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', pollIfVisible)
    }
  }, [key, intervalMs])

  const { value, failure } = state.key === key ? state : { value: undefined, failure: undefined }
  const isStale = value !== undefined && (failure !== undefined || state.isOverdue === true)
  useStaleReport(isStale ? state.loadedMs : undefined)
  return { value, failure, isStale, refresh: () => refresh.current() }
}
