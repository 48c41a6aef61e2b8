// SPDX-License-Identifier: Apache-2.0
// Hook that subscribes to a server-sent event stream and keeps its latest values, newest first.
import { useEffect, useRef, useState } from 'preact/hooks'
import type { AdminApi } from './admin-api.ts'

/** Older values are discarded. */
const VALUES_MAX = 300
/** Values that arrive within this interval share one render. */
const RENDER_DELAY_MS = 200
const RECONNECT_DELAY_MS = 2000

/** A value with a sequence number, which serves as its stable render key. */
export interface Numbered<T> {
  readonly number: number
  readonly value: T
}

export interface EventStream<T> {
  readonly values: readonly Numbered<T>[]
  /** Total number of values received, including discarded ones. */
  readonly count: number
  /** 'ended' means that the stream failed or the node closed it. */
  readonly state: 'off' | 'open' | 'ended'
  readonly failure: Error | undefined
  readonly clear: () => void
}

/** Restarts when `path` changes; undefined turns the stream off. With `reconnects`, an interrupted stream is reopened. */
export function useEventStream<T>(api: AdminApi, path: string | undefined, reconnects: boolean): EventStream<T> {
  const [, rerender] = useState(0)
  const [state, setState] = useState<EventStream<T>['state']>('off')
  const [failure, setFailure] = useState<Error>()
  const seen = useRef<{ values: readonly Numbered<T>[]; count: number }>({ values: [], count: 0 })

  useEffect(() => {
    if (path === undefined) {
      setState('off')
      return undefined
    }
    seen.current = { values: [], count: 0 }
    const abort = new AbortController()
    let timer: number | undefined
    const onValue = (value: T): void => {
      const { values, count } = seen.current
      seen.current = { values: [{ number: count, value }, ...values].slice(0, VALUES_MAX), count: count + 1 }
      timer ??= window.setTimeout(() => {
        timer = undefined
        rerender((times) => times + 1)
      }, RENDER_DELAY_MS)
    }
    const consume = async (): Promise<void> => {
      do {
        setState('open')
        try {
          await api.stream<T>(path, abort.signal, onValue)
          setFailure(undefined)
        } catch (error) {
          if (!abort.signal.aborted) setFailure(error as Error)
        }
        if (!abort.signal.aborted) setState('ended')
        if (reconnects) await new Promise((resolve) => setTimeout(resolve, RECONNECT_DELAY_MS))
      } while (reconnects && !abort.signal.aborted)
    }
    setFailure(undefined)
    void consume()
    return () => {
      abort.abort()
      clearTimeout(timer)
    }
  }, [path])

  const clear = (): void => {
    seen.current = { ...seen.current, values: [] }
    rerender((times) => times + 1)
  }
  return { values: seen.current.values, count: seen.current.count, state, failure, clear }
}
