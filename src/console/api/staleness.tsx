// SPDX-License-Identifier: Apache-2.0
// Tracks the polled values on screen that could not be refreshed, so that no page presents old data as current.
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useEffect, useState } from 'preact/hooks'

interface StaleValue {
  /** Unix ms. */
  readonly loadedMs: number
}

type Change = (before: readonly StaleValue[]) => readonly StaleValue[]

const Values = createContext<readonly StaleValue[]>([])
const Changes = createContext<(change: Change) => void>(() => {})

export function StalenessTracker({ children }: { readonly children: ComponentChildren }) {
  const [values, change] = useState<readonly StaleValue[]>([])
  return (
    <Changes.Provider value={change}>
      <Values.Provider value={values}>{children}</Values.Provider>
    </Changes.Provider>
  )
}

/** Reports a value as stale for as long as the component is mounted and `loadedMs` is set. */
export function useStaleReport(loadedMs: number | undefined): void {
  const change = useContext(Changes)
  useEffect(() => {
    if (loadedMs === undefined) return undefined
    const value = { loadedMs }
    change((before) => [...before, value])
    return () => change((before) => before.filter((other) => other !== value))
  }, [loadedMs])
}

/** When the oldest stale value was loaded. Undefined while all are current. */
export function useStaleSince(): number | undefined {
  const values = useContext(Values)
  return values.length === 0 ? undefined : Math.min(...values.map(({ loadedMs }) => loadedMs))
}
