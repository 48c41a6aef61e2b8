// SPDX-License-Identifier: Apache-2.0
// Hook that runs a user's actions and tracks the outcome of the latest one.
import { useState } from 'preact/hooks'

export interface ActionRunner {
  /** The success message of the latest action, or empty. */
  readonly notice: string
  readonly failure: Error | undefined
  /** The number of actions that have ended. */
  readonly count: number
  /** Runs an action and records its outcome. Never rejects. */
  readonly run: (action: () => Promise<unknown>, notice: string) => Promise<void>
  /** For forms, which show their own errors: records only success, and rejects on failure. */
  readonly send: <T>(action: Promise<T>, notice: string | ((result: T) => string)) => Promise<void>
}

/** `onDone` lets the page reload its data after an action. */
export function useActionRunner(onDone: () => void): ActionRunner {
  const [notice, setNotice] = useState('')
  const [failure, setFailure] = useState<Error>()
  const [count, setCount] = useState(0)
  const done = (): void => {
    setCount((before) => before + 1)
    onDone()
  }
  const run = async (action: () => Promise<unknown>, text: string): Promise<void> => {
    setFailure(undefined)
    setNotice('')
    try {
      await action()
      setNotice(text)
    } catch (error) {
      setFailure(error as Error)
    }
    done()
  }
  const send: ActionRunner['send'] = async (action, text) => {
    const result = await action
    setFailure(undefined)
    setNotice(typeof text === 'string' ? text : text(result))
    done()
  }
  return { notice, failure, count, run, send }
}
