// SPDX-License-Identifier: Apache-2.0
// Calls the functions of a child process that runs this program. Arguments and results are cloned, and a PlatformError keeps its code.
import type { ChildProcess } from 'node:child_process'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { spawnProgram } from './program/own-program.ts'

type Request = readonly [id: number, name: string, values: readonly unknown[]]
type Reply = readonly [id: number, result: unknown, failure?: { readonly code: string; readonly message: string }]

const REASON_LENGTH_MAX = 500

export class ChildCalls {
  readonly #child: ChildProcess
  /** Resolves with the error of all calls that the child has not answered. */
  readonly #ended: Promise<PlatformError>
  readonly #waiting = new Map<number, (reply: Reply | PlatformError) => void>()
  #lastId = 0

  /** `option` is the flag that makes the program call `answerParent`. */
  constructor(option: string) {
    const child = spawnProgram(option, {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      serialization: 'advanced',
    })
    let reason = ''
    child.stderr?.on('data', (text) => (reason = (reason + text).slice(0, REASON_LENGTH_MAX)))
    child.on('error', ({ message }) => (reason ||= message))
    child.on('message', (reply: Reply) => this.#waiting.get(reply[0])?.(reply))
    this.#child = child
    this.#ended = new Promise((resolve) =>
      child.once('close', (code, signal) => {
        const error = new PlatformError(
          ERROR_CODES.internal,
          `the child process has ended: ${reason.trim() || signal || `exit code ${code}`}`,
        )
        for (const answer of this.#waiting.values()) answer(error)
        resolve(error)
      }),
    )
  }

  async call(name: string, values: readonly unknown[]): Promise<unknown> {
    if (!this.#child.connected) throw await this.#ended
    const id = ++this.#lastId
    const reply = await new Promise<Reply | PlatformError>((resolve) => {
      this.#waiting.set(id, resolve)
      // If sending fails, 'close' follows.
      this.#child.send([id, name, values] satisfies Request, () => undefined)
    })
    this.#waiting.delete(id)
    if (reply instanceof PlatformError) throw reply
    const [, result, failure] = reply
    if (failure === undefined) return result
    throw new PlatformError(Object.values(ERROR_CODES).find((code) => code.name === failure.code) ?? ERROR_CODES.internal, failure.message)
  }

  /** Resolves when the process has ended. */
  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#ended
  }
}

/** Serves `ChildCalls`, and ends this process with its parent. Returns false if there is no parent. */
export function answerParent(answer: (name: string, values: readonly unknown[]) => Promise<unknown>): boolean {
  const send = (reply: Reply): void => void process.send?.(reply, undefined, {}, () => undefined)
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
  const serve = async ([id, name, values]: Request): Promise<void> => {
    try {
      send([id, await answer(name, values)])
    } catch (error) {
      if (!isPlatformError(error)) throw error
      send([id, undefined, { code: error.code.name, message: error.message }])
    }
  }
  process.on('message', (request: Request) => void serve(request))
  return process.connected === true
}
