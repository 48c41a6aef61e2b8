// SPDX-License-Identifier: Apache-2.0
// Classifies a failed run and reports how to reproduce it. Shared by all simulations.

import { inspect } from 'node:util'
import type { InstallationOptions } from './upgrade/installation.ts'
import type { World } from './world/world.ts'

/** A run whose trace and log can be inspected afterwards. */
export interface InspectableRun {
  readonly world: World
  readonly log: { tail(): readonly string[] }
  readonly configuration: unknown
  run(): Promise<unknown>
}

export interface FailureContext {
  /** A fresh copy of the run with trace recording enabled. */
  readonly again: InspectableRun
  /** The run's name, such as 'cluster 7'. */
  readonly name: string
  /** The command-line options that reproduce the run. */
  readonly repeat: string
  /** The number of trace and log lines to print. */
  readonly tailLines: number
  /** The key by which two failures count as the same. */
  readonly sameBy: (failure: unknown) => string | undefined
}

/** The option that repeats a run on the same installation, with its leading space. */
export const installationFlag = ({ drawsInstallation }: InstallationOptions): string =>
  drawsInstallation === true ? '' : ' --new-installation'

/** The run's error, or undefined if it passed. */
export const failureOf = (run: Pick<InspectableRun, 'run'>): Promise<unknown> =>
  run.run().then(
    () => undefined,
    (failure: unknown) => failure,
  )

/** Repeats the run and prints its trace. A different outcome means that the system is not deterministic. */
export async function explain(error: unknown, { again, name, repeat, tailLines, sameBy }: FailureContext): Promise<void> {
  const second = await failureOf(again)
  const lines = [
    ...again.world.trace.tail().slice(-tailLines),
    '--- log',
    ...again.log.tail().slice(-tailLines),
    '--- configuration',
    inspect(again.configuration, { depth: null }),
    `--- ${name} failed after ${again.world.nowMs.toFixed(3)} virtual ms`,
    inspect(second ?? error),
    `repeat: node dist/test/sim/main.js ${repeat}`,
  ]
  if (sameBy(second) !== sameBy(error)) lines.push(`NOT DETERMINISTIC: the first run gave ${inspect(error)}`)
  process.stderr.write(`${lines.join('\n')}\n`)
}

/** The prefix of the kind of a failure that JavaScript itself raised. */
export const CRASH = 'crash: '
/** The prefix of the kind of a failed assertion, which its sentence follows. */
export const ASSERTION = 'assertion: '
const CRASH_TYPES = [ReferenceError, TypeError, SyntaxError, RangeError]
/** Recognizes such an error where only its message was passed on. */
const CRASH_MESSAGE = /is not (defined|a function|a constructor|iterable)|Cannot (read|set|destructure) propert|before initialization/

/** The name of the failing checker, 'assertion' for an assertion in the product, 'crash', or else the start of the message. */
export function kindOf(failure: unknown): string | undefined {
  if (failure === undefined) return undefined
  const causes: Error[] = []
  for (let cause: unknown = failure; cause instanceof Error; cause = cause.cause) causes.push(cause)
  const crash = causes.findLast((cause) => CRASH_TYPES.some((type) => cause instanceof type) || CRASH_MESSAGE.test(cause.message))
  if (crash !== undefined) return CRASH + oneLine(crash.message)
  for (const cause of causes) {
    if ('checker' in cause) return String(cause.checker)
    if (cause.name === 'AssertionError') return ASSERTION + oneLine(cause.message)
  }
  return oneLine(messageOf(failure))
}

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

const oneLine = (text: string): string => text.replace(/\d+/g, 'n').replace(/\s+/g, ' ').slice(0, 60)
