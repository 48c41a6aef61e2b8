// SPDX-License-Identifier: Apache-2.0
// Hook that runs a user's actions and tracks the outcome of the latest one.
import { useState } from 'preact/hooks'

export interface ActionRunner {
  /** The success message of the latest action, or empty. */
  readonly notice: string
  readonly failure: Error | undefined
  /** Runs an action and records its outcome. Never rejects. */
  readonly run: (action: () => Promise<unknown>, notice: string) => Promise<void>
  /** For forms, which show their own errors: records only success, and rejects on failure. */
  readonly send: (action: Promise<unknown>, notice: string) => Promise<void>
}

/** `done` lets the page reload its data after an action. */
export function useActionRunner(done: () => void): ActionRunner {
  const [notice, setNotice] = useState('')
  const [failure, setFailure] = useState<Error>()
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
  const send = async (action: Promise<unknown>, text: string): Promise<void> => {
    await action
    setFailure(undefined)
    setNotice(text)
    done()
  }
  return { notice, failure, run, send }
}
