// SPDX-License-Identifier: Apache-2.0
// Hook that polls a value while the browser tab is visible.
import { useEffect, useRef, useState } from 'preact/hooks'

export interface Polled<T> {
  /** The latest result; undefined until the first request succeeds. */
  readonly value: T | undefined
  /** Why the last attempt failed. */
  readonly failure: Error | undefined
  readonly askNow: () => void
}

interface State<T> {
  readonly key: string
  readonly value: T | undefined
  readonly failure: Error | undefined
}

/** `key` identifies what `load` fetches. When the key changes, the previous value is dropped. */
export function usePolled<T>(key: string, everyMs: number, load: () => Promise<T>): Polled<T> {
  const [state, setState] = useState<State<T>>({ key, value: undefined, failure: undefined })
  const latest = useRef(load)
  latest.current = load
  const askNow = useRef<() => void>(() => {})

  useEffect(() => {
    let isOver = false
    let timer: number | undefined
    /** Responses can arrive out of order; only the latest request counts. */
    let asked = 0
    const ask = async (): Promise<void> => {
      clearTimeout(timer)
      asked += 1
      const own = asked
      const isCurrent = (): boolean => !isOver && own === asked
      try {
        const value = await latest.current()
        if (isCurrent()) setState({ key, value, failure: undefined })
      } catch (failure) {
        if (isCurrent()) setState((before) => ({ key, value: before.key === key ? before.value : undefined, failure: failure as Error }))
      }
      if (isCurrent()) timer = window.setTimeout(askIfSeen, everyMs)
    }
    const askIfSeen = (): void => {
      if (!document.hidden) void ask()
    }
    askNow.current = () => void ask()
    void ask()
    document.addEventListener('visibilitychange', askIfSeen)
    return () => {
      isOver = true
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', askIfSeen)
    }
  }, [key, everyMs])

  const { value, failure } = state.key === key ? state : { value: undefined, failure: undefined }
  return { value, failure, askNow: () => askNow.current() }
}
